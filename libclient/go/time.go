// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"math/rand"
	"time"
)

// pause sleeps for a random time between a half and one and a half times d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	// Before Go 1.20, all processes draw the same numbers.
	jitter := (uint64(rand.Int63()) + uint64(time.Now().UnixNano())) % uint64(d+1)
	timer := time.NewTimer(d/2 + time.Duration(jitter))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// backoff doubles first for each failure, up to limit.
func backoff(first, limit time.Duration, failures int) time.Duration {
	for ; failures > 0 && first < limit; failures-- {
		first *= 2
	}
	return least(first, limit)
}

func least(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func most(a, b time.Duration) time.Duration { return a + b - least(a, b) }
