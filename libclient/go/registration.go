// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"errors"
)

// A Registration is an ephemeral file, which the cell deletes when the client's session ends. If
// the client outlives the session, it creates the file again.
type Registration struct {
	client  *Client
	name    string
	content []byte
	handle  uint64
	cancel  context.CancelFunc
	done    chan struct{}
	closed  chan struct{} // The handle is closed.
	err     error         // Is set before done is closed.

	// Only the registration's goroutine uses the rest.
	stat    Stat
	session *session
	inDoubt bool // A session that has expired may have created the file.
}

// Register creates an ephemeral file and its directories, or takes over an ephemeral file that
// exists. The context limits only this call. To change the content, register the name again.
func (c *Client) Register(ctx context.Context, name string, content []byte) (*Registration, error) {
	ctx, cancel := c.limit(ctx)
	defer cancel()
	w, err := c.newWatch(ctx, name, WatchOptions{Kinds: []string{"content", "delete"}})
	if err != nil {
		return nil, err
	}
	r := &Registration{client: c, name: fullName(name), content: append([]byte{}, content...),
		handle: c.lastHandle.Add(1), done: make(chan struct{}), closed: make(chan struct{})}
	var life context.Context
	life, r.cancel = context.WithCancel(c.life)
	created := make(chan error, 1)
	c.spawn(func() { r.keep(life, w, created) })
	select {
	case err = <-created:
	case <-ctx.Done():
		err = interrupted(ctx, r.name+" wasn't registered in time")
	}
	if err != nil {
		r.cancel()
		return nil, err
	}
	return r, nil
}

// Done is closed when the registration has ended for good.
func (r *Registration) Done() <-chan struct{} { return r.done }

// Err returns nil until then. It returns ErrRegistrationLost if another client has replaced,
// written or deleted the file, or if the cell refuses to create it again, and otherwise ErrClosed.
func (r *Registration) Err() error {
	select {
	case <-r.done:
		return r.err
	default:
		return nil
	}
}

// Close deletes the file, unless another registration has taken it over. After ErrUnavailable, the
// client continues to do so in the background.
func (r *Registration) Close() error {
	r.cancel()
	ctx, cancel := r.client.limit(context.Background())
	defer cancel()
	select {
	case <-r.closed:
		return nil
	case <-ctx.Done():
		return newError(ErrUnavailable, "the cell hasn't confirmed the deletion of %s yet", r.name)
	}
}

func (r *Registration) keep(life context.Context, w *watch, created chan<- error) {
	defer close(r.closed)
	err := r.open(life, object{"replace": true})
	created <- err
	wasCreated := err == nil
	for err == nil {
		if err = w.wait(life); err == nil {
			w.take(anyRevision) // The read shows the effects of these events.
			err = r.repair(life)
		}
	}
	w.close()
	if r.err = ErrClosed; wasCreated && life.Err() == nil && !errors.Is(err, ErrClosed) {
		r.err = newError(ErrRegistrationLost, "the registration of %s is lost: %v", r.name, err)
		go r.client.config.Logf("lockd: %v", r.err)
	}
	close(r.done)
	if <-life.Done(); wasCreated {
		r.closeHandle()
	}
}

// open follows each attempt to its end, so that a file never stays without its registration.
func (r *Registration) open(life context.Context, p object) error {
	p["name"], p["handle"], p["content_base64"] = r.name, r.handle, r.content
	p["create"], p["ephemeral"], p["parents"] = "file", true, true
	for {
		k := r.client.newCall("node.open", r.name, forLocks)
		k.params = encode(p)
		k.needless = func() bool { return life.Err() != nil && !k.lostAttempt }
		opened, err := k.complete(r.client.life)
		if err == nil {
			r.stat, r.session, r.inDoubt = opened.file().Stat, k.session, false
		}
		if !errors.Is(err, ErrUnknownOutcome) {
			return err
		}
		r.inDoubt = true
		pause(life, repeatPause)
	}
}

// repair finds out what has become of the file, and creates it again if its session has expired.
func (r *Registration) repair(life context.Context) error {
	k := r.client.newCall("node.stat", r.name, forReads)
	k.read = func(*link) any { return object{"name": r.name} }
	found, err := k.complete(life)
	if errors.Is(err, ErrNoNode) {
		if r.closeHandle() {
			return errors.New("the file was deleted")
		}
		if err = r.open(life, object{"if_instance": 0}); !errors.Is(err, ErrExists) {
			return err
		}
	} else if stat := found.file().Stat; err != nil ||
		stat.Instance == r.stat.Instance && stat.Generation == r.stat.Generation {
		return err
	}
	if r.inDoubt { // If the file is this registration's, its deletion will cause another repair.
		return nil
	}
	return errors.New("another client has replaced or written the file")
}

// closeHandle reports whether the session that opened the file has answered, and so still lives.
func (r *Registration) closeHandle() bool {
	k := r.client.newCall("node.close", r.name, forLocks)
	k.params = encode(object{"name": r.name, "handle": r.handle, "if_instance": r.stat.Instance})
	_, _ = k.complete(r.client.life)
	r.client.mu.Lock()
	defer r.client.mu.Unlock()
	return k.session == r.session && r.session.endReason == "" && !r.client.closed
}
