// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	pauseFirst = 4 * time.Millisecond
	pauseMax   = 250 * time.Millisecond
	hopsAtOnce = 2
	waiting    = 20 * time.Millisecond  // An acquire without a reply by then leaves the window.
	probeLead  = 500 * time.Millisecond // How long before its deadline an acquire probes the master.
)

// A call is one request with all its attempts; see "Retry a command" in the protocol's manual.
type call struct {
	client  *Client
	method  string
	name    string
	top     string
	purpose purpose
	waits   bool            // The command is an acquire that may wait.
	params  []byte          // Those of a command, as JSON text.
	read    func(*link) any // Returns the parameters of any other request.
	// These two are optional, and are called with Client.mu.
	needless func() bool // Whether to stop retrying.
	before   func()      // Runs just before each attempt of a command.

	cell        *cell
	session     *session
	pinned      bool // The command concerns the session itself, and so never follows a name.
	number      uint64
	lostAttempt bool // An attempt went unanswered, and may take effect.
	isQueued    bool // The last attempt was waiting at a master that answers.
	trouble     string
}

func (c *Client) newCall(method, name string, p purpose) *call {
	return &call{client: c, method: method, name: name, top: topOf(name), purpose: p,
		trouble: "no answer"}
}

// command runs a command that concerns the session itself.
func (c *Client) command(ctx context.Context, s *session, method string, p object) error {
	k := &call{client: c, method: method, purpose: forLocks, params: encode(p), cell: s.cell,
		session: s, pinned: true}
	_, err := k.complete(ctx)
	return err
}

// complete runs the call, and gives it up for good if the context ends.
func (k *call) complete(ctx context.Context) (*result, error) {
	r, err := k.run(ctx)
	k.client.mu.Lock()
	defer k.client.mu.Unlock()
	k.dropNumber()
	switch {
	case err == nil:
		return r, nil
	case k.lostAttempt:
		unknown := newError(ErrUnknownOutcome, "%s may or may not take effect: %v", k.method, err)
		if unknown.cause = err.cause; err.Code == ErrLockLost.Code {
			unknown.also = err
		}
		return nil, unknown
	}
	return nil, err
}

// run retries until the cell has decided or the context ends. In that case it can be called again.
func (k *call) run(ctx context.Context) (*result, *Error) {
	for failures := 0; ctx.Err() == nil; failures++ {
		r, err := k.attempt(ctx)
		if err == nil {
			return r, nil
		}
		if err.cause != nil {
			break
		}
		k.trouble = err.Message
		if err = k.recover(ctx, err, failures); err != nil {
			return nil, err
		}
	}
	return nil, interrupted(ctx, k.trouble)
}

// check returns why the call must end, if it must. It needs Client.mu.
func (k *call) check() *Error {
	switch {
	case k.method == "session.close":
	case k.client.closed:
		return ErrClosed
	case k.needless != nil && k.needless():
		return kind("cancelled", "the request is no longer needed")
	case k.session != nil && k.session.endReason != "":
		return kind(codeExpired, k.session.endReason)
	}
	return nil
}

func (k *call) attempt(ctx context.Context) (*result, *Error) {
	c := k.client
	c.mu.Lock()
	setDefault(&k.cell, c.routes[k.top])
	setDefault(&k.cell, c.home)
	err, l := k.check(), k.cell.current()
	k.isQueued = false
	setDefault(&k.session, k.cell.live(k.purpose))
	c.mu.Unlock()
	if err == nil && l == nil {
		l, err = k.connect(ctx)
	}
	if err != nil {
		return nil, err
	}
	if k.purpose == forReads {
		return k.sendRead(ctx, l)
	}
	if k.session == nil {
		if k.session, err = k.cell.open(ctx, l, k.purpose); err != nil {
			return nil, err
		}
	}
	return k.sendCommand(ctx, l)
}

func (k *call) connect(ctx context.Context) (*link, *Error) {
	l, err := k.cell.connect(ctx)
	if err == nil {
		return l, nil
	}
	if ctx.Err() != nil {
		return nil, interrupted(ctx, k.trouble)
	}
	k.client.mu.Lock()
	defer k.client.mu.Unlock()
	if k.mayMove() { // The cell may have left its group, so ask another one.
		k.moveTo(k.client.bypass(k.cell))
	}
	return nil, retryable(err.Error())
}

func (k *call) sendRead(ctx context.Context, l *link) (*result, *Error) {
	select {
	case k.cell.reading <- struct{}{}:
		defer func() { <-k.cell.reading }()
		return await(ctx, l.send(k.method, k.read(l)))
	case <-ctx.Done():
		return nil, interrupted(ctx, k.trouble)
	}
}

func (k *call) sendCommand(ctx context.Context, l *link) (*result, *Error) {
	c, s := k.client, k.session
	arrived, err := l.bulk.admit(ctx, len(k.params))
	if err != nil {
		return nil, err
	}
	select {
	case s.inFlight <- struct{}{}:
	case <-ctx.Done():
		arrived()
		return nil, interrupted(ctx, k.trouble)
	}
	stamped, err := k.stamp()
	if err != nil {
		arrived()
		<-s.inFlight
		return nil, err
	}
	var timer *time.Timer
	if k.method == "lock.acquire" {
		timer = time.AfterFunc(waiting, func() { <-s.inFlight })
	}
	if deadline, has := ctx.Deadline(); has && k.waits {
		defer k.probe(l, time.Until(deadline))()
	}
	r, err := await(ctx, l.sendThen(k.method, stamped, arrived))
	if timer == nil || timer.Stop() {
		<-s.inFlight
	}
	if err == nil {
		return r, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	data := &err.data
	// A grant would have been repeated. If `denied` concerns the connection, the session ends.
	isRefused := k.method == "lock.acquire" && (err.Code == ErrDenied.Code || err.Code == "bad_name")
	k.lostAttempt = !data.Final && !isRefused && data.Retry != "new" &&
		(k.lostAttempt || data.MaybeExecuted)
	if err.Code == codeExpired {
		c.expired(s, err)
	} else if data.Bind != "" {
		c.updateBinding(s, data.Bind, data.Endpoints)
	}
	return nil, err
}

// probe finds out shortly before the deadline whether an acquire waits for a busy lock or for a
// silent master. Call the result at the end of the attempt.
func (k *call) probe(l *link, left time.Duration) func() {
	var answered atomic.Bool
	timer := time.AfterFunc(left-least(left/4*3, probeLead), func() {
		_ = l.post("cell.status", object{}, func(_ *result, err *Error) { answered.Store(err == nil) })
	})
	return func() {
		timer.Stop()
		k.isQueued = answered.Load() && l.isOpen()
	}
}

// stamp returns the parameters together with those of a command of the session.
func (k *call) stamp() ([]byte, *Error) {
	text := append(make([]byte, 0, len(k.params)+160), k.params[:len(k.params)-1]...)
	if len(text) > 1 {
		text = append(text, ',')
	}
	text = append(append(append(text, `"session":"`...), k.session.key...), `","request":`...)
	k.client.mu.Lock()
	defer k.client.mu.Unlock()
	if err := k.check(); err != nil {
		return nil, err
	}
	if k.purpose == forWrites && !k.lostAttempt && now() >= k.session.leaseUntil {
		// If the session has expired, a lost reply would leave the outcome unknown for good.
		return nil, retryable("the cell hasn't renewed the session")
	}
	if k.before != nil {
		k.before()
	}
	if k.number == 0 {
		k.number = k.session.take()
	}
	text = append(strconv.AppendUint(text, k.number, 10), `,"at_root":true,"ack":`...)
	return append(k.session.appendAck(text), '}'), nil
}

// recover prepares the next attempt, or returns the error of the call.
func (k *call) recover(ctx context.Context, err *Error, failures int) *Error {
	c, data, isTransaction := k.client, &err.data, k.method == "node.txn"
	wait := backoff(pauseFirst, pauseMax, failures)
	c.mu.Lock()
	switch {
	case err.Code == codeExpired && k.mayMove():
		k.moveTo(k.cell)
	case data.Retry == "new" && c.config.OnlyGiven:
		c.mu.Unlock()
		return kind("moved", "another cell of the group stores this name, but the client may use "+
			"only the given endpoints; turn off OnlyGiven, or give it only that cell's endpoints")
	case data.Retry == "new" && k.mayMove():
		next := c.cellOf(data.Cell, data.Endpoints)
		setDefault(&next, k.cell)
		k.moveTo(next)
		c.remember(k.top, next)
		if failures < hopsAtOnce {
			wait = 0
		}
	case data.Retry != "same":
		c.mu.Unlock()
		if isTransaction { // The cell names the refused operation.
			return err
		}
		return newRefusal(k.name, err)
	case data.Index != nil && !k.lostAttempt:
		k.dropNumber() // A paused command would hold up the session's later commands.
	}
	c.mu.Unlock()
	if data.Ticket != "" { // If this fails, the next redirection has the ticket again.
		if l, err := k.cell.connect(ctx); err == nil {
			_, _ = await(ctx, l.send("group.take", object{"ticket": data.Ticket}))
		}
	}
	// The cell gives competing transactions their turns, which a longer backoff would miss.
	advised := time.Duration(data.RetryMS) * time.Millisecond
	if advised > wait || advised > 0 && isTransaction {
		wait = advised
	}
	pause(ctx, wait)
	return nil
}

func (k *call) mayMove() bool { return !k.lostAttempt && !k.pinned }

// moveTo and dropNumber need Client.mu.
func (k *call) moveTo(next *cell) {
	k.dropNumber()
	k.cell, k.session = next, nil
}

func (k *call) dropNumber() {
	if k.number != 0 {
		k.session.finish(k.number)
		k.number = 0
	}
}
