// SPDX-License-Identifier: Apache-2.0

// The mixed workload of `lockbench app` for etcd.  README.md defines it.

package main

import (
	"fmt"
	"log"
	"math/rand"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const (
	appKeys          = 10000
	keysPerBatch     = 100
	watchesPerClient = 4
	getPercent       = 70
	putPercent       = 20
	orderPercent     = 9 // The remaining operations are elections.
	electionBytes    = 10000
	poolBytes        = 1 << 20
	eventDelayMax    = 10 * time.Second
	alphabet         = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
)

// An app is the state that the workload's clients share.
type app struct {
	pool        string
	keys        [appKeys]string
	watchedKeys int // The first this many keys have one watch each.
	orders      atomic.Int64
	watchedPuts atomic.Int64
	events      atomic.Int64
}

// newApp fills the keys through the client.
func newApp(client *clientv3.Client, clients int) *app {
	if clients > appKeys/watchesPerClient {
		log.Fatalf("app takes at most %d clients", appKeys/watchesPerClient)
	}
	pool := make([]byte, poolBytes)
	for i := range pool {
		pool[i] = alphabet[rand.Intn(len(alphabet))]
	}
	a := &app{pool: string(pool), watchedKeys: clients * watchesPerClient}
	for first := 0; first < appKeys; first += keysPerBatch {
		var puts []clientv3.Op
		for i := first; i < first+keysPerBatch; i++ {
			a.keys[i] = fmt.Sprintf("/app/key%05d", i)
			puts = append(puts, clientv3.OpPut(a.keys[i], a.randomValue(randomSize())))
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		require(err, "fill")
	}
	return a
}

// prepare gives a client its session, election and watches.
func (a *app) prepare(client *clientv3.Client, index int) operation {
	session := openSession(client)
	election := fmt.Sprintf("/app/election%05d", index)
	_, err := client.Put(ctx, election, a.randomValue(electionBytes))
	require(err, "put")
	for _, key := range a.keys[index*watchesPerClient:][:watchesPerClient] {
		go a.countEvents(client.Watch(ctx, key))
	}
	return func() time.Duration {
		start := time.Now()
		switch percent := rand.Intn(100); {
		case percent < getPercent:
			get(client, a.keys[rand.Intn(appKeys)])()
		case percent < getPercent+putPercent:
			a.put(client, rand.Intn(appKeys))
		case percent < getPercent+putPercent+orderPercent:
			lock(session, fmt.Sprintf("/app/order%d", a.orders.Add(1)))()
		default:
			lock(session, election)()
		}
		return time.Since(start)
	}
}

// awaitEvents exits unless each put to a watched key has caused an event.
func (a *app) awaitEvents() {
	deadline := time.Now().Add(eventDelayMax)
	for a.events.Load() < a.watchedPuts.Load() {
		if time.Now().After(deadline) {
			log.Fatalf("received %d of %d events", a.events.Load(), a.watchedPuts.Load())
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (a *app) countEvents(watch clientv3.WatchChan) {
	for reply := range watch {
		require(reply.Err(), "watch")
		a.events.Add(int64(len(reply.Events)))
	}
}

func (a *app) put(client *clientv3.Client, key int) {
	_, err := client.Put(ctx, a.keys[key], a.randomValue(randomSize()))
	require(err, "put")
	if key < a.watchedKeys {
		a.watchedPuts.Add(1)
	}
}

func (a *app) randomValue(bytes int) string {
	return a.pool[rand.Intn(poolBytes-bytes):][:bytes]
}

func randomSize() int {
	switch percent := rand.Intn(100); {
	case percent < 60:
		return 100
	case percent < 95:
		return 1000
	}
	return 10000
}
