// SPDX-License-Identifier: Apache-2.0

// Etcdbench is a load generator for etcd, with the command line of zkbench.c.  table.py builds
// and runs it.
//
//	etcdbench [-l] [-t CA,CERT,KEY] [-w SECONDS] HOST,... WORKLOAD CLIENTS SECONDS
//
// The workloads are put, get, stale-get, lock, handoff and app.  It prints operations per second,
// or with -l the median latency in microseconds.  -t names the PEM files for mutual TLS.
//
// Each client has one operation in progress, and its own connection to each host.  It sends its
// requests to the hosts in turn, which is the default of etcd's library.
package main

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"log"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.etcd.io/etcd/pkg/transport"
	"google.golang.org/grpc"
	"google.golang.org/grpc/grpclog"
)

const (
	valueBytes     = 256
	sessionSeconds = 12
	dialTimeout    = 10 * time.Second
	sharedKey      = "/bench/shared"
)

var (
	ctx       = context.Background()
	value     = strings.Repeat("x", valueBytes)
	tlsConfig *tls.Config // Nil without TLS.
)

// An operation returns its latency.  For a lock, that is the latency of the acquire.
type operation func() time.Duration

func require(err error, what string) {
	if err != nil {
		log.Fatalf("%s: %v", what, err)
	}
}

func put(client *clientv3.Client, key string) operation {
	return func() time.Duration {
		start := time.Now()
		_, err := client.Put(ctx, key, value)
		require(err, "put")
		return time.Since(start)
	}
}

func get(client *clientv3.Client, key string, options ...clientv3.OpOption) operation {
	return func() time.Duration {
		start := time.Now()
		reply, err := client.Get(ctx, key, options...)
		require(err, "get")
		if len(reply.Kvs) != 1 {
			log.Fatalf("get: %s doesn't exist", key)
		}
		return time.Since(start)
	}
}

func openSession(client *clientv3.Client) *concurrency.Session {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(sessionSeconds))
	require(err, "open a session")
	return session
}

func lock(session *concurrency.Session, name string) operation {
	mutex := concurrency.NewMutex(session, name)
	return func() time.Duration {
		start := time.Now()
		require(mutex.Lock(ctx), "acquire")
		latency := time.Since(start)
		require(mutex.Unlock(ctx), "release")
		return latency
	}
}

func enableTLS(list string) (err error) {
	files := strings.Split(list, ",")
	if len(files) != 3 {
		return fmt.Errorf("name 3 files, with commas between them")
	}
	info := transport.TLSInfo{TrustedCAFile: files[0], CertFile: files[1], KeyFile: files[2]}
	tlsConfig, err = info.ClientConfig()
	return err
}

// connect waits for a first connection, so that handshakes don't pile up into the measurement.
func connect(hosts ...string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: hosts, TLS: tlsConfig,
		DialTimeout: dialTimeout, DialOptions: []grpc.DialOption{grpc.WithBlock()}})
	require(err, "connect")
	return client
}

// createSharedKey returns once every host has the key, so that a stale get finds it too.
func createSharedKey(hosts []string) {
	for _, host := range hosts {
		client := connect(host)
		put(client, sharedKey)()
		require(client.Close(), "close")
	}
}

func prepare(workload string, client *clientv3.Client, index int) operation {
	switch workload {
	case "put":
		return put(client, fmt.Sprintf("/bench/put%05d", index))
	case "get":
		return get(client, sharedKey)
	case "stale-get":
		return get(client, sharedKey, clientv3.WithSerializable())
	case "lock":
		return lock(openSession(client), fmt.Sprintf("/bench/lock%05d", index))
	case "handoff":
		return lock(openSession(client), "/bench/handoff")
	}
	log.Fatalf("unknown workload %s; use put, get, stale-get, lock, handoff or app", workload)
	return nil
}

// measure repeats the operations concurrently, and returns the latencies of those that complete
// in the window after the warm-up.
func measure(operations []operation, warmUp, window time.Duration) []time.Duration {
	start := time.Now().Add(warmUp)
	end := start.Add(window)
	var all []time.Duration
	var allMutex sync.Mutex
	var running sync.WaitGroup
	for _, each := range operations {
		running.Add(1)
		go func(repeated operation) {
			defer running.Done()
			var own []time.Duration
			for now := time.Now(); now.Before(end); {
				latency := repeated()
				if now = time.Now(); now.After(start) && now.Before(end) {
					own = append(own, latency)
				}
			}
			allMutex.Lock()
			defer allMutex.Unlock()
			all = append(all, own...)
		}(each)
	}
	running.Wait()
	return all
}

func positive(text string) int {
	number, err := strconv.Atoi(text)
	if err != nil || number < 1 {
		log.Fatalf("%s isn't a positive number", text)
	}
	return number
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("etcdbench: ")
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	printsLatency := flag.Bool("l", false, "print the median latency instead of the rate")
	warmUp := flag.Uint("w", 1, "seconds of warm-up")
	flag.Func("t", "the files `CA,CERT,KEY` for mutual TLS", enableTLS)
	flag.Parse()
	if flag.NArg() != 4 {
		log.Fatal("usage: etcdbench [OPTION]... HOST,... WORKLOAD CLIENTS SECONDS")
	}
	hosts := strings.Split(flag.Arg(0), ",")
	operations := make([]operation, positive(flag.Arg(2)))
	window := time.Duration(positive(flag.Arg(3))) * time.Second

	createSharedKey(hosts)
	var mixed *app
	if flag.Arg(1) == "app" {
		mixed = newApp(connect(hosts...), len(operations))
	}
	for i := range operations {
		if mixed != nil {
			operations[i] = mixed.prepare(connect(hosts...), i)
		} else {
			operations[i] = prepare(flag.Arg(1), connect(hosts...), i)
		}
	}
	latencies := measure(operations, time.Duration(*warmUp)*time.Second, window)
	if mixed != nil {
		mixed.awaitEvents()
	}
	switch {
	case len(latencies) == 0:
		log.Fatal("no operation has completed")
	case *printsLatency:
		sort.Slice(latencies, func(i, j int) bool { return latencies[i] < latencies[j] })
		fmt.Println(latencies[len(latencies)/2].Microseconds())
	default:
		fmt.Printf("%.1f\n", float64(len(latencies))/window.Seconds())
	}
}
