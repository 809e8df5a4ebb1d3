package quorumrecovery

import (
	"strings"
	"testing"
	"time"

	"kvorum/internal/kafka"
)

var one, two = kafka.UUID{1}, kafka.UUID{2}

// TestPromise checks that a broker takes part in one recovery at a time, does not follow the lost quorum during the recovery, and never follows the
// quorum of an aborted recovery.
func TestPromise(t *testing.T) {
	const silent = time.Minute
	give := func(p Promise, to kafka.UUID, epoch kafka.LeaderEpoch, silent time.Duration, wantErr string) Promise {
		t.Helper()
		next, err := p.Grant(to, epoch, 7, silent)
		if (err == nil) != (wantErr == "") || err != nil && !strings.Contains(err.Error(), wantErr) {
			t.Fatalf("Give on %+v returned %+v, %v; want error %q", p, next, err, wantErr)
		}
		return next
	}
	follows := func(p Promise, epoch kafka.LeaderEpoch, want bool) {
		t.Helper()
		if p.Rejects(epoch) == want {
			t.Errorf("%+v follows epoch %d: %t", p, epoch, !want)
		}
	}
	var p Promise
	follows(p, 1, true)
	give(p, one, 7+Jump, time.Second, "a controller responded")
	give(p, one, 7, silent, "has already seen epoch")
	first := kafka.LeaderEpoch(7 + Jump)
	p = give(p, one, first, silent, "")
	follows(p, 7, false)
	follows(p, first, true)
	follows(p, first+1, true)
	give(p, one, first, 0, "") // a repeated request succeeds even if a controller has responded since
	give(p, two, first+Jump, silent, "already part of recovery")
	if _, err := p.Release(two); err == nil {
		t.Error("a different recovery released the promise")
	}
	if kept := p.Reached(first - 1); !kept.Held() {
		t.Error("promise was cleared before the new quorum's log arrived")
	}
	if kept := p.Reached(first); kept.Held() {
		t.Error("promise was not cleared when the new quorum's log arrived")
	}

	p, err := p.Release(one)
	if err != nil || p.Held() {
		t.Fatalf("%+v, %v", p, err)
	}
	follows(p, 7, true) // the old controllers, if they return
	follows(p, first, false)
	follows(p, first+Jump, false)
	follows(p, first+Jump+1, true)
	give(p, two, first+Jump, silent, "has already seen epoch")
	p = give(p, two, first+2*Jump, silent, "")
	for range 2 * maxAborted {
		if p, err = p.Release(p.Recovery); err != nil {
			t.Fatal(err)
		}
		p = give(p, one, p.Highest()+Jump, silent, "")
	}
	if len(p.GivenUp) > maxAborted {
		t.Errorf("%d aborted recoveries are remembered, more than the limit", len(p.GivenUp))
	}
}
