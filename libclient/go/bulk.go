// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	bulkBytes     = 1024 // A command of this size is large.
	bulkWindowMin = 64 * 1024
)

// A bulk keeps the large commands of a link from delaying its KeepAlives, which wait behind all
// earlier bytes. The unanswered ones may have only as many bytes as the replies show to get through
// in a second. A single command is always allowed.
type bulk struct {
	turn        chan struct{} // Full while a goroutine waits for room, so that others queue.
	room        chan struct{}
	due, window *atomic.Int64
}

func newBulk() bulk {
	return bulk{make(chan struct{}, 1), make(chan struct{}, 1), new(atomic.Int64), new(atomic.Int64)}
}

// admit waits until the command may be sent. Call the result when its reply arrives or never will.
func (b bulk) admit(ctx context.Context, bytes int) (arrived func(), err *Error) {
	const trouble = "earlier writes are still being sent"
	if bytes < bulkBytes {
		return func() {}, nil
	}
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return nil, interrupted(ctx, trouble)
	}
	size := int64(bytes)
	for !b.hasRoom(size) {
		select {
		case <-b.room:
		case <-ctx.Done():
			return nil, interrupted(ctx, trouble)
		}
	}
	ahead, sentAt := b.due.Add(size), time.Now()
	return func() {
		b.window.Store(ahead * 1000 / (time.Since(sentAt).Milliseconds() + 1))
		b.due.Add(-size)
		nudge(b.room)
	}, nil
}

func (b bulk) hasRoom(size int64) bool {
	total := b.due.Load() + size
	return total == size || total <= bulkWindowMin || total <= b.window.Load() && total <= lineMax
}
