// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"errors"
	"time"
)

const repeatPause = 100 * time.Millisecond

// A LockOption changes how a lock is acquired.
type LockOption func(*lockParams)

// Shared holds the lock together with other shared holders.
func Shared() LockOption { return func(p *lockParams) { p.Mode = "shared" } }

// Places makes the lock a semaphore with at most n holders. All clients must pass the same number.
func Places(n int) LockOption { return func(p *lockParams) { p.Places = &n } }

// Ephemeral deletes the lock's file when it has no holder or waiter, if the call creates the file.
func Ephemeral() LockOption { return func(p *lockParams) { p.Ephemeral = true } }

// LockDelay keeps the cell from granting the lock for this long if the holder's lease ends.
func LockDelay(d time.Duration) LockOption {
	if d != 0 && d.Milliseconds() == 0 {
		d = -time.Millisecond // The unit is missing. The cell refuses this, whereas 0 means none.
	}
	return func(p *lockParams) { p.LockDelayMS = d.Milliseconds() }
}

// A Lock is one grant of a lock. Once it has been lost or released, it stays so.
type Lock struct {
	client    *Client
	name, top string
	handle    uint64
	token     uint64
	sequencer string

	// Client.mu guards the rest.
	sessions []*session // Those that may have the lock; several only around a move in a group.
	held     bool
	unlocked bool
	err      *Error
	ctx      context.Context
	cancel   context.CancelFunc
}

// Lock waits for the lock until ctx ends, and creates its file if necessary. The context limits
// only the wait. At its deadline, the error is ErrLocked unless the cell is out of reach.
//
// Locks aren't reentrant, so goroutines exclude each other as processes do.
func (c *Client) Lock(ctx context.Context, name string, options ...LockOption) (*Lock, error) {
	if err := checkText(name); err != nil {
		return nil, err
	}
	for {
		l := &Lock{client: c, name: fullName(name), handle: c.lastHandle.Add(1)}
		p := &lockParams{Name: l.name, Handle: l.handle, Parents: true}
		for _, option := range options {
			option(p)
		}
		k := c.newCall("lock.acquire", l.name, forLocks)
		l.top, k.params, k.trouble = k.top, encode(p), "the lock wasn't granted"
		k.waits = p.WaitMS == nil
		if err := l.acquire(ctx, k); err != nil {
			return nil, err
		}
		if l.sequencer != "" {
			return l, nil
		}
		pause(ctx, repeatPause)
	}
}

// TryLock is like Lock, but returns ErrLocked unless the lock is free.
func (c *Client) TryLock(ctx context.Context, name string, options ...LockOption) (*Lock, error) {
	ctx, cancel := c.limit(ctx)
	defer cancel()
	dontWait := func(p *lockParams) { p.WaitMS = new(int64) }
	return c.Lock(ctx, name, append([]LockOption{dontWait}, options...)...)
}

// Token returns the fencing token, which the protected resource uses to refuse former holders.
func (l *Lock) Token() uint64 { return l.token }

// Sequencer identifies this grant for IfHeld and Client.IsHeld, also in other processes.
func (l *Lock) Sequencer() string { return l.sequencer }

// Err returns nil while the program may rely on the lock, and then ErrLockLost or, after Unlock,
// ErrNotHeld. Each call reads the clock.
func (l *Lock) Err() error {
	l.client.mu.Lock()
	defer l.client.mu.Unlock()
	if l.isValid() {
		return nil
	}
	return l.err
}

// Context is canceled when the lock is lost or released, and calls under it then fail with
// ErrLockLost or ErrNotHeld. Its methods Done and Err read the clock.
// A context that is derived from it follows within 50 ms of the program's running time.
func (l *Lock) Context() context.Context {
	l.client.mu.Lock()
	defer l.client.mu.Unlock()
	if l.ctx == nil {
		if l.ctx, l.cancel = context.WithCancel(context.Background()); !l.held {
			l.cancel()
		}
	}
	return lockContext{l.ctx, l}
}

type lockContext struct {
	context.Context
	lock *Lock
}

func (c lockContext) Done() <-chan struct{} { _ = c.lock.Err(); return c.Context.Done() }
func (c lockContext) Err() error            { _ = c.lock.Err(); return c.Context.Err() }

type lockKey struct{}

func (c lockContext) Value(key any) any {
	if key == (lockKey{}) {
		return c.lock
	}
	return c.Context.Value(key)
}

// Unlock releases the lock, or returns ErrLockLost if it was lost before. After ErrUnavailable, the
// client continues to release the lock in the background. Further calls do nothing.
func (l *Lock) Unlock() error {
	c := l.client
	c.mu.Lock()
	again, valid := l.unlocked, l.isValid()
	l.unlocked = true
	l.stop(ErrNotHeld)
	c.mu.Unlock()
	if again {
		return nil
	}
	if !valid {
		return l.err
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.config.Timeout)
	defer cancel()
	return l.giveBack(ctx)
}

// acquire sets l.sequencer unless the program couldn't rely on the grant, and must ask again.
func (l *Lock) acquire(ctx context.Context, k *call) error {
	c := l.client
	k.before = func() {
		if !k.lostAttempt {
			c.locks[l] = true
			l.sessions = []*session{k.session}
			l.widen(k.session)
		}
	}
	r, err := k.run(ctx)
	if err != nil && err.cause != nil && k.lostAttempt {
		if k.isQueued && err.cause == context.DeadlineExceeded && err.Code == ErrUnavailable.Code {
			err = &Error{Code: ErrLocked.Code, cause: err.cause, also: ErrUnavailable,
				Message: l.name + ": the lock wasn't granted in time, because it is in use"}
		}
		c.spawn(func() { l.abandon(k) })
		return err
	}
	c.mu.Lock()
	k.dropNumber()
	if err == nil {
		l.token, l.held = r.Token, l.isSafe() && !c.closed
	}
	held := l.held
	c.mu.Unlock()
	switch {
	case held:
		l.sequencer = r.Sequencer
	case err == nil:
		_ = l.giveBack(ctx)
	case k.lostAttempt:
		l.forget("the outcome of an acquire is unknown")
	default:
		l.forget("")
		return err
	}
	return nil
}

// abandon follows an acquire that may be granted to its end.
func (l *Lock) abandon(k *call) {
	c := l.client
	_ = c.command(c.life, k.session, "lock.cancel", object{"cancel": k.number})
	k.needless = func() bool { return !k.lostAttempt }
	switch r, err := k.complete(c.life); {
	case err == nil:
		l.token = r.Token
		_ = l.giveBack(c.life)
	case errors.Is(err, ErrUnknownOutcome):
		l.forget("the outcome of an acquire is unknown")
	default:
		l.forget("")
	}
}

// giveBack releases the lock, and continues in the background if ctx ends.
func (l *Lock) giveBack(ctx context.Context) error {
	c := l.client
	k := c.newCall("lock.release", l.name, forLocks)
	k.params = encode(&releaseParams{l.name, l.handle, l.token})
	k.needless = func() bool {
		for _, s := range l.sessions {
			if s.endReason == "" {
				return false
			}
		}
		return true
	}
	// The program has already stopped its work, so it doesn't matter how the lock ends.
	ended := func(failed bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		k.dropNumber()
		if delete(c.locks, l); failed {
			l.forsake("a release has failed")
		}
	}
	_, err := k.run(ctx)
	if err == nil || err.cause == nil {
		ended(err != nil)
		return nil
	}
	c.spawn(func() {
		_, err := k.run(c.life)
		ended(err != nil)
	})
	return newError(ErrUnavailable, "the cell hasn't confirmed the release of %s yet", l.name)
}

// forget removes a lock that isn't held. With a reason, the cell may have granted it.
func (l *Lock) forget(reason string) {
	l.client.mu.Lock()
	defer l.client.mu.Unlock()
	if delete(l.client.locks, l); reason != "" {
		l.forsake(reason)
	}
}

// The methods below need Client.mu.

func (l *Lock) isSafe() bool {
	at := now()
	for _, s := range l.sessions {
		if !s.isSafe(at) {
			return false
		}
	}
	return true
}

func (l *Lock) isValid() bool {
	if l.held && !l.isSafe() {
		l.lose(leaseOver)
	}
	return l.held
}

// widen notes that the session has a new partner. Locks on the root and on acl never move.
func (l *Lock) widen(s *session) {
	if len(s.partners) > 0 && contains(l.sessions, s) && l.top != "" && l.top != "acl" {
		l.sessions = union(l.sessions, s.reach()...)
	}
}

func (l *Lock) lose(reason string) {
	if l.held {
		l.stop(newError(ErrLockLost, "the lock %s is lost: %s", l.name, reason))
		delete(l.client.locks, l)
		l.forsake(reason)
		go l.client.config.Logf("lockd: %v", l.err)
	}
}

// stop tells the program to stop relying on the lock.
func (l *Lock) stop(err *Error) {
	if l.held {
		l.held, l.err = false, err
		if l.cancel != nil {
			l.cancel()
		}
	}
}

// forsake lets all sessions expire that may have the lock, because nothing else would free it.
func (l *Lock) forsake(reason string) {
	for _, s := range l.sessions {
		l.client.endSession(s, reason)
	}
}
