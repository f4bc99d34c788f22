// SPDX-License-Identifier: Apache-2.0

// The tests with real cells are in tests/process/clients.

package lockd

import (
	"encoding/json"
	"math/rand"
	"testing"
	"time"
)

func TestAcknowledgementsCoverExactlyTheFinishedNumbers(t *testing.T) {
	random := rand.New(rand.NewSource(1))
	var n numbers
	var open []uint64
	for round := 0; round < 200; round++ {
		for len(open) > 0 && random.Intn(4) > 0 {
			at := random.Intn(len(open))
			n.finish(open[at])
			open = append(open[:at], open[at+1:]...)
		}
		for count := 1 + random.Intn(8); count > 0; count-- {
			open = append(open, n.take())
		}
		acknowledged := map[uint64]bool{}
		for turn := 0; turn < 2+len(open)/ackRangesMax; turn++ {
			var ack []any
			if err := json.Unmarshal(n.appendAck(nil), &ack); err != nil || len(ack) > 1+16 {
				t.Fatalf("%v in %v", err, ack)
			}
			ack[0] = []any{1.0, ack[0]}
			for _, each := range ack {
				first, last := each.([]any)[0].(float64), each.([]any)[1].(float64)
				for number := first; number <= last; number++ {
					acknowledged[uint64(number)] = true
				}
			}
		}
		for number := uint64(1); number <= n.last; number++ {
			if acknowledged[number] == contains(open, number) {
				t.Fatalf("round %d: wrong about %d, with %v open", round, number, open)
			}
		}
	}
}

func TestLocksEndBeforeTheLease(t *testing.T) {
	for leaseMS, safeMS := range map[int64]int64{1000: 740, 12000: 8880, 60000: 49400} {
		var s session
		s.renew(time.Hour, leaseMS)
		s.renew(0, leaseMS) // The late reply to an earlier KeepAlive.
		if safe := s.safeUntil - time.Hour; safe.Milliseconds() != safeMS {
			t.Errorf("a lease of %d ms is safe for %v", leaseMS, safe)
		}
	}
}

func TestAShorterLeaseBringsTheNextKeepAliveForward(t *testing.T) {
	s := session{keepAliveAt: 40 * time.Second}
	if s.renew(20*time.Second, 12_000); s.keepAliveAt != 24*time.Second {
		t.Fatal(s.keepAliveAt)
	}
}
