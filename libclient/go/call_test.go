// SPDX-License-Identifier: Apache-2.0

package lockd

import "testing"

// A KeepAlive's reply follows those of all earlier reads, which can have 256 KiB each.
func TestReadsInFlightAreLimited(t *testing.T) {
	client, fake := connectToFake(t, Config{})
	for i := 0; i < 4*window; i++ {
		go client.Get(background, "a")
	}
	var read received
	for i := 0; i < window; i++ {
		read = <-fake.requests
	}
	go client.Delete(background, "a")
	if next := <-fake.requests; next.Method != "node.delete" {
		t.Fatalf("%s beyond the window", next.Method)
	}
	read.answer(object{})
	if next := <-fake.requests; next.Method != "node.get" {
		t.Fatalf("%s instead of the next read", next.Method)
	}
}
