// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"sort"
	"strconv"
	"time"
)

const (
	stopTime     = 3 * time.Second // The program's time to stop before the lease really ends.
	ackRangesMax = 16
	window       = 128 // Attempts in flight. The cell stores at most 256 unacknowledged outcomes.
)

// A purpose selects one of the client's two sessions in a cell. If the client wrote in the session
// of its locks, a deletion could silently end one of them, and a paused write would hold up their
// release.
type purpose int

const (
	forReads purpose = iota // No session.
	forLocks
	forWrites
	purposes
)

// A session belongs to one cell. Client.mu guards its members.
type session struct {
	cell     *cell
	key, id  string
	inFlight chan struct{}
	numbers

	lease       time.Duration
	safeUntil   time.Duration // Until when the program may rely on the session's locks.
	leaseUntil  time.Duration // Until when the cell is certain to have the session.
	keepAliveAt time.Duration
	endReason   string // Why the client no longer renews the session.

	partners     []*session    // The sessions in other cells to which its locks may pass.
	bindingDoubt bool          // A request to change partners may still take effect.
	boundAt      time.Duration // When the binding last changed; never while it is changing.
}

// live returns the cell's session for this purpose, or nil. It needs Client.mu.
func (c *cell) live(p purpose) *session {
	if s := c.sessions[p]; s != nil && s.endReason == "" {
		return s
	}
	return nil
}

// open returns the cell's session for this purpose, and makes one attempt to open it if necessary.
func (c *cell) open(ctx context.Context, l *link, p purpose) (*session, *Error) {
	client := c.client
	select {
	case c.opening[p] <- struct{}{}:
		defer func() { <-c.opening[p] }()
	case <-ctx.Done():
		return nil, interrupted(ctx, "no answer")
	}
	client.mu.Lock()
	s := c.live(p)
	client.mu.Unlock()
	if s != nil {
		return s, nil
	}
	sentAt := now()
	opened, err := await(ctx, l.send("session.open",
		object{"lease_ms": client.config.Lease.Milliseconds(), "label": client.config.Label}))
	if err != nil {
		return nil, err
	}
	s = &session{cell: c, key: opened.Session, id: opened.SessionID,
		inFlight: make(chan struct{}, window), keepAliveAt: never}
	s.renew(sentAt, opened.LeaseMS)
	client.mu.Lock()
	defer client.mu.Unlock()
	c.sessions[p], client.sessions[s] = s, true
	return s, nil
}

func (s *session) renew(sentAt time.Duration, leaseMS int64) {
	s.lease = time.Duration(leaseMS) * time.Millisecond
	// A sixth of the lease covers a time daemon, which can slow the clock by up to a tenth.
	drift, margin := s.lease/100, most(least(s.lease/4, stopTime), s.lease/6)
	s.leaseUntil = most(s.leaseUntil, sentAt+s.lease-drift)
	s.safeUntil = most(s.safeUntil, sentAt+s.lease-drift-margin)
	s.keepAliveAt = least(s.keepAliveAt, sentAt+s.lease/3) // The lease may have shrunk.
}

func (s *session) isSafe(at time.Duration) bool { return s.endReason == "" && at < s.safeUntil }

// reach returns this session, and all to which its locks may pass.
func (s *session) reach() []*session {
	reached := []*session{s}
	for i := 0; i < len(reached); i++ {
		reached = union(reached, reached[i].partners...)
	}
	return reached
}

// numbers are the request numbers of a session.
type numbers struct {
	last uint64
	open []uint64 // Ascending.
	turn int      // Where in open the next acknowledgement continues.
}

func (n *numbers) take() uint64 {
	n.last++
	n.open = append(n.open, n.last)
	return n.last
}

// finish notes that the command won't be sent again.
func (n *numbers) finish(number uint64) {
	at := sort.Search(len(n.open), func(i int) bool { return n.open[i] >= number })
	n.open = append(n.open[:at], n.open[at+1:]...)
}

// appendAck appends the parameter for an open command: the floor, and in turns the gaps between
// open numbers.
func (n *numbers) appendAck(text []byte) []byte {
	text = strconv.AppendUint(append(text, '['), n.open[0]-1, 10)
	at, ranges := n.turn, 0
	if at+1 >= len(n.open) {
		at = 0
	}
	for ; at+1 < len(n.open) && ranges < ackRangesMax; at++ {
		if first, last := n.open[at]+1, n.open[at+1]-1; first <= last {
			text = append(strconv.AppendUint(append(text, ",["...), first, 10), ',')
			text = append(strconv.AppendUint(text, last, 10), ']')
			ranges++
		}
	}
	if n.turn = 0; ranges == ackRangesMax {
		n.turn = at
	}
	return append(text, ']')
}
