// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"encoding/json"
	"net"
	"testing"
	"time"
)

var background = context.Background()

// A replica is a fake master, for situations that a real cell doesn't produce on demand. It answers
// the requests for connections and sessions itself, and passes all others to the test.
type replica struct {
	listener net.Listener
	requests chan received
}

type received struct {
	ID     uint64
	Method string
	conn   net.Conn
}

func (r received) answer(result object) {
	_ = json.NewEncoder(r.conn).Encode(object{"id": r.ID, "result": result})
}

func (r received) refuse(code string) {
	data := object{"code": code, "retry": "no", "final": true}
	_ = json.NewEncoder(r.conn).Encode(object{"id": r.ID, "error": object{"data": data}})
}

// expect returns the next request, which must have this method.
func (f *replica) expect(t *testing.T, method string) (r received) {
	t.Helper()
	select {
	case r = <-f.requests:
	case <-time.After(30 * time.Second):
	}
	if r.Method != method {
		t.Fatalf("received %q instead of %s", r.Method, method)
	}
	return r
}

func connectToFake(t *testing.T, config Config) (*Client, *replica) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	fake := &replica{listener, make(chan received, 1000)}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go fake.serve(conn)
		}
	}()
	config.Endpoints, config.NoEnvironment = listener.Addr().String(), true
	client, err := Connect(background, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client, fake
}

func (f *replica) serve(conn net.Conn) {
	defer conn.Close()
	for lines := json.NewDecoder(conn); ; {
		r := received{conn: conn}
		if lines.Decode(&r) != nil {
			return
		}
		switch r.Method {
		case "client.forward", "cell.status", "session.open", "session.keepalive", "session.close":
			r.answer(object{"cell": "fake", "serving": true, "session": "key", "lease_ms": 60000})
		default:
			f.requests <- r
		}
	}
}
