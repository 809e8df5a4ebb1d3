package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

// TestOffsetRetentionStartsWhenGroupStops covers a group that consumes an idle topic for a long time and then stops briefly. The group must keep its
// offset with every group protocol, and also after a coordinator failover (KAFKA-4682).
func TestOffsetRetentionStartsWhenGroupStops(t *testing.T) {
	for name, joinGroup := range map[string]func(w *harness) (leave kmsg.Request){
		"classic": func(w *harness) kmsg.Request {
			join := joinRequest("g", "")
			join.Version, join.Protocols[0].Metadata = 3, subscription("orders")
			w.request("client", join)
			w.advance(0)
			joinResponse := w.responses[0].Response.(*kmsg.JoinGroupResponse)
			sync := kmsg.NewPtrSyncGroupRequest()
			sync.Group, sync.MemberID, sync.Generation = "g", joinResponse.MemberID, joinResponse.Generation
			w.roundTrip(sync)
			return &kmsg.LeaveGroupRequest{Group: "g", MemberID: joinResponse.MemberID}
		},
		"consumer": func(w *harness) kmsg.Request {
			q := consumerHeartbeat("m", 0)
			q.SubscribedTopicNames = []string{"orders"}
			w.heartbeat(q)
			return consumerHeartbeat("m", -1)
		},
		"streams": func(w *harness) kmsg.Request {
			w.roundTrip(streamsHeartbeat("g", "m", 0))
			return streamsHeartbeat("g", "m", -1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newMixedGroup(t, nil)
			c.grow("orders", 1)
			w := c.harness
			w.config.InitialRebalanceDelayMs, w.nowMs = 0, 1_000_000
			if got := w.commitStandalone("g", 9); got != errcode.None {
				t.Fatal(got)
			}
			leave := joinGroup(w)
			checkOffset := func(when string, want int64) {
				t.Helper()
				w.step(Expire{Limit: 100})
				if got := w.offsetOf("g"); got != want {
					t.Errorf("%s: got offset %d, want %d", when, got, want)
				}
			}
			w.nowMs += 2 * w.config.OffsetsRetentionMs // the member's heartbeats during this time are omitted
			checkOffset("while a member is subscribed", 9)
			w.roundTrip(leave)
			checkOffset("just after the group stopped", 9)
			w.state = w.replayed()
			w.step(logcore.Loaded{})
			checkOffset("after a failover", 9)
			w.nowMs += w.config.OffsetsRetentionMs
			checkOffset("after the retention period", -1)
			if l := w.state.List(nil, nil); len(l) != 0 {
				t.Errorf("groups left after expiration: %+v", l)
			}
			w.check()
		})
	}
}

// TestOffsetsCommittedToEmptyGroupGetFullRetention checks that such offsets are retained for the full period, no matter how long the group has been
// empty.
func TestOffsetsCommittedToEmptyGroupGetFullRetention(t *testing.T) {
	w := newHarness(t)
	w.config.InitialRebalanceDelayMs = 0
	join := joinRequest("g", "")
	join.Version = 3
	w.request("client", join)
	w.advance(0)
	w.roundTrip(&kmsg.LeaveGroupRequest{Group: "g", MemberID: w.responses[0].Response.(*kmsg.JoinGroupResponse).MemberID})
	w.nowMs += w.config.OffsetsRetentionMs - 1
	if got := w.commitStandalone("g", 9); got != errcode.None {
		t.Fatal(got)
	}
	for _, want := range []int64{9, -1} {
		w.nowMs += w.config.OffsetsRetentionMs - 1
		if w.step(Expire{Limit: 100}); w.offsetOf("g") != want {
			t.Errorf("got offset %d, want %d", w.offsetOf("g"), want)
		}
	}
}

// TestUnresolvedRegexRetainsOffsets checks that a regular expression that is not resolved yet is assumed to match every topic.
func TestUnresolvedRegexRetainsOffsets(t *testing.T) {
	c := newMixedGroup(t, nil)
	w, e := c.harness, "or.*"
	w.commitStandalone("g", 9)
	w.nowMs += w.config.OffsetsRetentionMs
	q := consumerHeartbeat("m", 0)
	q.SubscribedTopicNames, q.SubscribedTopicRegex = []string{}, &e
	w.heartbeat(q)
	if w.step(Expire{Limit: 100}); w.offsetOf("g") != 9 {
		t.Error("offset expired while the expression was unresolved")
	}
	w.nowMs += 120_000 // the lookup got no result, so it is retried after this time
	c.byExpression("m", 0, "t")
	if w.step(Expire{Limit: 100}); w.offsetOf("g") != -1 {
		t.Error("offset of an unsubscribed topic did not expire")
	}
}
