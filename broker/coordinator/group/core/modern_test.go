package core

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

// streamsGroup loads the records that Apache Kafka writes for a streams group with the given members, and one committed offset.
func (w *harness) streamsGroup(id string, members ...string) {
	w.t.Helper()
	load := func(r logcore.Record) {
		at := w.state.End()
		if err := w.state.Load(at, -1, r.Key, r.Value); err != nil {
			w.t.Fatal(err)
		}
		w.log = append(w.log, logged{at: at, producer: -1, record: r})
	}
	key := func(kind byte, parts ...string) []byte {
		k := []byte{0, kind}
		for _, p := range parts {
			k = append(append(k, 0, byte(len(p))), p...)
		}
		return k
	}
	// Version 0 and epoch 1, followed by empty strings and lists, no endpoint (-1) and no tagged fields.
	begin := []byte{0, 0, 0, 0, 0, 1}
	value := func(rest ...byte) []byte { return append(bytes.Clone(begin), rest...) }
	for _, m := range members {
		load(logcore.Record{Key: key(19, id, m), Value: []byte{0, 0, 0, 0, 1, 1, 0, 0, 100, 0, 0, 0, 0, 1, 1, 255, 1, 0}})
	}
	load(logcore.Record{Key: key(17, id), Value: value(0, 0, 0, 0, 0, 0, 0, 0, 0)})
	load(logcore.Record{Key: key(23, id), Value: value(1, 0)})
	load(logcore.Record{Key: key(20, id), Value: value(0)})
	for _, m := range members {
		load(logcore.Record{Key: key(21, id, m), Value: []byte{0, 0, 1, 1, 1, 0}})
		load(logcore.Record{Key: key(22, id, m), Value: value(0, 0, 0, 1, 1, 1, 1, 1, 1, 1, 1, 0)})
	}
	c := Committed{Offset: 7, LeaderEpoch: 1, CommitMs: w.nowMs, ExpireMs: -1}
	load(logcore.Record{Key: offsetRef{id, "orders", 0}.key(), Value: c.value()})
}

func (w *harness) roundTrip(body kmsg.Request) kmsg.Response {
	w.t.Helper()
	if w.request("client", body); len(w.responses) != 1 {
		w.t.Fatalf("got %d responses, want 1", len(w.responses))
	}
	return w.responses[0].Response.(kmsg.Response)
}

func (w *harness) commitStandalone(id string, offset int64) errcode.Code {
	w.t.Helper()
	q := kmsg.NewPtrOffsetCommitRequest()
	q.Version, q.Group, q.Generation = 9, id, -1
	q.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}
	return errcode.Code(w.roundTrip(q).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func (w *harness) delete(id string) errcode.Code {
	w.t.Helper()
	q := kmsg.NewPtrDeleteGroupsRequest()
	q.Groups = []string{id}
	return errcode.Code(w.roundTrip(q).(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode)
}

func (w *harness) offsetOf(id string) int64 {
	f := w.state.FetchOffsets(&kmsg.OffsetFetchRequestGroup{Group: id}, true)
	if len(f.Topics) == 0 {
		return -1
	}
	return f.Topics[0].Partitions[0].Offset
}

func joinRequest(id, member string) *kmsg.JoinGroupRequest {
	q := kmsg.NewPtrJoinGroupRequest()
	q.Version, q.Group, q.MemberID, q.ProtocolType = 9, id, member, "consumer"
	q.SessionTimeoutMillis, q.RebalanceTimeoutMillis = 10_000, 10_000
	q.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	return q
}

// An empty streams group can be used like a classic group.
func TestAnEmptyStreamsGroupCanBeUsed(t *testing.T) {
	w := newHarness(t)
	w.streamsGroup("billing")
	if got := w.commitStandalone("billing", 9); got != errcode.None || w.offsetOf("billing") != 9 {
		t.Fatalf("commit: got %s and offset %d, want no error and 9", got, w.offsetOf("billing"))
	}
	if a := w.roundTrip(joinRequest("billing", "gone")).(*kmsg.JoinGroupResponse); errcode.Code(a.ErrorCode) != errcode.UnknownMemberID ||
		!w.state.isModern("billing") {
		t.Fatalf("join with an unknown member ID: %+v", a)
	}
	a := w.roundTrip(joinRequest("billing", "")).(*kmsg.JoinGroupResponse)
	if errcode.Code(a.ErrorCode) != errcode.MemberIDRequired {
		t.Fatalf("join: %+v", a)
	}
	w.request("client", joinRequest("billing", a.MemberID))
	w.advance(3000)
	if len(w.responses) != 1 || w.responses[0].Response.(*kmsg.JoinGroupResponse).Generation != 1 {
		t.Fatalf("unexpected JoinGroup responses: %+v", w.responses)
	}
	if l := w.state.List(nil, nil); len(l) != 1 || l[0].GroupType != "Classic" || w.offsetOf("billing") != 9 {
		t.Errorf("after conversion: got groups %+v and offset %d, want one classic group and 9", l, w.offsetOf("billing"))
	}
	w.check()
}

func TestAnEmptyStreamsGroupCanBeDeleted(t *testing.T) {
	w := newHarness(t)
	w.streamsGroup("billing")
	if got := w.delete("billing"); got != errcode.None || len(w.state.List(nil, nil)) != 0 || w.offsetOf("billing") != -1 {
		t.Errorf("delete returned %s, remaining groups: %+v", got, w.state.List(nil, nil))
	}
	if got := w.delete("billing"); got != errcode.GroupIDNotFound {
		t.Errorf("second delete: got %s, want GROUP_ID_NOT_FOUND", got)
	}
	w.check()
}

func TestAnEmptyStreamsGroupExpires(t *testing.T) {
	w := newHarness(t)
	w.streamsGroup("billing")
	w.nowMs += w.config.OffsetsRetentionMs - 1
	if out := w.step(Expire{Limit: 100}); len(out.Records) != 0 {
		t.Errorf("expired too early: %q", out.Records)
	}
	w.nowMs++
	for next, n := "", 0; n == 0 || next != ""; n++ { // in small steps
		next = w.step(Expire{From: next, Limit: 2}).Next
	}
	if l := w.state.List(nil, nil); len(l) != 0 || w.state.groups.Len() != 0 {
		t.Errorf("groups left after expiration: %+v", l)
	}
	w.check()
}

// Members that send no heartbeats are removed when their sessions expire.
func TestLoadedStreamsMembersExpire(t *testing.T) {
	w := newHarness(t)
	w.streamsGroup("billing", "one", "two")
	w.step(logcore.Loaded{})
	rejected := func(when string) {
		t.Helper()
		if got := w.delete("billing"); got != errcode.NonEmptyGroup {
			t.Errorf("%s: delete: %s", when, got)
		}
		if got := w.commitStandalone("billing", 9); got != errcode.UnknownMemberID {
			t.Errorf("%s: commit: %s", when, got)
		}
		if a := w.roundTrip(joinRequest("billing", "")).(*kmsg.JoinGroupResponse); errcode.Code(a.ErrorCode) != errcode.InconsistentGroupProtocol {
			t.Errorf("%s: join: %+v", when, a)
		}
	}
	rejected("after the load")
	w.advance(int64(w.config.Streams.SessionTimeoutMs) - 1)
	rejected("just before the session timeout")
	w.advance(1)
	if l := w.state.List(nil, nil); len(l) != 1 || l[0].GroupState != "Empty" || l[0].GroupType != "Streams" {
		t.Errorf("after the session timeout: %+v", l)
	}
	w.check()
	if got := w.delete("billing"); got != errcode.None {
		t.Errorf("delete: %s", got)
	}
	w.check()
}

// TestJoinWithLargeProtocols checks that each of a member's protocols may be as large as the group's record, because the record contains only one of
// them.
func TestJoinWithLargeProtocols(t *testing.T) {
	w := newHarness(t)
	q := joinRequest("billing", "")
	q.Protocols = nil
	for _, name := range []string{"range", "sticky"} {
		q.Protocols = append(q.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: make([]byte, 900<<10)})
	}
	if a := w.roundTrip(q).(*kmsg.JoinGroupResponse); errcode.Code(a.ErrorCode) != errcode.MemberIDRequired {
		t.Errorf("two protocols of 900 KiB: %v", errcode.Code(a.ErrorCode))
	}
	q.Protocols[1].Metadata = make([]byte, maxProtocolBytes+1)
	if a := w.roundTrip(q).(*kmsg.JoinGroupResponse); errcode.Code(a.ErrorCode) != errcode.InvalidRequest {
		t.Errorf("protocol that exceeds the record size limit: %v", errcode.Code(a.ErrorCode))
	}
}
