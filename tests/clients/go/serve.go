// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"sort"
	"sync"

	"lockd"
)

type object = map[string]any

type request struct {
	ID, Of                               int
	Op, Name, Guard, Cursor, Label, Kind string
	Shared, Ephemeral                    bool
	Places                               int
	LeaseMS                              int  `json:"lease_ms"`
	TimeoutMS                            int  `json:"timeout_ms"`
	DelayMS                              int  `json:"delay_ms"`
	TTLMS                                int  `json:"ttl_ms"`
	WaitMS                               *int `json:"wait_ms"`
	Generation                           *uint64
	Content                              []byte
	Generations                          map[string]uint64
	Contents, Writes                     map[string][]byte
	Exist, Locked                        map[string]bool
	Reads                                []string
}

type server struct {
	client           *lockd.Client
	objects, cancels sync.Map
}

// held has the context as it was before any pause.
type held struct {
	lock *lockd.Lock
	ctx  context.Context
}

var output sync.Mutex

func send(line object) {
	output.Lock()
	defer output.Unlock()
	must(json.NewEncoder(os.Stdout).Encode(line))
}

func serve() {
	var s server
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r request
		must(input.Decode(&r))
		ctx, cancel := context.WithCancel(context.Background())
		s.cancels.Store(r.ID, cancel)
		go func() {
			var known *lockd.Error
			switch result, err := s.execute(ctx, &r); {
			case errors.Is(err, context.Canceled):
				send(object{"id": r.ID, "error": "cancelled"})
			case errors.As(err, &known):
				send(object{"id": r.ID, "error": known.Code, "message": err.Error()})
			default:
				must(err)
				send(object{"id": r.ID, "result": result})
			}
		}()
	}
	if s.client != nil {
		s.client.Close()
	}
}

func (s *server) execute(ctx context.Context, r *request) (result object, err error) {
	c := s.client
	of, _ := s.objects.Load(r.Of)
	switch r.Op {
	case "connect":
		s.client, err = lockd.Connect(ctx,
			lockd.Config{Lease: ms(r.LeaseMS), Timeout: ms(r.TimeoutMS), Label: r.Label})
	case "close":
		c.Close()
	case "lock":
		return s.lock(ctx, r)
	case "cancel":
		cancel, _ := s.cancels.Load(r.Of)
		cancel.(context.CancelFunc)()
	case "forget": // All earlier requests, so that a long run needs no more memory.
		for _, table := range []*sync.Map{&s.objects, &s.cancels} {
			table.Range(func(id, _ any) bool { table.Delete(id); return true })
		}
	case "valid":
		return object{"valid": of.(held).ctx.Err() == nil}, nil
	case "release":
		err = of.(held).lock.Unlock()
	case "is_held":
		valid, err := c.IsHeld(ctx, r.Guard)
		return object{"valid": valid}, err
	case "put":
		stat, err := c.Put(ctx, r.Name, r.Content, r.writeOptions()...)
		return object{"generation": stat.Generation}, err
	case "delete":
		err = c.Delete(ctx, r.Name, r.writeOptions()...)
	case "get":
		file, err := c.Get(ctx, r.Name)
		return object{"content": file.Content, "generation": file.Generation}, err
	case "stat":
		stat, err := c.Stat(ctx, r.Name)
		return object{"directory": stat.IsDir}, err
	case "list":
		names, err := c.List(ctx, r.Name)
		return object{"names": append([]string{}, names...)}, err
	case "txn":
		outcome, err := c.Commit(ctx, r.txn())
		var contents [][]byte
		for _, file := range outcome.Results {
			contents = append(contents, append([]byte{}, file.Content...))
		}
		return object{"succeeded": outcome.Succeeded, "contents": contents}, err
	case "leader":
		leader, err := c.Leader(ctx, r.Name)
		return term(leader), err
	case "observe":
		leaders, err := c.Observe(ctx, r.Name)
		s.objects.Store(r.ID, next(leaders, term))
		return object{}, err
	case "watch":
		events, err := c.Watch(ctx, r.Name,
			lockd.WatchOptions{Scope: "subtree", Content: true, Cursor: r.Cursor})
		s.objects.Store(r.ID, next(events, func(e lockd.Event) object {
			return object{"kind": e.Kind, "name": e.Name, "cursor": e.Cursor, "content": e.Content}
		}))
		return object{}, err
	case "connected":
		return object{"connected": c.Connected()}, nil
	case "register":
		return object{}, s.register(ctx, r)
	case "unregister":
		err = of.(*lockd.Registration).Close()
	case "mirror":
		mirror, err := c.Mirror(ctx, r.Name)
		s.objects.Store(r.ID, func() (object, error) {
			if files, ok := <-mirror.C; ok {
				return object{"files": files}, nil
			}
			return nil, mirror.Err()
		})
		return object{}, err
	case "habit":
		faults := []string{}
		habits[r.Kind](ctx, c, r.Name, func(fault string) { faults = append(faults, fault) })
		return object{"faults": faults}, nil
	case "next":
		return of.(func() (object, error))()
	}
	return object{}, err
}

func term(l lockd.Leader) object { return object{"token": l.Token, "content": l.Content} }

func next[T any](stream *lockd.Stream[T], encode func(T) object) func() (object, error) {
	return func() (object, error) {
		if value, ok := <-stream.C; ok {
			return encode(value), nil
		}
		return nil, stream.Err()
	}
}

func (s *server) lock(ctx context.Context, r *request) (object, error) {
	options := []lockd.LockOption{lockd.LockDelay(ms(r.DelayMS))}
	if r.Shared {
		options = append(options, lockd.Shared())
	}
	if r.Places != 0 {
		options = append(options, lockd.Places(r.Places))
	}
	if r.Ephemeral {
		options = append(options, lockd.Ephemeral())
	}
	var lock *lockd.Lock
	var err error
	switch {
	case r.Content != nil:
		lock, err = s.client.Campaign(ctx, r.Name, r.Content, options...)
	case r.WaitMS == nil:
		lock, err = s.client.Lock(ctx, r.Name, options...)
	case *r.WaitMS == 0:
		lock, err = s.client.TryLock(ctx, r.Name, options...)
	default:
		ctx, cancel := context.WithTimeout(ctx, ms(*r.WaitMS))
		defer cancel()
		lock, err = s.client.Lock(ctx, r.Name, options...)
	}
	if errors.Is(err, lockd.ErrLocked) { // Also after a lock-delay.
		return nil, lockd.ErrLocked
	} else if err != nil {
		return nil, err
	}
	s.objects.Store(r.ID, held{lock, lock.Context()})
	go reportLoss(lock, func() { send(object{"lost": r.ID}) })
	return object{"token": lock.Token(), "sequencer": lock.Sequencer()}, nil
}

func (s *server) register(ctx context.Context, r *request) error {
	registration, err := s.client.Register(ctx, r.Name, r.Content)
	if err == nil {
		s.objects.Store(r.ID, registration)
		go func() {
			if <-registration.Done(); errors.Is(registration.Err(), lockd.ErrRegistrationLost) {
				send(object{"lost": r.ID})
			}
		}()
	}
	return err
}

func (r *request) writeOptions() []lockd.WriteOption {
	options := []lockd.WriteOption{lockd.TTL(ms(r.TTLMS))}
	if r.Generation != nil {
		options = append(options, lockd.IfGeneration(*r.Generation))
	}
	if r.Guard != "" {
		options = append(options, lockd.IfHeld(r.Guard))
	}
	return options
}

// inOrder converts the entries of a map, in the order of their names.
func inOrder[V, T any](list []T, entries map[string]V, convert func(string, V) T) []T {
	var names []string
	for name := range entries {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		list = append(list, convert(name, entries[name]))
	}
	return list
}

func (r *request) txn() (txn lockd.Txn) {
	txn.If = inOrder(txn.If, r.Generations, lockd.HasGeneration)
	txn.If = inOrder(txn.If, r.Contents, lockd.HasContent)
	txn.If = inOrder(txn.If, r.Exist, lockd.Exists)
	txn.If = inOrder(txn.If, r.Locked, lockd.Locked)
	if r.Guard != "" {
		txn.If = append(txn.If, lockd.Held(r.Guard))
	}
	txn.Then = inOrder(txn.Then, r.Writes, func(name string, content []byte) lockd.Op {
		if content == nil {
			return lockd.OpDelete(name)
		}
		return lockd.OpPut(name, content)
	})
	for _, name := range r.Reads {
		txn.Else = append(txn.Else, lockd.OpGet(name))
	}
	return txn
}
