package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

func alterRequest(w *world, sender kafka.BrokerID, topic string, isr ...kafka.BrokerID) (
	*kmsg.AlterPartitionRequest, *kmsg.AlterPartitionRequestTopicPartition,
) {
	p := w.partition(topic, 0)
	requested := kmsg.NewAlterPartitionRequestTopicPartition()
	requested.LeaderEpoch, requested.PartitionEpoch = int32(p.LeaderEpoch), int32(p.PartitionEpoch)
	for _, id := range isr {
		requested.NewISR = append(requested.NewISR, int32(id))
		requested.NewEpochISR = append(requested.NewEpochISR, kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: int32(id), BrokerEpoch: -1})
	}
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version, req.BrokerID, req.BrokerEpoch = 3, int32(sender), int64(w.in.Image.Broker(sender).Epoch)
	req.Topics = []kmsg.AlterPartitionRequestTopic{{
		TopicID: w.in.Image.TopicByName(topic).ID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{requested},
	}}
	return req, &req.Topics[0].Partitions[0]
}

func TestAlterPartitionValidation(t *testing.T) {
	type request = kmsg.AlterPartitionRequest
	type partition = kmsg.AlterPartitionRequestTopicPartition
	tests := []struct {
		name   string
		change func(*world, *request, *partition)
		want   errcode.Code
	}{
		{"valid request", func(*world, *request, *partition) {}, errcode.None},
		{"unknown topic", func(_ *world, r *request, _ *partition) { r.Topics[0].TopicID[3]++ }, errcode.UnknownTopicID},
		{"unknown partition", func(_ *world, _ *request, p *partition) { p.Partition = 7 }, errcode.UnknownTopicOrPartition},
		{"newer leader epoch", func(_ *world, _ *request, p *partition) { p.LeaderEpoch++ }, errcode.NotController},
		{"newer partition epoch", func(_ *world, _ *request, p *partition) { p.PartitionEpoch++ }, errcode.NotController},
		{"newer partition epoch takes precedence over older leader epoch",
			func(_ *world, _ *request, p *partition) { p.LeaderEpoch--; p.PartitionEpoch++ }, errcode.NotController},
		{"older leader epoch", func(_ *world, _ *request, p *partition) { p.LeaderEpoch-- }, errcode.FencedLeaderEpoch},
		{"not the leader", func(w *world, r *request, _ *partition) {
			r.BrokerID, r.BrokerEpoch = 2, int64(w.in.Image.Broker(2).Epoch)
		}, errcode.InvalidRequest},
		{"older partition epoch", func(_ *world, _ *request, p *partition) { p.PartitionEpoch-- }, errcode.InvalidUpdateVersion},
		{"empty ISR", func(_ *world, _ *request, p *partition) { p.NewEpochISR = nil }, errcode.InvalidRequest},
		{"duplicate member", func(_ *world, _ *request, p *partition) { p.NewEpochISR[1] = p.NewEpochISR[0] }, errcode.InvalidRequest},
		{"member is not a replica", func(_ *world, _ *request, p *partition) { p.NewEpochISR[1].BrokerID = 4 }, errcode.InvalidRequest},
		{"ISR without the leader", func(_ *world, _ *request, p *partition) { p.NewEpochISR = p.NewEpochISR[1:] }, errcode.InvalidRequest},
		{"recovering with more than one member", func(_ *world, _ *request, p *partition) { p.LeaderRecoveryState = 1 }, errcode.InvalidRequest},
		{"recovering after recovered", func(_ *world, _ *request, p *partition) { p.LeaderRecoveryState, p.NewEpochISR = 1, p.NewEpochISR[:1] },
			errcode.InvalidRequest},
		{"unknown recovery state", func(_ *world, _ *request, p *partition) { p.LeaderRecoveryState = 2 }, errcode.InvalidRequest},
		{"a member restarted", func(_ *world, _ *request, p *partition) { p.NewEpochISR[1].BrokerEpoch = 1 }, errcode.IneligibleReplica},
		{"a member is fenced", func(w *world, _ *request, p *partition) { p.NewEpochISR[1].BrokerID = 3 }, errcode.IneligibleReplica},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, image.MV39IV0, nil)
			w.start(1, 2, 4)
			w.register(w.registration(3, 1)) // fenced
			w.topic(1, "a", nil, []kafka.BrokerID{1, 2, 3})
			// Raise the epochs above 0, so that older epochs exist.
			w.apply(Decision{Records: []record.Message{{Record: changeLeader(worldTopicID(1), 1), Version: 1}}})
			req, requested := alterRequest(w, 1, "a", 1, 2)
			test.change(w, req, requested)
			d, resp := AlterPartition(w.in, req)
			if resp.ErrorCode != 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
				t.Fatalf("%+v", resp)
			}
			result := resp.Topics[0].Partitions[0]
			if got := errcode.Code(result.ErrorCode); got != test.want || result.Partition != requested.Partition {
				t.Errorf("%+v: got %s, want %s", result, got, test.want)
			}
			if len(d.Records) > 0 {
				t.Errorf("unexpected records: %s", formatRecords(w.in.Image, d.Records))
			}
		})
	}
}

func changeLeader(topic kafka.TopicID, leader kafka.BrokerID) *record.PartitionChangeRecord {
	r := record.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID, r.Leader = topic, 0, leader
	return r
}

func TestAlterPartitionRejectsStaleBrokerEpoch(t *testing.T) {
	w := newWorld(t, image.MV39IV0, nil)
	w.start(1, 2)
	w.topic(1, "a", nil, []kafka.BrokerID{1, 2})
	req, _ := alterRequest(w, 1, "a", 1)
	req.BrokerEpoch++
	if d, resp := AlterPartition(w.in, req); errcode.Code(resp.ErrorCode) != errcode.StaleBrokerEpoch || d.Records != nil {
		t.Errorf("%+v", resp)
	}
}

func TestReplicaOnANewDiskJoinsTheISROnlyOnce(t *testing.T) {
	s := newFullOutage(t, image.MaxMetadataVersion, nil)
	s.bootClean(3)
	s.boot(1, func(req *kmsg.BrokerRegistrationRequest) { req.LogDirs = [][16]byte{dir(1, 1)} })
	expand := func() errcode.Code {
		req, _ := alterRequest(s.world, 3, "a", 3, 1)
		_, resp := AlterPartition(s.in, req)
		return errcode.Code(resp.Topics[0].Partitions[0].ErrorCode)
	}
	before := expand()
	s.assign(1, dir(1, 1), s.key.Topic, 0)
	if after := expand(); before != errcode.IneligibleReplica || after != errcode.None {
		t.Errorf("got %v before the report of the directory, and %v after it", before, after)
	}
}

func TestAlterPartitionShrinksAndExpandsISR(t *testing.T) {
	for level, wantEpoch := range map[image.MetadataVersion]kafka.LeaderEpoch{7: 1, 11: 1, 12: 0, 21: 0, 30: 0} {
		for _, version := range []int16{2, 3} {
			w := newWorld(t, level, nil)
			w.start(1, 2)
			w.topic(1, "a", nil, []kafka.BrokerID{1, 2})
			for _, isr := range [][]kafka.BrokerID{{1}, {1, 2}} {
				req, _ := alterRequest(w, 1, "a", isr...)
				req.Version = version
				d, resp := AlterPartition(w.in, req)
				w.apply(d)
				p, result := w.partition("a", 0), resp.Topics[0].Partitions[0]
				if !slices.Equal(p.ISR, isr) || !slices.Equal(result.ISR, kafka.Int32s(isr)) || result.PartitionEpoch != int32(p.PartitionEpoch) ||
					result.LeaderEpoch != int32(p.LeaderEpoch) || result.LeaderID != 1 {
					t.Errorf("%s: %+v, %s", level, result, partitionText(p))
				}
			}
			if p := w.partition("a", 0); p.LeaderEpoch != wantEpoch {
				t.Errorf("%s: unexpected leader epoch %d after an ISR shrink", level, p.LeaderEpoch)
			}
		}
	}
}

// A leader that completes a reassignment that removes its own replica gets NEW_LEADER_ELECTED.
func TestAlterPartitionReturnsNewLeaderElected(t *testing.T) {
	w := newWorld(t, image.MV39IV0, nil)
	w.start(1, 2, 3)
	w.topic(1, "a", nil, []kafka.BrokerID{1, 2})
	w.reassign("a", 3, 2)
	req, _ := alterRequest(w, 1, "a", 1, 2, 3)
	d, resp := AlterPartition(w.in, req)
	if got := errcode.Code(resp.Topics[0].Partitions[0].ErrorCode); got != errcode.NewLeaderElected {
		t.Errorf("got %s, want NEW_LEADER_ELECTED", got)
	}
	w.apply(d)
	if p := w.partition("a", 0); p.Leader != 3 || p.Reassigning() || !slices.Equal(p.Replicas, []kafka.BrokerID{3, 2}) ||
		!slices.Equal(p.ISR, []kafka.BrokerID{2, 3}) {
		t.Error(partitionText(p))
	}
}

func TestHandoverRotatesTheLeadershipWithinTheISR(t *testing.T) {
	w := newWorld(t, image.MV39IV0, nil)
	w.start(1, 2, 3, 4)
	w.topic(1, "a", nil, []kafka.BrokerID{1, 2, 3, 4})
	send := func(sent *kmsg.AlterPartitionRequest) errcode.Code {
		received := &kmsg.AlterPartitionRequest{Version: sent.Version}
		if err := received.ReadFrom(sent.AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		d, resp := AlterPartition(w.in, received)
		w.apply(d)
		return errcode.Code(resp.Topics[0].Partitions[0].ErrorCode)
	}
	handover := func(sender kafka.BrokerID) *kmsg.AlterPartitionRequest {
		req, p := alterRequest(w, sender, "a")
		protocol.RequestHandover(p)
		return req
	}
	isr := []kafka.BrokerID{1, 2, 4}
	shrink, _ := alterRequest(w, 1, "a", isr...)
	send(shrink)
	for i, leader := range isr {
		req, next := handover(leader), isr[(i+1)%len(isr)]
		got := []errcode.Code{send(handover(next)), send(req), send(req)}
		if want := []errcode.Code{errcode.InvalidRequest, errcode.NewLeaderElected, errcode.FencedLeaderEpoch}; !slices.Equal(got, want) {
			t.Errorf("a follower's, the leader's and a repeated request: got %v, want %v", got, want)
		}
		if p := w.partition("a", 0); p.Leader != next || !slices.Equal(p.ISR, isr) {
			t.Fatalf("got leader %d and ISR %v, want %d and %v", p.Leader, p.ISR, next, isr)
		}
	}
	shrink, _ = alterRequest(w, 1, "a", 1)
	send(shrink)
	if got := send(handover(1)); got != errcode.EligibleLeadersNotAvailable || w.partition("a", 0).Leader != 1 {
		t.Errorf("without a successor: got %v and leader %d", got, w.partition("a", 0).Leader)
	}
}

// The first replica may be corrupt too, and would give the leadership back. An Apache Kafka broker gets Apache Kafka's choice.
func TestLeaderThatLeavesTheISRIsFollowedByTheNextReplica(t *testing.T) {
	for kvorum, want := range map[bool]kafka.BrokerID{true: 3, false: 1} {
		w := newWorld(t, image.MaxMetadataVersion, DefaultFeatures(image.MaxMetadataVersion))
		w.start(1, 3)
		registration := w.registration(2, 1)
		if kvorum {
			asKvorum(registration)
		}
		w.register(registration)
		w.heartbeat(w.beat(2))
		topic := w.topic(1, "a", nil, []kafka.BrokerID{1, 2, 3})
		req, p := alterRequest(w, 1, "a")
		protocol.RequestHandover(p)
		d, _ := AlterPartition(w.in, req)
		w.apply(d)
		w.assign(2, kafka.DirectoryLost, topic, 0)
		if p := w.partition("a", 0); p.Leader != want || !slices.Equal(p.ISR, []kafka.BrokerID{1, 3}) {
			t.Errorf("got leader %d and ISR %v, want %d and [1 3]", p.Leader, p.ISR, want)
		}
	}
}
