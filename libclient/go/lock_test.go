// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"errors"
	"testing"
)

func granted(t *testing.T, client *Client, fake *replica) *Lock {
	t.Helper()
	locks := make(chan *Lock, 1)
	go func() {
		l, _ := client.Lock(background, "a")
		locks <- l
	}()
	fake.expect(t, "lock.acquire").answer(object{"token": 1, "sequencer": "/ls/fake/a:exclusive:1"})
	return <-locks
}

func TestEachCheckReadsTheClock(t *testing.T) {
	client, fake := connectToFake(t, Config{})
	for name, isLost := range map[string]func(lockContext) bool{
		"Err":         func(c lockContext) bool { return errors.Is(c.lock.Err(), ErrLockLost) },
		"Unlock":      func(c lockContext) bool { return errors.Is(c.lock.Unlock(), ErrLockLost) },
		"Context.Err": func(c lockContext) bool { return c.Err() != nil },
		"Context.Done": func(c lockContext) bool {
			select {
			case <-c.Done():
				return true
			default:
				return false
			}
		},
	} {
		l := granted(t, client, fake)
		ctx := l.Context().(lockContext)
		client.mu.Lock()
		l.sessions[0].safeUntil = now()
		client.mu.Unlock()
		if !isLost(ctx) {
			t.Fatalf("%s has missed the end of the lease", name)
		}
	}
}

func TestReleaseContinuesAfterItsTimeout(t *testing.T) {
	client, fake := connectToFake(t, Config{})
	l := granted(t, client, fake)
	client.config.Timeout = -1
	if err := l.Unlock(); !errors.Is(err, ErrUnavailable) {
		t.Error(err)
	}
	client.config.Timeout = client.config.Lease
	fake.expect(t, "lock.release")
}

// Only the end of the session can free such a lock.
func TestRefusedReleaseEndsTheSession(t *testing.T) {
	client, fake := connectToFake(t, Config{})
	l, other := granted(t, client, fake), granted(t, client, fake)
	unlocked := make(chan error, 1)
	go func() { unlocked <- l.Unlock() }()
	fake.expect(t, "lock.release").refuse("denied")
	if <-unlocked; !errors.Is(other.Err(), ErrLockLost) {
		t.Error("the client still renews the session")
	}
}
