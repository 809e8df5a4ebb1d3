package listener_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"kvorum/listener/connstats"
	"kvorum/protocol"
	"kvorum/protocol/clients"
	"kvorum/protocol/errcode"
)

// These are the values that package connstats must use.
const (
	maxAPIs   = 12
	maxErrors = 6
)

var oneRequest = clients.Activity{Requests: 1}

func TestRecentCoversFiveToSixMinutes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s connstats.Stats
		var ages []time.Duration
		var now time.Duration
		gap := rapid.OneOf(rapid.IntRange(0, 90), rapid.IntRange(0, 1000))
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			now += time.Duration(gap.Draw(t, "seconds")) * time.Second
			if rapid.Bool().Draw(t, "request") {
				s.AddRequest(now, protocol.KeyProduce, 9, oneRequest)
				ages = append(ages, now)
			}
			var atLeast, atMost int64
			for _, age := range ages {
				if now-age <= clients.RecentPeriod {
					atLeast++
				}
				if now-age < clients.RecentPeriod+time.Minute {
					atMost++
				}
			}
			if got := s.Recent(now).Requests; got < atLeast || got > atMost {
				t.Fatalf("at %v, after requests at %v: got %d recent requests, want %d to %d", now, ages, got, atLeast, atMost)
			}
		}
		if got := s.Total().Requests; got != int64(len(ages)) {
			t.Fatalf("got %d requests in total, want %d", got, len(ages))
		}
	})
}

func TestEvictedEntriesAreCountedAsOther(t *testing.T) {
	var s connstats.Stats
	const kinds = 40
	for i := range kinds {
		// Produce with version 0 has the same key and version as an unused entry.
		s.AddRequest(0, protocol.KeyProduce, 0, oneRequest)
		s.AddError(0, protocol.KeyProduce, errcode.NotLeaderOrFollower)
		s.AddRequest(0, protocol.Key(1+i), 1, oneRequest)
		s.AddError(time.Duration(i)*time.Second, protocol.Key(1+i), errcode.InvalidRequest)
	}
	opened := time.Unix(1000, 0)
	d := s.Breakdown(opened)
	if len(d.APIs) != maxAPIs || d.OtherRequests != kinds-(maxAPIs-1) || d.APIs[1].Name != "Produce" || d.APIs[1].Activity.Requests != kinds {
		t.Errorf("got %+v and %d other requests, want all Produce requests and the latest other APIs", d.APIs, d.OtherRequests)
	}
	if len(d.Errors) != maxErrors || d.OtherErrors != kinds-(maxErrors-1) || d.Errors[1].Count != kinds ||
		!d.Errors[0].LastAt.Equal(opened.Add((kinds-1)*time.Second)) {
		t.Errorf("got %+v and %d other errors, want all Produce errors and the latest other errors", d.Errors, d.OtherErrors)
	}
}
