// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"sync"
	"time"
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
	logf   func(format string, args ...any) // Nil once the end is logged.
	name   string
}

// Files returns the newest snapshot. If the mirror has ended, it logs that once.
func (m *Mirror) Files() Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.logEnd()
	return m.newest
}

// logEnd needs mu.
func (m *Mirror) logEnd() {
	if m.err != nil && m.logf != nil {
		go m.logf("lockd: the mirror of %s has ended: %v", m.name, m.err)
		m.logf = nil
	}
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
	t := &tree{watch: w, hasGap: true}
	if err := t.settle(start); err != nil {
		w.close()
		return nil, err
	}
	snapshots := make(chan Snapshot, 1)
	m := &Mirror{C: snapshots, logf: c.config.Logf, name: w.name}
	m.publish(t, snapshots)
	c.spawn(func() { m.follow(ctx, t, snapshots) })
	return m, nil
}

func (m *Mirror) follow(ctx context.Context, t *tree, snapshots chan Snapshot) {
	defer close(snapshots)
	defer t.watch.close()
	var err error
	for err == nil {
		timer := time.NewTimer(t.listAt - now())
		if err = t.watch.wait(ctx, timer.C); err == nil {
			err = t.settle(ctx)
		}
		timer.Stop()
		if err == nil && t.hasChanged {
			m.publish(t, snapshots)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err = err; ctx.Err() == nil && err != error(ErrClosed) {
		m.logEnd()
	}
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
