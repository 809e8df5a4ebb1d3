package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// reassign requests a reassignment of partition 0 to target. An empty target cancels the reassignment.
func (w *world) reassign(topic string, target ...int32) errcode.Code {
	w.t.Helper()
	d, code := w.decideReassignment(1, true, topic, 0, target)
	w.apply(d)
	return code
}

func reassignmentRequest(topic string, id int32, target []int32) *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: id, Replicas: target}},
	}}
	return req
}

func (w *world) decideReassignment(version int16, mayResize bool, topic string, id int32, target []int32) (Decision, errcode.Code) {
	w.t.Helper()
	req := reassignmentRequest(topic, id, target)
	req.Version, req.AllowReplicationFactorChange = version, mayResize
	d, resp := AlterPartitionReassignments(w.in, req)
	if resp.ErrorCode != 0 || resp.ErrorMessage != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		w.t.Fatalf("%+v", resp)
	}
	return d, errcode.Code(resp.Topics[0].Partitions[0].ErrorCode)
}

func TestReassignmentValidation(t *testing.T) {
	for _, test := range []struct {
		name      string
		topic     string
		id        int32
		target    []int32
		version   int16
		mayResize bool
		want      errcode.Code
	}{
		{"unknown topic", "b", 0, []int32{1}, 1, true, errcode.UnknownTopicOrPartition},
		{"unknown partition", "a", 3, []int32{1}, 1, true, errcode.UnknownTopicOrPartition},
		{"unknown broker", "a", 0, []int32{1, 9}, 1, true, errcode.InvalidReplicaAssignment},
		{"duplicate broker", "a", 0, []int32{1, 1}, 1, true, errcode.InvalidReplicaAssignment},
		{"empty replica list", "a", 0, []int32{}, 1, true, errcode.InvalidReplicaAssignment},
		{"nothing to cancel", "a", 0, nil, 1, true, errcode.NoReassignmentInProgress},
		{"replication factor change not allowed", "a", 0, []int32{1}, 1, false, errcode.InvalidReplicationFactor},
		{"replication factor change allowed", "a", 0, []int32{1}, 1, true, errcode.None},
		{"replication factor change before v1", "a", 0, []int32{1}, 0, false, errcode.None},
		{"same replication factor", "a", 0, []int32{3, 1}, 1, false, errcode.None},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, image.MV39IV0, nil)
			w.start(1, 2, 3)
			w.topic(1, "a", nil, []kafka.BrokerID{1, 2})
			d, code := w.decideReassignment(test.version, test.mayResize, test.topic, test.id, test.target)
			if code != test.want || (len(d.Records) > 0) != (test.want == errcode.None) {
				t.Errorf("got %s, want %s; wrote %s", code, test.want, formatRecords(w.in.Image, d.Records))
			}
		})
	}
}

func TestReassignmentStages(t *testing.T) {
	ids := func(ids ...kafka.BrokerID) []kafka.BrokerID { return ids }
	for _, test := range []struct {
		name                                string
		target                              []int32
		replicas, adding, removing, wantISR []kafka.BrokerID
		leader                              kafka.BrokerID
	}{
		{"nothing changes", []int32{1, 2}, ids(1, 2), nil, nil, ids(1, 2), 1},
		{"replicas reordered", []int32{2, 1}, ids(2, 1), nil, nil, ids(1, 2), 1},
		{"replica added", []int32{1, 2, 3}, ids(1, 2, 3), ids(3), nil, ids(1, 2), 1},
		{"one replica replaced", []int32{3, 1}, ids(3, 1, 2), ids(3), ids(2), ids(1, 2), 1},
		{"all replicas replaced", []int32{4, 3}, ids(4, 3, 1, 2), ids(3, 4), ids(1, 2), ids(1, 2), 1},
		{"follower removed", []int32{1}, ids(1), nil, nil, ids(1), 1},
		{"leader removed", []int32{2}, ids(2), nil, nil, ids(2), 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, image.MV39IV0, nil)
			w.start(1, 2, 3, 4)
			w.topic(1, "a", nil, []kafka.BrokerID{1, 2})
			if code := w.reassign("a", test.target...); code != errcode.None {
				t.Fatal(code)
			}
			p := w.partition("a", 0)
			if !slices.Equal(p.Replicas, test.replicas) || !slices.Equal(p.Adding, test.adding) || !slices.Equal(p.Removing, test.removing) ||
				!slices.Equal(p.ISR, test.wantISR) || p.Leader != test.leader || len(p.Directories) != len(p.Replicas) {
				t.Error(partitionText(p))
			}
			if lost := !containsAll(p.Replicas, ids(1, 2)); lost != (p.LeaderEpoch == 1) {
				t.Errorf("%s: want a new leader epoch if and only if a replica was removed", partitionText(p))
			}
		})
	}
}

func TestCancelReassignment(t *testing.T) {
	setup := func(configs map[string]string) *world {
		w := newWorld(t, image.MV39IV0, nil)
		w.start(1, 2, 3, 4)
		w.topic(1, "a", configs, []kafka.BrokerID{1, 2})
		w.reassign("a", 3, 4)
		return w
	}
	t.Run("before the new replicas are in sync", func(t *testing.T) {
		w := setup(nil)
		if code := w.reassign("a"); code != errcode.None {
			t.Fatal(code)
		}
		if p := w.partition("a", 0); p.Reassigning() || !slices.Equal(p.Replicas, []kafka.BrokerID{1, 2}) || p.Leader != 1 {
			t.Error(partitionText(p))
		}
	})
	// The original replicas have left the ISR, and broker 3 is the leader and only member.
	alone := func(configs map[string]string) *world {
		w := setup(configs)
		for _, isr := range [][]kafka.BrokerID{{1, 2, 3}, {1, 3}} {
			req, _ := alterRequest(w, 1, "a", isr...)
			d, _ := AlterPartition(w.in, req)
			w.apply(d)
		}
		beat := w.beat(1)
		beat.WantFence = true
		w.heartbeat(beat)
		if p := w.partition("a", 0); p.Leader != 3 || !slices.Equal(p.ISR, []kafka.BrokerID{3}) {
			t.Fatal(partitionText(p))
		}
		return w
	}
	t.Run("only a new replica is in sync", func(t *testing.T) {
		w := alone(nil)
		if code := w.reassign("a"); code != errcode.InvalidReplicaAssignment {
			t.Error(code)
		}
	})
	t.Run("only a new replica is in sync, unclean elections allowed", func(t *testing.T) {
		w := alone(map[string]string{"unclean.leader.election.enable": "true"})
		if code := w.reassign("a"); code != errcode.None {
			t.Error(code)
		}
		if p := w.partition("a", 0); p.Leader != 2 || !slices.Equal(p.ISR, []kafka.BrokerID{2}) || p.Recovery != image.Recovering {
			t.Error(partitionText(p))
		}
	})
}

func TestListPartitionReassignments(t *testing.T) {
	w := newWorld(t, image.MV39IV0, nil)
	w.start(1, 2, 3)
	w.topic(1, "b", nil, []kafka.BrokerID{1, 2}, []kafka.BrokerID{1, 2})
	w.topic(2, "a", nil, []kafka.BrokerID{1, 2})
	w.topic(3, "c", nil, []kafka.BrokerID{1, 2})
	w.reassign("a", 1, 3)
	w.reassign("b", 3, 2)
	list := func(topics []kmsg.ListPartitionReassignmentsRequestTopic) *kmsg.ListPartitionReassignmentsResponse {
		req := kmsg.NewPtrListPartitionReassignmentsRequest()
		req.Topics = topics
		return ListPartitionReassignments(w.in, req)
	}
	all := list(nil)
	if len(all.Topics) != 2 || all.Topics[0].Topic != "a" || all.Topics[1].Topic != "b" || len(all.Topics[1].Partitions) != 1 {
		t.Fatalf("%+v", all)
	}
	if p := all.Topics[1].Partitions[0]; !slices.Equal(p.Replicas, []int32{3, 2, 1}) || !slices.Equal(p.AddingReplicas, []int32{3}) ||
		!slices.Equal(p.RemovingReplicas, []int32{1}) {
		t.Errorf("%+v", p)
	}
	some := list([]kmsg.ListPartitionReassignmentsRequestTopic{{Topic: "b", Partitions: []int32{1, 0, 9}},
		{Topic: "c", Partitions: []int32{0}}, {Topic: "none"}})
	if len(some.Topics) != 1 || some.Topics[0].Partitions[0].Partition != 0 || len(some.Topics[0].Partitions) != 1 {
		t.Errorf("%+v", some)
	}
	w.in.Caller.Allowed = func(int8, int8, string) bool { return false }
	if denied := list(nil); errcode.Code(denied.ErrorCode) != errcode.ClusterAuthorizationFailed || denied.Topics != nil {
		t.Errorf("%+v", denied)
	}
}

// newRemoval returns a partition of kvorum brokers, and the target of a request that would remove the replica on broker 2 and leave the one on broker 1.
func newRemoval(t *testing.T, level image.MetadataVersion, cancel bool) (s *fullOutage, target []int32) {
	s = &fullOutage{world: newWorld(t, level, DefaultFeatures(level)), records: map[kafka.BrokerID]kafka.Offset{1: 60, 2: 60}}
	s.in.Settings.UncleanRecovery = RecoveryWhereSupported
	s.bootClean(1)
	s.bootClean(2)
	if cancel {
		s.key.Topic = s.topic(1, "a", nil, []kafka.BrokerID{1})
		s.reassign("a", 1, 2)
	} else {
		s.key.Topic, target = s.topic(1, "a", map[string]string{"min.insync.replicas": "2"}, []kafka.BrokerID{1, 2}), []int32{1}
	}
	s.in.NowMs++
	s.in.ReceivedMs = s.in.NowMs
	return s, target
}

func TestRemovalWaitsForAHeartbeatOfTheRemainingISR(t *testing.T) {
	for _, cancel := range []bool{false, true} {
		s, target := newRemoval(t, image.MaxMetadataVersion, cancel)
		for _, step := range []struct {
			event string
			run   func()
		}{
			{"a heartbeat of the removed replica", func() { s.unfence(2) }},
			{"a pause of the controller", func() { s.in.Sessions.ExtendAfterPause(10*worldTimeout, s.in.NowMs) }},
			{"a controller election", func() { s.in.Sessions.Reset(s.in.Image, s.in.NowMs) }},
			{"a heartbeat and a crash", func() { s.unfence(1); s.in.Sessions.MarkDisconnected(1, s.in.Image.Broker(1).Epoch) }},
		} {
			step.run()
			if d, _ := AlterPartitionReassignments(s.in, reassignmentRequest("a", 0, target)); d.Deferred == nil || len(d.Records) > 0 {
				t.Fatalf("target %v after %s: got %+v, want a deferred decision", target, step.event, d)
			}
		}
		s.unfence(1)
		if code := s.reassign("a", target...); code != errcode.None || len(s.partition("a", 0).Replicas) != 1 {
			t.Errorf("target %v: %v, %s", target, code, partitionText(s.partition("a", 0)))
		}
	}
}

func TestRemovalDuringAnOutageLeavesTheLongestLogInTheElection(t *testing.T) {
	for _, level := range withAndWithoutELR {
		for cancel, want := range map[bool]errcode.Code{false: errcode.None, true: errcode.InvalidReplicaAssignment} {
			s, target := newRemoval(t, level, cancel)
			s.fence(2)
			s.fence(1)
			if code := s.reassign("a", target...); code != want {
				t.Errorf("target %v at %s: got %v, want %v", target, level, code, want)
			}
			s.bootUnclean(1, 50)
			s.bootUnclean(2, 60)
			s.wantLeader(2)
		}
	}
}

// A broker is unfenced before it has opened and checked its logs, so its election must not remove the other replica.
func TestRemovalDuringAnOutageOutlastsTheElection(t *testing.T) {
	for _, level := range withAndWithoutELR {
		s, target := newRemoval(t, level, false)
		s.fence(2)
		s.fence(1)
		s.reassign("a", target...)
		s.bootClean(1)
		if s.wantLeader(1); !s.partition("a", 0).Reassigning() {
			t.Errorf("after the election at %s: %s", level, partitionText(s.partition("a", 0)))
		}
		s.unfence(1)
		if s.reassign("a", target...); len(s.partition("a", 0).Replicas) != 1 {
			t.Errorf("after the repeated request at %s: %s", level, partitionText(s.partition("a", 0)))
		}
	}
}

func TestNewTargetKeepsAReplicaThatWasBeingRemoved(t *testing.T) {
	s, target := newRemoval(t, image.MaxMetadataVersion, false)
	s.fence(2)
	s.fence(1)
	s.reassign("a", target...)
	s.bootClean(1)
	s.unfence(1)
	code := s.reassign("a", 1, 2)
	if p := s.partition("a", 0); code != errcode.None || p.Reassigning() || len(p.Replicas) != 2 {
		t.Errorf("%v, %s", code, partitionText(p))
	}
}

func TestRestartOfARemovedReplicaDoesNotCompleteTheRemoval(t *testing.T) {
	s, target := newRemoval(t, image.MaxMetadataVersion, false)
	s.fence(1)
	s.reassign("a", target...)
	s.unfence(1)
	s.fence(2) // Both brokers have lost power, but broker 1 is elected from the ELR.
	s.bootUnclean(2, 60)
	s.bootUnclean(1, 50)
	s.wantLeader(2)
}

func TestDeferredRemovalChangesNoOtherPartition(t *testing.T) {
	s, target := newRemoval(t, image.MaxMetadataVersion, false)
	s.topic(2, "b", nil, []kafka.BrokerID{1})
	req := reassignmentRequest("b", 0, []int32{2})
	req.Topics = append(req.Topics, reassignmentRequest("a", 0, target).Topics...)
	if d, _ := AlterPartitionReassignments(s.in, req); d.Deferred == nil || len(d.Records) > 0 {
		t.Errorf("got %+v, want a deferred decision", d)
	}
}
