// SPDX-License-Identifier: Apache-2.0

// Package lockd is a client of lockd, a service for distributed locks, elections and small files.
//
//	client, err := lockd.Connect(ctx, lockd.Config{})
//	...
//	defer client.Close()
//	lock, err := client.Lock(ctx, "backup")
//	...
//	defer lock.Unlock()
//	err = backUp(lock.Context(), lock.Token())
//
// A name is full, as in "/ls/prod/conf/port", or short, as in "conf/port". Calls are retried
// across failovers, and a write takes effect at most once. All types are safe for concurrent use.
package lockd

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	tick           = 50 * time.Millisecond
	grace          = 45 * time.Second       // How long a session without locks outlasts its lease.
	boundKeepAlive = 250 * time.Millisecond // A binding should end soon after the move.
	idleClose      = time.Second            // A session without locks may as well expire.
	routesMax      = 10_000
	leaseOver      = "its lease wasn't renewed in time"
	sessionOver    = "the cell has ended the session"
)

// A Client opens its sessions when it needs them, renews them, and replaces them after they have
// expired.
type Client struct {
	config     Config
	life       context.Context // Ends when Close has finished.
	end        context.CancelFunc
	lastHandle atomic.Uint64
	once       sync.Once
	goroutines goroutines

	mu       sync.Mutex // Also guards the sessions and locks.
	closed   bool
	cells    []*cell // The first one has the configured endpoints.
	home     *cell   // The cell to ask first about an unknown name.
	routes   map[string]*cell
	sessions map[*session]bool
	locks    map[*Lock]bool // Those that are held or awaited.

	endedSessions uint64
	registrations map[string]*Registration // The last of each name, until its handle is closed.
	bindings
}

// Connect connects to a cell, or to any cell of a group. The context limits only this call.
func Connect(ctx context.Context, config Config) (*Client, error) {
	if err := config.complete(); err != nil {
		return nil, err
	}
	c := &Client{config: config, routes: map[string]*cell{}, sessions: map[*session]bool{},
		locks: map[*Lock]bool{}, registrations: map[string]*Registration{}}
	c.life, c.end = context.WithCancel(context.Background())
	c.home = c.addCell(splitList(config.Endpoints), "")
	ctx, cancel := c.limit(ctx)
	defer cancel()
	for trouble := "no replica has answered"; ; {
		_, err := c.home.connect(ctx)
		switch {
		case err == nil:
			c.spawn(c.keepSessions)
			return c, nil
		case ctx.Err() != nil:
			err = interrupted(ctx, trouble)
		case errors.Is(err, ErrUnavailable):
			trouble = err.Error()
			continue
		}
		c.stop()
		return nil, err
	}
}

// Close releases all locks, so stop using them first. If the cell is out of reach, they end with
// their lease. When Close returns, the client's goroutines have ended, except for calls of Logf.
func (c *Client) Close() {
	c.once.Do(func() {
		limits := map[*session]time.Duration{}
		var closing sync.WaitGroup
		c.mu.Lock()
		c.closed = true
		for l := range c.locks {
			l.stop(newError(ErrLockLost, "the client was closed"))
			for _, s := range l.sessions {
				limits[s] = least(c.config.Timeout, c.config.Lease)
			}
		}
		for s := range c.sessions {
			closing.Add(1)
			go func(s *session, limit time.Duration) {
				defer closing.Done()
				setDefault(&limit, idleClose)
				ctx, cancel := context.WithTimeout(c.life, limit)
				defer cancel()
				_ = c.command(ctx, s, "session.close", object{})
			}(s, limits[s])
		}
		c.mu.Unlock()
		closing.Wait()
		c.stop()
	})
}

// Connected reports whether the client has a connection to a master, for a readiness probe. The
// client notices a broken connection at once, and a silent master within 9 s.
func (c *Client) Connected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range c.cells {
		if known.current() != nil {
			return !c.closed
		}
	}
	return false
}

type goroutines struct {
	sync.Mutex
	running sync.WaitGroup
	stopped bool
}

// spawn starts a goroutine for which Close waits. It must end when c.life does.
func (c *Client) spawn(work func()) {
	g := &c.goroutines
	g.Lock()
	defer g.Unlock()
	if g.stopped {
		go work()
		return
	}
	g.running.Add(1)
	go func() {
		defer g.running.Done()
		work()
	}()
}

func (c *Client) stop() {
	c.end()
	c.goroutines.Lock()
	c.goroutines.stopped = true
	c.goroutines.Unlock()
	c.goroutines.running.Wait()
}

// limit gives a context without a deadline the client's timeout.
func (c *Client) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, has := ctx.Deadline(); has {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.config.Timeout)
}

func (c *Client) keepSessions() {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case <-c.life.Done():
			return
		case <-ticker.C:
		}
		c.mu.Lock()
		for s := range c.sessions {
			switch at := now(); {
			case at >= s.safeUntil+grace || at >= s.safeUntil && len(c.heldIn(s)) > 0:
				c.endSession(s, leaseOver)
			case s.cell.current() == nil:
				s.cell.search()
			case at >= s.keepAliveAt:
				c.keepAlive(s)
			}
		}
		if c.home.current() == nil && !c.closed { // Keeps Connected true in an idle client.
			c.home.search()
		}
		c.locate()
		c.mu.Unlock()
	}
}

// The methods below need c.mu.

func (c *Client) keepAlive(s *session) {
	sentAt, pause := now(), s.lease/3
	if len(s.partners) > 0 {
		pause = boundKeepAlive
	}
	s.keepAliveAt = sentAt + pause
	answered := func(r *result, err *Error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case err == nil:
			s.renew(sentAt, r.LeaseMS)
			if sentAt > s.boundAt { // An earlier request can't know the present binding.
				c.updateBinding(s, r.Bind, r.Endpoints)
			}
		case err.Code == codeExpired || err.Code == ErrDenied.Code:
			c.expired(s, err)
		default:
			s.keepAliveAt = least(s.keepAliveAt, now()+boundKeepAlive)
		}
	}
	_ = s.cell.link.post("session.keepalive", object{"session": s.key}, answered)
}

func (c *Client) heldIn(s *session) (held []*Lock) {
	for l := range c.locks {
		if l.held && contains(l.sessions, s) {
			held = append(held, l)
		}
	}
	return held
}

// endSession stops renewing the session, and reports the locks that depend on it as lost. The
// session isn't closed, because the program needs the rest of the lease to stop its work.
func (c *Client) endSession(s *session, reason string) {
	if s.endReason == "" {
		s.endReason = reason
		c.endedSessions++
		delete(c.sessions, s)
		for _, l := range c.heldIn(s) {
			l.lose(reason)
		}
	}
}

// expired handles session_expired. An operator who ends a session means those in all cells.
func (c *Client) expired(s *session, err *Error) {
	all := err.data.Ending && s.endReason == ""
	for each := range c.sessions {
		if all || each == s {
			c.endSession(each, sessionOver)
		}
	}
}

func (c *Client) addCell(endpoints []string, id string) *cell {
	added := &cell{client: c, given: endpoints, id: id, hosts: map[string]*host{},
		reading: make(chan struct{}, window)}
	for i := range added.opening {
		added.opening[i] = make(chan struct{}, 1)
	}
	c.cells = append(c.cells, added)
	return added
}

// cellOf returns the cell that a group has named, or nil if the client knows no way there.
func (c *Client) cellOf(id, endpoints string) *cell {
	for i, known := range c.cells {
		if id != "" && known.id == id {
			if i > 0 && endpoints != "" {
				known.given = splitList(endpoints)
			}
			return known
		}
	}
	if id == "" || endpoints == "" {
		return nil
	}
	return c.addCell(splitList(endpoints), id)
}

func (c *Client) remember(top string, at *cell) {
	if len(c.routes) >= routesMax {
		c.routes = map[string]*cell{}
	}
	c.routes[top] = at
}

// bypass forgets the routes to an unreachable cell, and returns the next cell that the client
// knows.
func (c *Client) bypass(lost *cell) (next *cell) {
	for i, known := range c.cells {
		if known == lost {
			next = c.cells[(i+1)%len(c.cells)]
		}
	}
	for top, at := range c.routes {
		if at == lost {
			delete(c.routes, top)
		}
	}
	if c.home == lost {
		c.home = next
	}
	return next
}
