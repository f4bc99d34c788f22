// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"math"
	"sync"
	"time"
)

const (
	queueMax    = 4096 // A watch with this many unread events pauses, and resumes later.
	anyRevision = math.MaxUint64
)

var eventKinds = []string{
	"created", "written", "deleted", "acl_changed", "granted", "released", "contended", "gap"}

// WatchOptions select the events of a watch.
type WatchOptions struct {
	Scope   string   // "node" (the default), the directory's "children", or the whole "subtree".
	Kinds   []string // "content", "child", "delete", "acl", "lock", "conflict"; by default all.
	Content bool     // Include the new content in events, if it has at most 4 KiB.
	Cursor  string   // Resume after the event with this cursor, instead of starting now.
}

// An Event reports a change.
type Event struct {
	// Kind is "created", "written", "deleted", "acl_changed", "granted", "released", "contended"
	// or "gap". After a gap, changes may be missing, so read the files again.
	Kind     string
	Name     string // The node's full name; empty for most gaps.
	Revision uint64
	Cursor   string
	Content  []byte // Is nil unless the event has the content.
}

// A Stream delivers values across failovers and moves, until its context ends or an error occurs.
type Stream[T any] struct {
	C   <-chan T
	err error
}

// Err returns why the stream has ended. Call it after C was closed.
func (s *Stream[T]) Err() error { return s.err }

// stream delivers what next returns, and closes the watch at the end.
func stream[T any](ctx context.Context, w *watch, next func() (T, error)) *Stream[T] {
	values := make(chan T)
	s := &Stream[T]{C: values}
	w.client.spawn(func() {
		defer close(values)
		defer w.close()
		for s.err == nil {
			var value T
			if value, s.err = next(); s.err != nil {
				return
			}
			select {
			case values <- value:
			case <-ctx.Done():
				s.err = interrupted(ctx, "the watch has ended")
			case <-w.client.life.Done():
				s.err = ErrClosed
			}
		}
	})
	return s
}

// Watch returns once the watch is set. To miss no change, read the files afterwards.
func (c *Client) Watch(ctx context.Context, name string, o WatchOptions) (*Stream[Event], error) {
	w, err := c.newWatch(ctx, name, o)
	if err != nil {
		return nil, err
	}
	return stream(ctx, w, func() (Event, error) { return w.next(ctx) }), nil
}

// A change is an event with what only a mirror needs.
type change struct {
	Event
	isDir bool
	size  int
}

type watch struct {
	client *Client
	name   string
	wake   chan struct{}

	mu      sync.Mutex
	options WatchOptions // With the latest cursor.
	queue   []change
	link    *link // Where the watch is set or requested.
	number  uint64
	isSet   bool
}

func (c *Client) newWatch(ctx context.Context, name string, options WatchOptions) (*watch, error) {
	texts := append([]string{name, options.Scope, options.Cursor}, options.Kinds...)
	if err := checkText(texts...); err != nil {
		return nil, err
	}
	setDefault(&options.Scope, "node")
	w := &watch{client: c, name: fullName(name), wake: make(chan struct{}, 1), options: options}
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	if err := w.add(ctx); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

// add sets the watch from its cursor.
func (w *watch) add(ctx context.Context) error {
	k := w.client.newCall("watch.add", w.name, forReads)
	k.read = w.attach
	r, err := k.complete(ctx)
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		setDefault(&w.options.Cursor, r.Cursor)
		w.isSet = true
	}
	return err
}

func (w *watch) attach(l *link) any {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.detach()
	var number uint64
	number = l.addWatcher(func(n *notice) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.link == l && w.number == number {
			w.receive(n)
		}
	})
	w.link, w.number, w.isSet = l, number, false
	o := &w.options
	p := object{"watch": number, "name": w.name, "cursor": o.Cursor, "scope": o.Scope,
		"content": o.Content}
	if len(o.Kinds) > 0 {
		p["kinds"] = o.Kinds
	}
	return object{"watches": []object{p}}
}

// ensure sets the watch again if necessary, and returns its link. That is nil if the watch has
// paused again at once.
func (w *watch) ensure(ctx context.Context) (*link, error) {
	l := w.current()
	if l != nil && l.isOpen() {
		return l, nil
	}
	err := w.add(ctx)
	return w.current(), err
}

func (w *watch) current() *link {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.link
}

// wait returns when the queue has an event, or at the limit, which may be nil.
func (w *watch) wait(ctx context.Context, limit <-chan time.Time) error {
	for w.isEmpty() {
		l, err := w.ensure(ctx)
		if err != nil {
			return err
		} else if l == nil {
			continue
		}
		select {
		case <-w.wake:
		case <-l.closed:
		case <-limit:
			return nil
		case <-ctx.Done():
			return interrupted(ctx, "the watch has ended")
		}
	}
	return nil
}

func (w *watch) isEmpty() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.queue) == 0
}

func (w *watch) next(ctx context.Context) (Event, error) {
	if err := w.wait(ctx, nil); err != nil {
		return Event{}, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	first := w.queue[0]
	w.queue = w.queue[1:]
	return first.Event, nil
}

// take returns the queued events up to a revision, and the link on which the watch is set.
func (w *watch) take(revision uint64) ([]change, *link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	count := 0
	for count < len(w.queue) && w.queue[count].Revision <= revision {
		count++
	}
	taken := w.queue[:count:count]
	w.queue = w.queue[count:]
	return taken, w.link
}

func (w *watch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.detach()
}

// detach and receive need w.mu.
func (w *watch) detach() {
	if w.link != nil {
		w.link.removeWatcher(w.number)
		w.link = nil
	}
}

func (w *watch) receive(n *notice) {
	switch e := n.Event; {
	case e != nil && e.Kind == "moved" || len(w.queue) >= queueMax:
		w.detach()
	case e != nil:
		if e.Cursor != "" {
			w.options.Cursor = e.Cursor
		}
		if contains(eventKinds, e.Kind) {
			event := Event{e.Kind, e.Name, e.Revision, e.Cursor, e.bytes()}
			w.queue = append(w.queue, change{event, e.NodeKind == "directory", e.Size})
		}
	case w.isSet && n.Cursor != "":
		w.options.Cursor = n.Cursor
	}
	nudge(w.wake)
}
