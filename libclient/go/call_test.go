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
		read = fake.expect(t, "node.get")
	}
	go client.Delete(background, "a")
	fake.expect(t, "node.delete")
	read.answer(object{})
	fake.expect(t, "node.get")
}
