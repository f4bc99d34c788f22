// SPDX-License-Identifier: Apache-2.0

// Package lockdtest starts a throw-away cell for the tests of your application.
package lockdtest

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"os/exec"
	"strings"
	"testing"

	"lockd"
)

// The server runs until the script's input ends, so it can't outlive a test that crashes.
const script = `trap '' INT; dir=$(mktemp -d) || exit
"${LOCKD_PROGRAM:-lockd}" --dev --data-dir "$dir/store" --listen 127.0.0.1:0 \
  --log-level error 2>&1 &
exec >/dev/null 2>&1; read -r _; kill -KILL $!; wait; rm -rf "$dir"`

// A Cell has one replica, and ends with its test.
type Cell struct {
	Endpoints string
	t         testing.TB
}

// Start runs lockd from the PATH, or LOCKD_PROGRAM.
func Start(t testing.TB) *Cell {
	t.Helper()
	server := exec.Command("sh", "-c", script)
	input, err := server.StdinPipe()
	must(t, err)
	output, err := server.StdoutPipe()
	must(t, err)
	must(t, server.Start())
	t.Cleanup(func() {
		input.Close()
		_ = server.Wait()
	})
	said := ""
	for lines := bufio.NewScanner(output); lines.Scan(); said += " " + lines.Text() {
		if _, rest, found := strings.Cut(lines.Text(), "ready client="); found {
			return &Cell{strings.Fields(rest)[0], t}
		}
	}
	t.Fatalf("can't start lockd; install it, or set LOCKD_PROGRAM to its path:%s", said)
	return nil
}

// Connect returns a client that ignores the LOCKD_* variables, and is closed after the test.
func (c *Cell) Connect(config lockd.Config) *lockd.Client {
	c.t.Helper()
	config.Endpoints, config.NoEnvironment = c.Endpoints, true
	client, err := lockd.Connect(context.Background(), config)
	must(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

// Expire ends the sessions that hold this lock. Their clients notice within a third of the lease.
func (c *Cell) Expire(name string) {
	c.t.Helper()
	if !strings.HasPrefix(name, "/") {
		name = "/ls/local/" + name
	}
	for _, lock := range c.call("lock.list", "name", name).Locks {
		for _, claim := range lock.Claims {
			if claim.Held {
				c.call("session.end", "session_id", claim.Session)
			}
		}
	}
}

type result struct {
	Locks []struct {
		Claims []struct {
			Held    bool
			Session string
		}
	}
}

func (c *Cell) call(method, parameter, value string) result {
	c.t.Helper()
	conn, err := net.Dial("tcp", c.Endpoints)
	must(c.t, err)
	defer conn.Close()
	var reply struct {
		Result result
		Error  *struct{ Message string }
	}
	must(c.t, json.NewEncoder(conn).Encode(map[string]any{
		"jsonrpc": "2.0", "id": 1, "method": method,
		"params": map[string]string{parameter: value}}))
	must(c.t, json.NewDecoder(conn).Decode(&reply))
	if reply.Error != nil {
		c.t.Fatalf("%s: %s", method, reply.Error.Message)
	}
	return reply.Result
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
