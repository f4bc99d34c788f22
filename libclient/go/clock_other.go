// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package lockd

import (
	"sync"
	"time"
)

var clock = struct {
	sync.Mutex
	last    time.Time
	elapsed time.Duration
}{last: time.Now()}

// now reads a monotonic clock that runs while the machine sleeps. Only the wall clock shows a sleep
// on all systems, so setting that clock forward also shortens a lease.
func now() time.Duration {
	clock.Lock()
	defer clock.Unlock()
	at := time.Now()
	step := at.Sub(clock.last)
	if wall := at.Round(0).Sub(clock.last); wall > step+20*time.Millisecond {
		step = wall
	}
	clock.last, clock.elapsed = at, clock.elapsed+step
	return clock.elapsed
}
