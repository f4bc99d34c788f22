// SPDX-License-Identifier: Apache-2.0

// Driver lets tests use the Go module; tests/process/harness/drivers.py describes the modes.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"lockd"
)

func main() {
	var numbers []int
	for _, word := range os.Args[2:] {
		number, _ := strconv.Atoi(word)
		numbers = append(numbers, number)
	}
	switch os.Args[1] {
	case "serve":
		serve()
	case "conform":
		conform(ms(numbers[0]))
	case "bench":
		bench(numbers[0], ms(numbers[1]), ms(numbers[2]))
	}
}

func ms(number int) time.Duration { return time.Duration(number) * time.Millisecond }

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// reportLoss calls report if the lock is lost.
func reportLoss(lock *lockd.Lock, report func()) {
	if <-lock.Context().Done(); errors.Is(lock.Err(), lockd.ErrLockLost) {
		report()
	}
}

func conform(lease time.Duration) {
	config := lockd.Config{Lease: lease, Timeout: time.Minute}
	client, err := lockd.Connect(context.Background(), config)
	must(err)
	defer client.Close()
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			stop()
		}
		stop()
		close(ended)
	}()
	task := os.Getenv("CONFORMANCE_TASK")
	if task == "watch" {
		watch, err := client.Watch(ctx, "conformance", lockd.WatchOptions{Scope: "subtree"})
		must(err)
		fmt.Println("watching")
		for event := range watch.C {
			if event.Kind == "gap" {
				fmt.Println("gap")
			} else {
				fmt.Println("event", event.Name, event.Revision)
			}
		}
		return
	}
	for more := true; more; more = task == "cycles" {
		lock, err := client.Lock(ctx, "conformance/lock")
		if errors.Is(err, context.Canceled) {
			fmt.Println("cancelled")
			break
		}
		must(err)
		fmt.Println("held", lock.Token())
		if task == "cycles" {
			fmt.Println("released")
		} else {
			go reportLoss(lock, func() { fmt.Println("lost") })
			<-ended
		}
		_ = lock.Unlock()
	}
	<-ended
}

func bench(tasks int, warmup, measured time.Duration) {
	ctx := context.Background()
	client, err := lockd.Connect(ctx, lockd.Config{})
	must(err)
	defer client.Close()
	var cycles atomic.Int64
	var stopped atomic.Bool
	var loops sync.WaitGroup
	for i := 0; i < tasks; i++ {
		loops.Add(1)
		go func(name string) {
			defer loops.Done()
			for ; !stopped.Load(); cycles.Add(1) {
				lock, err := client.Lock(ctx, name)
				must(err)
				must(lock.Unlock())
			}
		}(fmt.Sprint("bench/", i))
	}
	time.Sleep(warmup)
	before, began := cycles.Load(), time.Now()
	time.Sleep(measured)
	fmt.Println(float64(cycles.Load()-before) / time.Since(began).Seconds())
	stopped.Store(true)
	loops.Wait()
}
