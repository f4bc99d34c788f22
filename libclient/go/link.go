// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	head           = `{"jsonrpc":"2.0","id":`
	lineMax        = 768 * 1024
	envelopeMax    = 100 // Bytes of a request besides its parameters.
	silenceCheck   = 250 * time.Millisecond
	pingChecks     = 2  // Of silence while a reply is due.
	idlePingChecks = 28 // Of silence otherwise. A watcher receives progress every 5 s.
	deadChecks     = 6  // After a ping.
	// The number of checks between requests for the members, which can change during a connection.
	membersChecks = 120
	// After this many replies at once, a write waits briefly for their goroutines' next requests.
	// The cell then needs half the processor time for them.
	burst     = 4
	burstWait = time.Millisecond
	// If a timer is this late, the process was paused, and may not have read its input yet.
	lateTimer = 20 * time.Millisecond
	catchUp   = 250 * time.Millisecond
)

// A link is one connection to a replica. It closes itself when the replica falls silent.
type link struct {
	target
	conn        net.Conn
	plain       net.Conn // Closing TLS could block.
	bulk        bulk
	closed      chan struct{}
	wake        chan struct{} // There is output.
	heard       atomic.Bool
	established atomic.Bool // The link leads to the master, so an error with reconnect closes it.

	mu       sync.Mutex
	reason   *Error // Why the link has closed.
	lastID   uint64
	output   []byte
	expected int // Requests that the last burst of replies may still cause.
	burstAt  time.Time
	pending  map[uint64]request
	watchers map[uint64]func(*notice)
	members  []string // Their addresses, from the latest status.
}

var noResult = &result{}

type request struct {
	done   func(*result, *Error)
	method string
}

type reply struct {
	*result
	err *Error
}

// dial opens a link that lasts at most as long as the client.
func dial(ctx context.Context, c *Client, to target) (*link, error) {
	secure, err := c.config.tls(to.host)
	if err != nil {
		return nil, err
	}
	plain, err := (&net.Dialer{Timeout: to.dialLimit}).DialContext(ctx, "tcp", to.socket)
	conn := plain
	if err == nil && secure != nil {
		client := tls.Client(plain, secure)
		if conn, err = client, client.HandshakeContext(ctx); err != nil {
			plain.Close()
		}
	}
	if err != nil {
		return nil, failure(to.address, err)
	}
	l := &link{target: to, conn: conn, plain: plain, bulk: newBulk(), closed: make(chan struct{}),
		wake: make(chan struct{}, 1), pending: map[uint64]request{},
		watchers: map[uint64]func(*notice){}}
	c.spawn(l.read)
	c.spawn(l.write)
	c.spawn(func() { l.checkSilence(c.life) })
	return l, nil
}

// failure explains the end of a connection. ErrDenied means that the settings must change.
func failure(address string, err error) *Error {
	text := err.Error()
	if strings.Contains(text, "x509: ") || strings.Contains(text, "tls: ") {
		return newError(ErrDenied, "%s: %s", address, text)
	}
	return newError(ErrUnavailable, "%s: %s", address, text)
}

// post sends one attempt, whose parameters may be JSON text. Unless post returns an error, another
// goroutine calls done later. If the link closes first, that error has MaybeExecuted.
func (l *link) post(method string, parameters any, done func(*result, *Error)) *Error {
	encoded, isEncoded := parameters.([]byte)
	if !isEncoded {
		encoded = encode(parameters)
	}
	if len(encoded) > lineMax-envelopeMax {
		return kind("too_large", "a request can have at most 768 KiB")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reason != nil {
		return retryable(l.reason.Message)
	}
	if l.expected--; l.expected == 0 || len(l.output) == 0 {
		nudge(l.wake)
	}
	l.lastID++
	l.pending[l.lastID] = request{done, method}
	l.output = strconv.AppendUint(append(l.output, head...), l.lastID, 10)
	l.output = append(append(append(l.output, `,"method":"`...), method...), `","params":`...)
	l.output = append(append(l.output, encoded...), "}\n"...)
	return nil
}

// send is like post, but delivers the reply to a channel.
func (l *link) send(method string, parameters any) <-chan reply {
	return l.sendThen(method, parameters, func() {})
}

// sendThen also calls arrived when the attempt ends, even if its sender no longer waits.
func (l *link) sendThen(method string, parameters any, arrived func()) <-chan reply {
	replies := make(chan reply, 1)
	done := func(r *result, err *Error) {
		arrived()
		replies <- reply{r, err}
	}
	if err := l.post(method, parameters, done); err != nil {
		done(nil, err)
	}
	return replies
}

// await prefers a reply that has arrived to the end of the context.
func await(ctx context.Context, replies <-chan reply) (*result, *Error) {
	select {
	case r := <-replies:
		return r.result, r.err
	case <-ctx.Done():
	}
	if deadline, has := ctx.Deadline(); has && time.Since(deadline) > lateTimer {
		timer := time.NewTimer(catchUp)
		defer timer.Stop()
		select {
		case r := <-replies:
			return r.result, r.err
		case <-timer.C:
		}
	}
	if len(replies) > 0 {
		r := <-replies
		return r.result, r.err
	}
	err := interrupted(ctx, "no answer")
	err.data.MaybeExecuted = true
	return nil, err
}

func (l *link) isOpen() bool {
	select {
	case <-l.closed:
		return false
	default:
		return true
	}
}

// close ends the link unless it has ended before, and returns the first reason.
func (l *link) close(reason *Error) *Error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reason == nil {
		l.reason = reason
		close(l.closed)
		l.plain.Close()
	}
	return l.reason
}

func (l *link) drop(why string) *Error {
	return l.close(newError(ErrUnavailable, "%s: %s", l.address, why))
}

func (l *link) write() {
	var batch []byte
	timer := time.AfterFunc(0, func() { nudge(l.wake) })
	defer timer.Stop()
	for {
		select {
		case <-l.closed:
			return
		case <-l.wake:
		}
		l.mu.Lock()
		if left := burstWait - time.Since(l.burstAt); l.expected > 0 && left > 0 {
			l.mu.Unlock()
			timer.Reset(left)
			continue
		}
		batch, l.output, l.expected = l.output, batch[:0], 0
		l.mu.Unlock()
		if len(batch) == 0 {
			continue
		}
		// The reader reports a failure, because it may still receive the replica's reason.
		if _, err := l.conn.Write(batch); err != nil {
			return
		}
	}
}

// checkSilence counts ticks instead of time, so that a pause of this process doesn't end the link.
func (l *link) checkSilence(life context.Context) {
	ticker := time.NewTicker(silenceCheck)
	defer ticker.Stop()
	for checks, silent, pingedAt := 1, 0, 0; ; checks++ {
		select {
		case <-l.closed:
			return
		case <-life.Done():
			l.close(ErrClosed)
		case <-ticker.C:
		}
		if silent++; l.heard.Swap(false) {
			silent, pingedAt = 1, 0
		}
		l.mu.Lock()
		isDue := len(l.pending) > 0
		l.mu.Unlock()
		if pingedAt > 0 && silent-pingedAt >= deadChecks {
			l.drop("no answer")
		} else if pingedAt == 0 && (isDue && silent > pingChecks || silent > idlePingChecks) {
			pingedAt = silent
			l.askStatus()
		} else if checks%membersChecks == 0 {
			l.askStatus()
		}
	}
}

func (l *link) askStatus() {
	_ = l.post("cell.status", object{}, func(status *result, err *Error) {
		if err == nil {
			l.learn(status)
		}
	})
}

func (l *link) learn(status *result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.members = nil
	for _, member := range status.Members {
		if member.Client != "" {
			l.members = append(l.members, member.Client)
		}
	}
}

func (l *link) learned() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.members
}

func (l *link) read() {
	lines := bufio.NewScanner(l.conn)
	lines.Buffer(make([]byte, 64*1024), lineMax+1)
	lines.Split(l.wholeLines)
	for lines.Scan() {
		batch := bytes.Split(lines.Bytes(), []byte("\n"))
		if len(batch) >= burst {
			l.mu.Lock()
			l.expected, l.burstAt = len(batch), time.Now()
			l.mu.Unlock()
		}
		for _, line := range batch {
			var m message
			if l.decode(line, &m) != nil {
				l.drop("this isn't a lockd replica's port for clients")
			} else if l.isOpen() {
				l.dispatch(&m)
			}
		}
	}
	if lines.Err() != nil {
		l.close(failure(l.address, lines.Err()))
	}
	lost := retryable(l.drop("the replica has closed the connection").Message)
	lost.data.MaybeExecuted = true
	for _, r := range l.pending { // No other goroutine changes it any more.
		r.done(nil, lost)
	}
}

// decode has a shortcut for the results of a lock cycle, which saves a fifth of its time.
func (l *link) decode(line []byte, m *message) error {
	digits, rest, isResult := bytes.Cut(bytes.TrimPrefix(line, []byte(head)), []byte(`,"result":`))
	id, err := strconv.ParseUint(string(digits), 10, 64)
	l.mu.Lock()
	method := l.pending[id].method
	l.mu.Unlock()
	if isResult && err == nil && (method == "lock.release" || method == "lock.acquire") {
		if m.ID = &id; method == "lock.release" {
			return nil
		}
		m.Result = &result{}
		if json.Unmarshal(bytes.TrimSuffix(rest, []byte("}")), &m.Result.grant) == nil {
			return nil
		}
	}
	return json.Unmarshal(line, m)
}

// wholeLines splits off all complete lines at once. An incomplete one is a sign of life too.
func (l *link) wholeLines(data []byte, _ bool) (advance int, lines []byte, err error) {
	l.heard.Store(true)
	if end := bytes.LastIndexByte(data, '\n'); end >= 0 {
		return end + 1, data[:end], nil
	}
	return 0, nil, nil
}

// nudge wakes the goroutine that waits for the channel, whose capacity is 1.
func nudge(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

func (l *link) dispatch(m *message) {
	var done func(*result, *Error)
	var watchers []func(*notice)
	l.mu.Lock()
	switch {
	case m.ID != nil:
		done = l.pending[*m.ID].done
		delete(l.pending, *m.ID)
	case m.Method == "watch.event" && m.Params != nil && l.watchers[m.Params.Watch] != nil:
		watchers = append(watchers, l.watchers[m.Params.Watch])
	case m.Method == "watch.progress" && m.Params != nil:
		for _, watcher := range l.watchers {
			watchers = append(watchers, watcher)
		}
	}
	l.mu.Unlock()
	for _, watcher := range watchers {
		watcher(m.Params)
	}
	var err *Error
	if m.Error != nil {
		err = &Error{Code: m.Error.Data.Code, Message: m.Error.Message, data: m.Error.Data}
		setDefault(&err.Code, ErrUnavailable.Code)
	}
	switch {
	case err != nil && m.ID == nil && err.data.Retry == "no":
		l.close(newError(ErrDenied, "%s: %v", l.address, err))
	case err != nil && (m.ID == nil || err.data.Reconnect && l.established.Load()):
		l.drop(err.Message)
	case m.Method == "watch.end" || m.Method == "client.leave":
		l.drop("the master has changed")
	}
	if done != nil && m.Result == nil {
		done(noResult, err)
	} else if done != nil {
		done(m.Result, err)
	}
}

// addWatcher returns the number of a new watch.
func (l *link) addWatcher(watcher func(*notice)) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastID++
	l.watchers[l.lastID] = watcher
	return l.lastID
}

func (l *link) removeWatcher(number uint64) {
	l.mu.Lock()
	delete(l.watchers, number)
	l.mu.Unlock()
	l.send("watch.remove", object{"watches": []uint64{number}})
}
