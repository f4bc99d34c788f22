// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	greetLimit    = 2500 * time.Millisecond // A replica may await an election for 2 s.
	directLimit   = 300 * time.Millisecond  // For the master's own address, if forwarding works.
	roundPause    = 50 * time.Millisecond
	roundPauseMax = 500 * time.Millisecond
	staleLimit    = 10 * time.Second // How long a master of an older epoch is refused.
)

// A cell is the way to the master of one cell, and the client's sessions there. Client.mu guards
// its members.
type cell struct {
	client       *Client
	given        []string
	id, name     string
	epoch        uint64
	link         *link
	round        *round // Is under way.
	failedRounds int
	staleUntil   time.Duration // Is 0 unless the search has met an older master.
	hosts        map[string]*host

	sessions [purposes]*session
	opening  [purposes]chan struct{} // Full while a goroutine opens the session.
	reading  chan struct{}           // Limits the reads whose replies can delay a KeepAlive's.
}

// A round tries each address once. If each has refused the settings, its error is ErrDenied.
type round struct {
	done chan struct{}
	link *link
	err  error
}

// current returns the link if it is open. It needs Client.mu.
func (c *cell) current() *link {
	if c.link != nil && c.link.isOpen() {
		return c.link
	}
	return nil
}

// search begins a round unless one is under way. It needs Client.mu.
func (c *cell) search() *round {
	if c.round == nil {
		c.round = &round{done: make(chan struct{})}
		// The replica that has just failed comes last, because it may be silent.
		var learned, addresses, last []string
		if c.link != nil && !c.client.config.OnlyGiven {
			learned = c.link.learned()
		}
		for _, address := range union(c.given, learned...) {
			if c.link != nil && address == c.link.address {
				last = append(last, address)
			} else {
				addresses = append(addresses, address)
			}
		}
		r := c.round
		c.client.spawn(func() { c.tryAll(r, append(addresses, last...)) })
	}
	return c.round
}

// connect returns the link, or else the outcome of one round.
func (c *cell) connect(ctx context.Context) (*link, error) {
	c.client.mu.Lock()
	if l := c.current(); l != nil {
		c.client.mu.Unlock()
		return l, nil
	}
	r := c.search()
	c.client.mu.Unlock()
	select {
	case <-r.done:
		return r.link, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *cell) tryAll(r *round, addresses []string) {
	client := c.client
	if c.failedRounds > 0 { // Only rounds change it.
		pause(client.life, backoff(roundPause, roundPauseMax, c.failedRounds))
	}
	var status *result
	var troubles []string
	like := ErrDenied
	for _, address := range addresses {
		targets, err := c.resolve(address, lookupLimit)
		failures := []error{err}
		for i := 0; i < len(targets) && r.link == nil; i++ {
			r.link, status, r.err = c.tryTarget(targets[i])
			failures = append(failures, r.err)
		}
		if r.link != nil {
			break
		}
		for _, err := range failures {
			if err != nil {
				troubles = union(troubles, err.Error())
			}
			if errors.Is(err, ErrUnavailable) {
				like = ErrUnavailable
			}
		}
	}
	if r.link == nil {
		r.err = newError(like, "no master is reachable: %s", strings.Join(troubles, "; "))
		if c.failedRounds++; c.failedRounds == 1 && client.life.Err() == nil {
			go client.config.Logf("lockd: %v", r.err)
		}
	}
	client.mu.Lock()
	defer client.mu.Unlock()
	if r.link != nil {
		c.adopt(r.link, status)
	}
	c.round = nil
	close(r.done)
}

func (c *cell) adopt(l *link, status *result) {
	l.established.Store(true)
	l.learn(status)
	c.link, c.failedRounds, c.staleUntil = l, 0, 0
	c.name, c.id, c.epoch = status.Cell, status.CellID, status.Epoch
	for s := range c.client.sessions {
		if s.cell == c {
			c.client.keepAlive(s)
		}
	}
}

// tryTarget returns a link to the master that the replica leads to, preferably a direct one.
func (c *cell) tryTarget(to target) (*link, *result, error) {
	l, status, err := c.greet(to, greetLimit)
	if status == nil || c.client.config.OnlyGiven || status.Master == "" ||
		status.Master == to.address || status.Via == 0 && status.Serving {
		return l, status, err
	}
	limit := greetLimit
	if l != nil {
		limit = directLimit
	}
	var direct *link
	var directStatus *result
	targets, _ := c.resolve(status.Master, least(limit, lookupLimit))
	for i := 0; i < len(targets) && direct == nil; i++ {
		direct, directStatus, _ = c.greet(targets[i], limit)
	}
	if direct == nil {
		return l, status, err
	}
	if l != nil {
		l.drop("replaced")
	}
	return direct, directStatus, nil
}

// greet returns a link only if it leads to the right master, but any status that it has received.
func (c *cell) greet(to target, limit time.Duration) (*link, *result, error) {
	address := to.address
	ctx, cancel := context.WithTimeout(c.client.life, limit)
	defer cancel()
	credential, err := c.client.config.credential()
	if err != nil {
		return nil, nil, err
	}
	l, err := dial(ctx, c.client, to)
	if err != nil {
		return nil, nil, err
	}
	forwarded := l.send("client.forward", object{})
	var replies []<-chan reply
	if credential != "" {
		replies = append(replies, l.send("client.identify", object{"credential": credential}))
	}
	replies = append(replies, l.send("cell.status", object{}))
	// Without forwarding, the status still names the master.
	if _, err := await(ctx, forwarded); err != nil && err.Code == "method_not_found" {
		return nil, nil, l.close(newError(ErrDenied, "%s: this client needs lockd 0.4.0", address))
	}
	var status *result
	for _, next := range replies {
		var err *Error
		if status, err = await(ctx, next); err != nil && err.Is(ErrDenied) {
			return nil, nil, l.close(newError(ErrDenied, "%s: %v", address, err))
		} else if err != nil {
			return nil, nil, l.drop(err.Message)
		}
	}
	if flaw := c.flawOf(status); flaw != "" {
		return nil, status, l.drop(flaw)
	}
	return l, status, nil
}

// flawOf needs no lock, because only rounds change the members that it uses.
func (c *cell) flawOf(status *result) string {
	switch {
	// A cell keeps its name, but gets a new id when it is recovered.
	case c.name != "" && status.Cell != c.name, c.name == "" && c.id != "" && status.CellID != c.id:
		return fmt.Sprintf("it belongs to a different cell, %q", status.Cell)
	case !status.Serving:
		return "it isn't the master, and can't forward to one"
	case status.Epoch < c.epoch && status.CellID == c.id:
		// If no other master appears, the cell has gone back to an old copy of its store.
		if setDefault(&c.staleUntil, now()+staleLimit); now() < c.staleUntil {
			return "its master is older than one already seen"
		}
	}
	return ""
}
