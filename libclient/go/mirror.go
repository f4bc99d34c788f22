// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"strings"
	"sync"
)

const (
	batchReads = 64
	batchBytes = 256 * 1024 // More would delay the replies to KeepAlives.
)

// A Snapshot has the contents of the files below a directory, by their names from there. It shows
// a transaction whole or not at all. All callers share it, so don't change it.
type Snapshot map[string][]byte

// A Mirror keeps a copy of the files below a directory. While the cell is out of reach, and after
// its end, it keeps the last snapshot.
type Mirror struct {
	// C delivers the first snapshot, and then one after each change. A slow receiver skips some,
	// but never the newest. C is closed when the mirror ends.
	C <-chan Snapshot

	mu     sync.Mutex
	newest Snapshot
	err    error
}

// Files returns the newest snapshot.
func (m *Mirror) Files() Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.newest
}

// Err returns why the mirror has ended, or nil.
func (m *Mirror) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

// Mirror returns once the copy is complete, and keeps it current until ctx ends. A missing
// directory counts as empty, and files that the client may not read are left out.
func (c *Client) Mirror(ctx context.Context, name string) (*Mirror, error) {
	start, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	w, err := c.newWatch(start, name, WatchOptions{Scope: "subtree", Content: true,
		Kinds: []string{"content", "delete", "acl"}})
	if err != nil {
		return nil, err
	}
	t := &tree{watch: w, mustList: true}
	if err := t.settle(start); err != nil {
		w.close()
		return nil, err
	}
	snapshots := make(chan Snapshot, 1)
	m := &Mirror{C: snapshots}
	m.publish(t, snapshots)
	c.spawn(func() { m.follow(ctx, t, snapshots) })
	return m, nil
}

func (m *Mirror) follow(ctx context.Context, t *tree, snapshots chan Snapshot) {
	defer close(snapshots)
	defer t.watch.close()
	var err error
	for err == nil {
		if err = t.watch.wait(ctx); err == nil {
			err = t.settle(ctx)
		}
		if err == nil && t.hasChanged {
			m.publish(t, snapshots)
		}
	}
	if ctx.Err() == nil && err != error(ErrClosed) {
		go t.watch.client.config.Logf("lockd: the mirror of %s has ended: %v", t.watch.name, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.err = err
}

func (m *Mirror) publish(t *tree, snapshots chan Snapshot) {
	snapshot := make(Snapshot, len(t.files))
	for name, file := range t.files {
		snapshot[name] = file.content
	}
	t.hasChanged = false
	m.mu.Lock()
	m.newest = snapshot
	m.mu.Unlock()
	select {
	case <-snapshots:
	default:
	}
	snapshots <- snapshot
}

// A tree is a mirror's working copy. It reads on the link of its watch, where an event arrives
// before any reply that shows its effect, and no reply divides the events of one transaction.
type tree struct {
	watch      *watch
	files      map[string]copied
	unread     map[string]int // The sizes of the files whose content must be read.
	revision   uint64         // Of the last event.
	mustList   bool
	hasChanged bool
}

type copied struct {
	content []byte
	readAt  uint64 // The file's revision if it was read, so that earlier events are skipped.
}

// settle brings the copy to a state that the cell has had.
func (t *tree) settle(ctx context.Context) error {
	for {
		l, err := t.watch.ensure(ctx)
		if err != nil {
			return err
		}
		failure := t.catchUp(ctx, l)
		if failure == nil {
			return nil
		}
		if failure.cause != nil || failure.data.Retry == "no" {
			return failure
		}
		t.mustList = true // The reads may be ahead of the events.
		pause(ctx, repeatPause)
	}
}

func (t *tree) catchUp(ctx context.Context, l *link) (err *Error) {
	for err == nil {
		switch err = t.apply(l, anyRevision); {
		case err != nil:
		case t.mustList:
			t.files, t.unread = map[string]copied{}, map[string]int{}
			t.mustList, t.hasChanged = false, true
			err = t.list(ctx, l, "")
		case len(t.unread) > 0:
			err = t.read(ctx, l)
		default: // The reply follows all events of the last event's transaction.
			if _, err = t.await(ctx, "", l.send("node.stat", t.params(""))); err == nil {
				err = t.apply(l, t.revision)
			}
			if !t.mustList && len(t.unread) == 0 {
				return err
			}
		}
	}
	return err
}

// apply takes the events up to a revision. It fails if the watch has left the link.
func (t *tree) apply(l *link, revision uint64) *Error {
	changes, current := t.watch.take(revision)
	depth := strings.Count(t.watch.name, "/") + 1
	for _, e := range changes {
		t.revision = e.Revision
		t.mustList = t.mustList || e.Kind == "gap" || e.Kind == "acl_changed"
		parts := strings.SplitN(e.Name, "/", depth+1) // The cell's name may differ from "local".
		if t.mustList || e.isDir || len(parts) <= depth || e.Revision <= t.files[parts[depth]].readAt {
			continue
		}
		switch t.hasChanged = true; {
		case e.Kind == "deleted":
			delete(t.files, parts[depth])
		case e.Content == nil:
			t.unread[parts[depth]] = e.size
		default:
			t.files[parts[depth]] = copied{content: e.Content}
		}
	}
	if current != l || l == nil {
		return retryable("the watch has paused")
	}
	return nil
}

func (t *tree) list(ctx context.Context, l *link, directory string) *Error {
	for p := t.params(directory); ; {
		page, err := t.await(ctx, directory, l.send("node.list", p))
		if page == nil {
			return err
		}
		for _, entry := range page.Entries {
			p["after"] = entry.Name
			name := strings.TrimPrefix(directory+"/"+entry.Name, "/")
			if entry.Stat != nil && entry.Stat.Kind != "directory" {
				t.unread[name] = entry.Stat.Size
			} else if entry.Stat != nil {
				if err := t.list(ctx, l, name); err != nil {
					return err
				}
			}
		}
		if !page.More {
			return nil
		}
	}
}

// read reads one batch of the unread files.
func (t *tree) read(ctx context.Context, l *link) *Error {
	replies, bytes := map[string]<-chan reply{}, 0
	for name, size := range t.unread {
		replies[name] = l.send("node.get", t.params(name))
		if bytes += size; bytes >= batchBytes || len(replies) == batchReads {
			break
		}
	}
	for name, reply := range replies {
		file, err := t.await(ctx, name, reply)
		if err != nil {
			return err
		}
		delete(t.unread, name)
		if delete(t.files, name); file != nil {
			t.files[name] = copied{file.bytes(), file.file().Revision}
		}
	}
	return nil
}

func (t *tree) params(name string) object {
	return object{"name": strings.TrimSuffix(t.watch.name+"/"+name, "/")}
}

// await returns neither a result nor an error for a node that isn't part of the copy.
func (t *tree) await(ctx context.Context, name string, replies <-chan reply) (*result, *Error) {
	r, err := await(ctx, replies)
	switch {
	case err == nil:
		return r, nil
	case err.Is(ErrNoNode), name != "" && (err.Is(ErrDenied) || err.Code == "wrong_kind"):
		return nil, nil
	case err.data.Retry == "no":
		return nil, newRefusal(t.watch.name, err)
	}
	return nil, err
}
