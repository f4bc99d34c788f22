// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"errors"
)

// A Leader is the leader of an election. The file's content is its value.
type Leader struct {
	Token uint64 // The fencing token of its term; 0 if there is no leader.
	File
}

// Campaign waits until this client leads, with the given value. To change the value, Put it with
// IfHeld. To resign, Unlock the result.
func (c *Client) Campaign(ctx context.Context, name string, value []byte,
	options ...LockOption) (*Lock, error) {
	for {
		l, err := c.Lock(ctx, name, options...)
		if err != nil {
			return nil, err
		}
		_, err = c.Put(ctx, name, value, IfHeld(l.sequencer))
		lost := l.Err()
		if err == nil && lost == nil {
			return l, nil
		}
		c.spawn(func() { _ = l.Unlock() })
		if lost == nil && !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrUnknownOutcome) {
			return nil, err
		}
	}
}

// Leader returns the current leader.
func (c *Client) Leader(ctx context.Context, name string) (Leader, error) {
	r, err := c.read(ctx, "node.get", name, object{"leader": true})
	if err == nil && r.Leader != 0 {
		return Leader{r.Leader, r.file()}, nil
	}
	if errors.Is(err, ErrNoNode) {
		err = nil
	}
	return Leader{}, err
}

// Observe delivers the current leader, and then each change. It may skip a very short term.
func (c *Client) Observe(ctx context.Context, name string) (*Stream[Leader], error) {
	w, err := c.newWatch(ctx, name, WatchOptions{Kinds: []string{"content", "lock", "delete"}})
	if err != nil {
		return nil, err
	}
	var reported *Leader
	return stream(ctx, w, func() (Leader, error) {
		for mustRead := reported == nil; ; {
			if !mustRead {
				if _, err := w.next(ctx); err != nil {
					return Leader{}, err
				}
			}
			w.take(anyRevision) // The read shows the effects of these events.
			leader, err := c.Leader(ctx, name)
			if mustRead = errors.Is(err, ErrUnavailable) && ctx.Err() == nil; mustRead {
				pause(ctx, repeatPause)
			} else if err != nil || reported == nil || leader.Token != reported.Token ||
				leader.Generation != reported.Generation {
				reported = &leader
				return leader, err
			}
		}
	}), nil
}
