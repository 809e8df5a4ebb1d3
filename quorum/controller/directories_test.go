package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

func (w *world) assignRequest(id kafka.BrokerID, to kafka.DirectoryID, topic kafka.TopicID, partitions ...int32) *kmsg.AssignReplicasToDirsRequest {
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID, req.BrokerEpoch = int32(id), int64(w.in.Image.Broker(id).Epoch)
	requested := kmsg.AssignReplicasToDirsRequestDirectoryTopic{TopicID: topic}
	for _, p := range partitions {
		requested.Partitions = append(requested.Partitions, kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{Partition: p})
	}
	req.Directories = []kmsg.AssignReplicasToDirsRequestDirectory{{ID: to, Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{requested}}}
	return req
}

func (w *world) assign(id kafka.BrokerID, to kafka.DirectoryID, topic kafka.TopicID, partitions ...int32) []errcode.Code {
	w.t.Helper()
	d, resp := AssignReplicasToDirs(w.in, w.assignRequest(id, to, topic, partitions...))
	if resp.ErrorCode != 0 || len(resp.Directories) != 1 || len(resp.Directories[0].Topics) != 1 {
		w.t.Fatalf("%+v", resp)
	}
	w.apply(d)
	var codes []errcode.Code
	for _, p := range resp.Directories[0].Topics[0].Partitions {
		codes = append(codes, errcode.Code(p.ErrorCode))
	}
	return codes
}

func TestAssignReplicasToDirs(t *testing.T) {
	w := newWorld(t, image.MV43IV0, DefaultFeatures(image.MV43IV0))
	w.start(1, 2)
	topic := w.topic(1, "a", nil, []kafka.BrokerID{1, 2}, []kafka.BrokerID{2})
	if codes := w.assign(1, dir(1, 1), topic, 0, 1, 7); !slices.Equal(codes,
		[]errcode.Code{errcode.None, errcode.NotLeaderOrFollower, errcode.UnknownTopicOrPartition}) {
		t.Error(codes)
	}
	if codes := w.assign(1, dir(1, 1), worldTopicID(9), 0); !slices.Equal(codes, []errcode.Code{errcode.UnknownTopicID}) {
		t.Error(codes)
	}
	p := w.partition("a", 0)
	if !slices.Equal(p.Directories, []kafka.DirectoryID{dir(1, 1), kafka.DirectoryUnassigned}) || p.Leader != 1 || p.PartitionEpoch != 1 {
		t.Errorf("%s, %v", partitionText(p), p.Directories)
	}
	before := len(w.log)
	if w.assign(1, dir(1, 1), topic, 0); len(w.log) != before {
		t.Error("an unchanged directory assignment wrote a record")
	}
	// A replica in a directory that is not online is treated as offline.
	w.assign(1, kafka.DirectoryLost, topic, 0)
	if p := w.partition("a", 0); p.Leader != 2 || !slices.Equal(p.ISR, []kafka.BrokerID{2}) || p.Directories[0] != kafka.DirectoryLost {
		t.Errorf("%s, %v", partitionText(p), p.Directories)
	}
}

func TestAssignReplicasToDirsErrors(t *testing.T) {
	w := newWorld(t, image.MV37IV2, nil)
	w.start(1)
	topic := w.topic(1, "a", nil, []kafka.BrokerID{1})
	req := w.assignRequest(1, dir(1, 0), topic, 0)
	req.BrokerEpoch++
	if d, resp := AssignReplicasToDirs(w.in, req); errcode.Code(resp.ErrorCode) != errcode.StaleBrokerEpoch || d.Records != nil {
		t.Errorf("%+v", resp)
	}
	old := newWorld(t, 16, nil)
	old.start(1)
	if d, resp := AssignReplicasToDirs(old.in, old.assignRequest(1, dir(1, 0), topic, 0)); errcode.Code(resp.ErrorCode) != errcode.UnsupportedVersion ||
		d.Records != nil {
		t.Errorf("%+v", resp)
	}
}

// A log directory belongs to one broker. Another broker that lists it cannot register. A replica that another broker assigns to it is treated as
// offline, because that broker cannot access it.
func TestDirectoryOfAnotherBroker(t *testing.T) {
	w := newWorld(t, image.MV43IV0, DefaultFeatures(image.MV43IV0))
	w.start(1, 2)
	topic := w.topic(1, "a", nil, []kafka.BrokerID{1, 2})
	w.assign(1, dir(2, 0), topic, 0)
	if p := w.partition("a", 0); p.Leader != 2 || !slices.Equal(p.ISR, []kafka.BrokerID{2}) {
		t.Errorf("broker 1 assigned its replica to a directory of broker 2 and was not removed from the ISR: %s", partitionText(p))
	}
	req := w.registration(3, 1)
	req.LogDirs = [][16]byte{dir(2, 0)}
	if d, resp := RegisterBroker(w.in, req); errcode.Code(resp.ErrorCode) != errcode.InvalidRegistration || d.Records != nil {
		t.Errorf("registration of broker 3 with a directory of broker 2 was not rejected: %+v", resp)
	}
}
