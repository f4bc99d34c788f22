// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"math"
	"time"
)

const (
	never       = time.Duration(math.MaxInt64)
	locatePause = 200 * time.Millisecond
)

// bindings let locks move between the cells of a group; see "Groups" in the protocol's manual.
// The methods in this file need Client.mu, except those that run in a goroutine of their own.
type bindings struct {
	bindingChanges uint64
	mayBeAmbiguous bool // A lock may be in several cells.
	questions      int  // Unanswered reads that locate locks.
	locateAt       time.Duration
}

// updateBinding binds the session to the cell that a reply names, or else ends its binding.
func (c *Client) updateBinding(s *session, id, endpoints string) {
	if id == "" && len(s.partners) == 0 || s.boundAt == never || c.config.OnlyGiven {
		return
	}
	var wanted []*session
	if to := c.cellOf(id, endpoints); to != nil {
		if partner := to.live(forLocks); partner == nil {
			c.spawn(func() { c.openPartner(s, to) })
		} else if partner.isSafe(now() + partner.lease/3) { // Otherwise its lease may end soon.
			wanted = append(wanted, partner)
		}
	}
	if !s.bindingDoubt && len(s.partners) == len(wanted) &&
		(len(wanted) == 0 || s.partners[0] == wanted[0]) {
		return
	}
	s.boundAt, s.bindingDoubt, s.partners = never, true, union(s.partners, wanted...)
	for l := range c.locks {
		l.widen(s)
	}
	c.mayBeAmbiguous = true
	c.bindingChanges++
	p := object{}
	if len(wanted) > 0 {
		p = object{"cell": wanted[0].cell.id, "partner": wanted[0].id}
	}
	c.spawn(func() { c.rebind(s, p, wanted) })
}

func (c *Client) openPartner(s *session, to *cell) {
	if l, err := to.connect(c.life); err == nil {
		if _, err := to.open(c.life, l, forLocks); err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.updateBinding(s, to.id, "")
		}
	}
}

func (c *Client) rebind(s *session, p object, partners []*session) {
	err := c.command(c.life, s, "session.bind", p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil { // Otherwise the next KeepAlive causes another attempt.
		s.partners, s.bindingDoubt = partners, false
	}
	c.bindingChanges++
	s.boundAt, s.keepAliveAt = now(), 0
}

// locate looks for the locks that may be in several cells, so that they outlast the other cells.
func (c *Client) locate() {
	if !c.mayBeAmbiguous || c.questions > 0 || now() < c.locateAt {
		return
	}
	c.mayBeAmbiguous, c.locateAt = false, now()+locatePause
	for s := range c.sessions {
		c.mayBeAmbiguous = c.mayBeAmbiguous || len(s.partners) > 0
	}
	type place struct {
		session *session
		top     string
	}
	places := map[place][]*Lock{}
	for l := range c.locks {
		c.mayBeAmbiguous = c.mayBeAmbiguous || len(l.sessions) > 1
		for _, s := range l.sessions {
			if l.held && len(l.sessions) > 1 && s.cell.current() != nil {
				places[place{s, l.top}] = append(places[place{s, l.top}], l)
			}
		}
	}
	for at, locks := range places {
		c.ask(at.session, at.top, locks)
	}
}

func (c *Client) ask(s *session, top string, locks []*Lock) {
	changes := c.bindingChanges
	answered := func(_ *result, err *Error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.questions--
		// Only the cell that stores the name can refuse the read from its state, as with denied.
		isThere := err == nil || err.data.Retry == "no" && err.data.Index != nil
		if isThere && changes == c.bindingChanges {
			c.remember(top, s.cell)
			for _, l := range locks {
				if l.isValid() && contains(l.sessions, s) {
					l.sessions = s.reach()
				}
			}
		}
	}
	if s.cell.link.post("node.stat", object{"name": "/ls/local/" + top}, answered) == nil {
		c.questions++
	}
}
