// SPDX-License-Identifier: Apache-2.0

package lockd_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"lockd"
	"lockd/lockdtest"
)

func TestHugeGenerationIsRefused(t *testing.T) {
	ctx, client := context.Background(), lockdtest.Start(t).Connect(lockd.Config{})
	_, err := client.Put(ctx, "a", nil, lockd.IfGeneration(math.MaxUint64))
	if !errors.Is(err, lockd.ErrInvalid) {
		t.Error(err)
	}
	_, err = client.Commit(ctx, lockd.Txn{
		If:   []lockd.Condition{lockd.HasGeneration("a", 1<<63)},
		Then: []lockd.Op{lockd.OpGet("a")}})
	if !errors.Is(err, lockd.ErrInvalid) {
		t.Error(err)
	}
}

func TestTinyTTLIsRefused(t *testing.T) {
	ctx, client := context.Background(), lockdtest.Start(t).Connect(lockd.Config{})
	for _, ttl := range []time.Duration{30, -30, time.Millisecond} {
		if _, err := client.Put(ctx, "a", nil, lockd.TTL(ttl)); !errors.Is(err, lockd.ErrInvalid) {
			t.Errorf("%v: %v", ttl, err)
		}
	}
}

func TestZeroTTLRemovesTheTTL(t *testing.T) {
	ctx, client := context.Background(), lockdtest.Start(t).Connect(lockd.Config{})
	for _, ttl := range []time.Duration{time.Second, 0} {
		if _, err := client.Put(ctx, "a", nil, lockd.TTL(ttl)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := client.Put(ctx, "b", nil, lockd.TTL(2*time.Second)); err != nil {
		t.Fatal(err)
	}
	for err := error(nil); err == nil; time.Sleep(50 * time.Millisecond) {
		_, err = client.Get(ctx, "b")
	}
	if err := client.Delete(ctx, "a", lockd.TTL(0)); err != nil {
		t.Error(err)
	}
}

func TestBusyAndReleasedLocksAlsoMatchErrUnavailable(t *testing.T) {
	client := lockdtest.Start(t).Connect(lockd.Config{})
	lock, err := client.Lock(context.Background(), "busy")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, busy := client.Lock(ctx, "busy")
	_ = lock.Unlock()
	_, released := client.Get(lock.Context(), "busy")
	for err, targets := range map[error][]error{
		busy:     {lockd.ErrLocked, lockd.ErrUnavailable, context.DeadlineExceeded},
		released: {lockd.ErrNotHeld, lockd.ErrUnavailable, context.Canceled},
	} {
		for _, target := range targets {
			if !errors.Is(err, target) {
				t.Errorf("%q doesn't match %q", err, target)
			}
		}
	}
}

func TestExpiredWaitDoesNotBlameTheCell(t *testing.T) {
	client := lockdtest.Start(t).Connect(lockd.Config{})
	if _, err := client.Lock(context.Background(), "busy"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	_, err := client.Lock(ctx, "busy")
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "granted") {
		t.Error(err)
	}
}
