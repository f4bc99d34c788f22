// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"strings"
	"time"
)

const (
	batchReads = 64
	batchBytes = 256 * 1024       // More would delay the replies to KeepAlives.
	listPause  = 30 * time.Second // No event shows a change of the client's rights.
)

// A tree is a mirror's working copy. It reads on the link of its watch, where an event arrives
// before any reply that shows its effect, and no reply divides the events of one transaction.
type tree struct {
	watch    *watch
	files    map[string]copied
	unread   map[string]int // The sizes of the files whose content must be read.
	changing map[string]int // Those that events have made unread since the last snapshot.
	revision uint64         // Of the last event.
	horizon  uint64         // The events up to this revision must be applied before a snapshot.
	listAt   time.Duration

	hasGap, hasChanged, hasSettled bool
}

type copied struct {
	content  []byte
	revision uint64
	wasRead  bool // So it already shows all events of that revision.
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
			t.hasSettled = true
			return nil
		}
		if failure.cause != nil || failure.data.Retry == "no" {
			return failure
		}
		t.hasGap = true // The reads may be ahead of the events.
		pause(ctx, repeatPause)
	}
}

func (t *tree) catchUp(ctx context.Context, l *link) (err *Error) {
	t.changing, t.horizon = map[string]int{}, anyRevision
	for err == nil {
		switch err = t.apply(l, t.horizon); {
		case err != nil:
		case t.hasGap || now() >= t.listAt:
			err = t.compare(ctx, l)
		case len(t.unread) > 0:
			err = t.read(ctx, l)
		default: // The reply follows all events of the last event's transaction.
			if _, err = t.await(ctx, "", l.send("node.stat", t.params(""))); err == nil {
				err = t.apply(l, t.revision)
			}
			if !t.hasGap && len(t.unread) == 0 {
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
		t.hasGap = t.hasGap || e.Kind == "gap"
		parts := strings.SplitN(e.Name, "/", depth+1) // The cell's name may differ from "local".
		if e.Kind == "acl_changed" {
			t.listAt = 0
		} else if !t.hasGap && !e.isDir && len(parts) > depth {
			t.change(parts[depth], e)
		}
	}
	if current != l || l == nil {
		return retryable("the watch has paused")
	}
	return nil
}

func (t *tree) change(name string, e change) {
	if known := t.files[name]; known.wasRead && e.Revision <= known.revision {
		return
	}
	switch t.hasChanged = true; {
	case e.Kind == "deleted":
		delete(t.files, name)
	case e.Content == nil:
		t.unread[name], t.changing[name] = e.size, e.size
	default:
		t.files[name] = copied{content: e.Content, revision: e.Revision}
	}
}

// compare lists the directory, and marks each file as unread that differs from the copy.
func (t *tree) compare(ctx context.Context, l *link) *Error {
	if t.hasGap {
		t.files, t.unread = map[string]copied{}, map[string]int{}
		t.hasGap, t.hasChanged = false, true
	}
	listed := map[string]*wireStat{}
	err := t.list(ctx, l, "", listed)
	for name, file := range t.files {
		if listed[name] == nil {
			t.unread[name] = len(file.content)
		}
	}
	for name, stat := range listed {
		if stat.Revision > t.files[name].revision {
			t.unread[name] = stat.Size
		}
	}
	t.listAt, t.horizon = now()+listPause, anyRevision
	return err
}

func (t *tree) list(ctx context.Context, l *link, below string, into map[string]*wireStat) *Error {
	for p := t.params(below); ; {
		page, err := t.await(ctx, below, l.send("node.list", p))
		if page == nil {
			return err
		}
		for _, entry := range page.Entries {
			p["after"] = entry.Name
			name := strings.TrimPrefix(below+"/"+entry.Name, "/")
			if entry.Stat != nil && entry.Stat.Kind != "directory" {
				into[name] = entry.Stat
			} else if entry.Stat != nil {
				if err := t.list(ctx, l, name, into); err != nil {
					return err
				}
			}
		}
		if !page.More {
			return nil
		}
	}
}

// read reads one batch of the unread files. It adds the files that keep changing, and leaves later
// events for the next snapshot. Otherwise, some file might always be unread.
func (t *tree) read(ctx context.Context, l *link) *Error {
	replies, bytes := map[string]<-chan reply{}, 0
	for _, sizes := range []map[string]int{t.unread, t.changing} {
		for name, size := range sizes {
			if bytes >= batchBytes || len(replies) == batchReads {
				break
			} else if replies[name] == nil {
				replies[name], bytes = l.send("node.get", t.params(name)), bytes+size
			}
		}
	}
	t.horizon = t.revision
	for name, reply := range replies {
		file, err := t.await(ctx, name, reply)
		if err != nil {
			return err
		}
		delete(t.unread, name)
		if t.hasChanged = true; file == nil {
			delete(t.files, name)
			t.horizon = anyRevision
			continue
		}
		t.files[name] = copied{file.bytes(), file.Stat.Revision, true}
		if t.horizon < file.Stat.Revision {
			t.horizon = file.Stat.Revision
		}
	}
	if len(t.unread) > 0 {
		t.horizon = anyRevision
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
	case err.Is(ErrNoNode), name != "" && err.Is(ErrDenied),
		(name != "" || t.hasSettled) && err.Code == "wrong_kind":
		return nil, nil
	case err.data.Retry == "no":
		return nil, newRefusal(t.watch.name, err)
	}
	return nil, err
}
