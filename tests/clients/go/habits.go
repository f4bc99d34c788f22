// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"time"

	"lockd"
)

// A habit is what programs do to the module. It reports each fault that it finds.
type habit func(ctx context.Context, c *lockd.Client, name string, report func(fault string))

var habits = map[string]habit{
	"misuse": misuse, "reused": reused, "nested": nested, "close": closing, "iterator": iterator}

func value[T any](result T, err error) T {
	must(err)
	return result
}

func misuse(ctx context.Context, c *lockd.Client, name string, report func(string)) {
	held := value(c.Lock(ctx, name+"-lock")).Sequencer()
	for what, options := range map[string][]lockd.WriteOption{
		"an empty guard":     {lockd.IfHeld("")},
		"two guards":         {lockd.IfHeld(held + "0"), lockd.IfHeld(held)},
		"two generations":    {lockd.IfGeneration(7), lockd.IfGeneration(0)},
		"a TTL without unit": {lockd.TTL(30)},
	} {
		if _, err := c.Put(ctx, name, nil, options...); !errors.Is(err, lockd.ErrInvalid) {
			report(what)
		}
	}
	txn := lockd.Txn{If: []lockd.Condition{{}}, Then: []lockd.Op{lockd.OpPut(name, nil)}}
	if _, err := c.Commit(ctx, txn); !errors.Is(err, lockd.ErrInvalid) {
		report("an empty condition")
	}
	if _, err := c.Lock(ctx, name, lockd.LockDelay(30)); !errors.Is(err, lockd.ErrInvalid) {
		report("a lock-delay without unit")
	}
}

func reused(ctx context.Context, c *lockd.Client, name string, report func(string)) {
	options := make([]lockd.LockOption, 0, 2)
	must(value(c.TryLock(ctx, name, append(options, lockd.Shared())...)).Unlock())
	if got := value(c.Lock(ctx, name, options...)).Sequencer(); !strings.Contains(got, "exclusive") {
		report(got)
	}
}

func nested(ctx context.Context, c *lockd.Client, name string, report func(string)) {
	outer := value(c.Lock(ctx, name+"/outer"))
	work, cancel := context.WithTimeout(outer.Context(), time.Hour)
	defer cancel()
	inner := value(c.Lock(work, name+"/inner"))
	<-inner.Context().Done()
	_ = inner.Unlock()
	<-work.Done()
	_, err := c.Put(work, name, nil, lockd.IfHeld(outer.Sequencer()))
	if !errors.Is(err, lockd.ErrLockLost) || errors.Is(err, lockd.ErrUnavailable) ||
		!errors.Is(err, context.Canceled) {
		report(err.Error())
	}
}

func goroutinesOfModule() int {
	stacks := make([]byte, 1<<20)
	return strings.Count(string(stacks[:runtime.Stack(stacks, true)]), "\nlockd.")
}

func closing(ctx context.Context, own *lockd.Client, name string, report func(string)) {
	own.Close()
	c := value(lockd.Connect(ctx, lockd.Config{}))
	value(c.Lock(ctx, name+"/lock"))
	value(c.Watch(ctx, name, lockd.WatchOptions{}))
	value(c.Observe(ctx, name+"/lock"))
	mirror, registration := value(c.Mirror(ctx, name)), value(c.Register(ctx, name+"/file", nil))
	c.Close()
	if !errors.Is(mirror.Err(), lockd.ErrClosed) || !errors.Is(registration.Err(), lockd.ErrClosed) {
		report("the mirror or the registration hasn't ended")
	}
	// A goroutine needs a moment after its last deferred call.
	for deadline := time.Now().Add(10 * time.Second); goroutinesOfModule() > 0; runtime.Gosched() {
		if time.Now().After(deadline) {
			report("goroutines still run")
			return
		}
	}
}

func iterator(ctx context.Context, c *lockd.Client, name string, report func(string)) {
	ctx, cancel := context.WithCancel(ctx)
	watch, mirror := value(c.Watch(ctx, name, lockd.WatchOptions{})), value(c.Mirror(ctx, name))
	time.AfterFunc(100*time.Millisecond, cancel)
	for event := range watch.C {
		report(event.Kind)
	}
	for range mirror.C {
	}
}
