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
	life    context.Context // Ends with Close.
	cancel  context.CancelFunc
	done    chan struct{}
	closed  chan struct{} // The handle is closed.
	err     error         // Is set before done is closed.

	// Only the registration's goroutine uses the rest.
	stat          Stat
	session       *session
	endedSessions uint64 // The client's count before the file was created.
	inDoubt       bool   // A session that has expired may have created the file.
}

// Register creates an ephemeral file and its directories, or takes over an ephemeral file that
// exists. The context limits only this call. A client can register a name only once at a time.
func (c *Client) Register(ctx context.Context, name string, content []byte) (*Registration, error) {
	ctx, cancel := c.limit(ctx)
	defer cancel()
	w, err := c.newWatch(ctx, name, WatchOptions{Kinds: []string{"content", "delete"}})
	if err != nil {
		return nil, err
	}
	r := &Registration{client: c, name: fullName(name), content: append([]byte{}, content...),
		handle: c.lastHandle.Add(1), done: make(chan struct{}), closed: make(chan struct{})}
	r.life, r.cancel = context.WithCancel(c.life)
	earlier, err := r.enter()
	if err != nil {
		r.cancel()
		w.close()
		return nil, err
	}
	created := make(chan error, 1)
	c.spawn(func() {
		if earlier != nil { // Its last requests must not follow those of this one.
			earlier.cancel()
			<-earlier.closed
		}
		r.keep(w, created)
	})
	select {
	case err = <-created:
	case <-ctx.Done():
		err = &Error{Code: ErrUnknownOutcome.Code, cause: ctx.Err(), Message: r.name +
			" wasn't registered in time, and won't stay registered, but an earlier file may be gone"}
	}
	if err != nil {
		r.cancel()
		return nil, err
	}
	return r, nil
}

// enter returns the client's earlier registration of the name, which must have ended, or nil.
func (r *Registration) enter() (*Registration, error) {
	r.client.mu.Lock()
	defer r.client.mu.Unlock()
	earlier := r.client.registrations[r.name]
	if earlier != nil && earlier.Err() == nil && earlier.life.Err() == nil {
		return nil, newError(ErrExists, "this client has registered %s; close that first", r.name)
	}
	r.client.registrations[r.name] = r
	return earlier, nil
}

func (r *Registration) leave() {
	r.client.mu.Lock()
	defer r.client.mu.Unlock()
	if r.client.registrations[r.name] == r {
		delete(r.client.registrations, r.name)
	}
	close(r.closed)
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

func (r *Registration) keep(w *watch, created chan<- error) {
	defer r.leave()
	err := r.open(object{"replace": true})
	created <- err
	wasCreated := err == nil
	for err == nil {
		if err = w.wait(r.life, nil); err == nil {
			w.take(anyRevision) // The read shows the effects of these events.
			err = r.repair()
		}
	}
	w.close()
	if r.err = ErrClosed; wasCreated && r.life.Err() == nil && !errors.Is(err, ErrClosed) {
		r.err = newError(ErrRegistrationLost, "the registration of %s is lost: %v", r.name, err)
		go r.client.config.Logf("lockd: %v", r.err)
	}
	close(r.done)
	if <-r.life.Done(); wasCreated {
		r.closeHandle()
	}
}

// open follows each attempt to its end, so that a file never stays without its registration.
func (r *Registration) open(p object) error {
	p["name"], p["handle"], p["content_base64"] = r.name, r.handle, r.content
	p["create"], p["ephemeral"], p["parents"] = "file", true, true
	for {
		k := r.client.newCall("node.open", r.name, forLocks)
		k.params = encode(p)
		k.needless = func() bool { return r.life.Err() != nil && !k.lostAttempt }
		r.client.mu.Lock()
		r.endedSessions = r.client.endedSessions
		r.client.mu.Unlock()
		opened, err := k.complete(r.client.life)
		if err == nil {
			r.stat, r.session, r.inDoubt = opened.file().Stat, k.session, false
		}
		if !errors.Is(err, ErrUnknownOutcome) {
			return err
		}
		r.inDoubt = true
		pause(r.life, repeatPause)
	}
}

// repair finds out what has become of the file, and creates it again if its session has expired.
func (r *Registration) repair() error {
	k := r.client.newCall("node.stat", r.name, forReads)
	k.read = func(*link) any { return object{"name": r.name} }
	found, err := k.complete(r.life)
	if errors.Is(err, ErrNoNode) {
		if r.closeHandle() {
			return errors.New("the file was deleted")
		}
		if err = r.open(object{"if_instance": 0}); !errors.Is(err, ErrExists) {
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

// closeHandle reports whether the file's session has answered, and so still lives. After a move,
// that is a different session from the one that opened the file.
func (r *Registration) closeHandle() bool {
	k := r.client.newCall("node.close", r.name, forLocks)
	k.params = encode(object{"name": r.name, "handle": r.handle, "if_instance": r.stat.Instance})
	_, _ = k.complete(r.client.life)
	r.client.mu.Lock()
	defer r.client.mu.Unlock()
	return !r.client.closed && (r.client.endedSessions == r.endedSessions ||
		k.session == r.session && r.session.endReason == "")
}
