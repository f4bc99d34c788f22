// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"errors"
	"testing"
)

func TestLogfMayCallTheClient(t *testing.T) {
	var client *Client
	ready, rounds := make(chan struct{}), make(chan error)
	client, fake := connectToFake(t, Config{Logf: func(string, ...any) {
		<-ready
		ctx, cancel := client.limit(background)
		defer cancel()
		_, err := client.cells[0].connect(ctx)
		rounds <- err
	}})
	close(ready)
	go client.Get(background, "a")
	fake.listener.Close()
	fake.expect(t, "node.get").conn.Close()
	if err := <-rounds; !errors.Is(err, ErrUnavailable) {
		t.Errorf("the search for the master has waited for Logf: %v", err)
	}
}
