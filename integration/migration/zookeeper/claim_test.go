//go:build processes

package zookeeper

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/migration/run"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

// dialRecordedBroker stands in for the brokers of a recorded tree. The connection answers one Fetch request, and confirms every topic ID in it.
func dialRecordedBroker(ctx context.Context, to kafka.Endpoint) (net.Conn, error) {
	if to.Security != kafka.Plaintext {
		return link.Plaintext(ctx, to) // fails without connecting
	}
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		var size uint32
		if binary.Read(server, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(server, frame); err != nil || kmsg.Key(binary.BigEndian.Uint16(frame)) != kmsg.Fetch {
			return
		}
		req := kmsg.FetchRequest{Version: int16(binary.BigEndian.Uint16(frame[2:]))}
		if req.ReadFrom(frame[11+binary.BigEndian.Uint16(frame[8:]):]) != nil { // The body follows the client ID and the empty tags.
			return
		}
		resp := kmsg.NewFetchResponse()
		resp.Version = req.Version
		for _, topic := range req.Topics {
			confirmed := kmsg.FetchResponseTopic{TopicID: topic.TopicID}
			for _, p := range topic.Partitions {
				partition := kmsg.NewFetchResponseTopicPartition()
				partition.Partition, partition.ErrorCode = p.Partition, int16(errcode.UnknownLeaderEpoch)
				confirmed.Partitions = append(confirmed.Partitions, partition)
			}
			resp.Topics = append(resp.Topics, confirmed)
		}
		body := resp.AppendTo(append(slices.Clone(frame[4:8]), 0))
		_, _ = server.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)) // The runner reports a failure.
	}()
	return client, nil
}

// TestRestartBetweenClaimAndCopy restarts broker 1 after a controller has claimed ZooKeeper and failed, and broker 2 after the next controller has read
// ZooKeeper for the copy. Either broker may have lost records, so only broker 3 may remain in the ISRs.
func TestRestartBetweenClaimAndCopy(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	z := startZooKeeper(ctx, t)
	loadRecorded(t, z, "before")
	direct, before := z.open(ctx, t), znode.Decode(readTree(ctx, t, z))

	clash := newLog(t)
	clash.add(&record.RegisterControllerRecord{ControllerID: 2})
	rejected := clash.runner(t, 3001, z.connect)
	clash.elect(rejected)
	waitStatus(t, rejected, "the ID of the standby controller to be rejected", func(s run.Status) bool {
		return strings.Contains(s.Err, "not claiming ZooKeeper: controller 2 has the same ID")
	})
	unassigned := znode.PartitionsPath("orders") + "/99"
	z.create(t, unassigned, "")
	waitStatus(t, rejected, "the unassigned partition to be rejected", func(s run.Status) bool { return strings.Contains(s.Err, unassigned) })
	rejected.Close()

	l := newLog(t)
	restart := func(id kafka.BrokerID, path string) error {
		data, _, readErr := z.raw.Get(path)
		acl, _, aclErr := z.raw.GetACL(path)
		deleteErr := z.raw.Delete(path, -1)
		_, err := z.raw.Create(path, data, 0, acl)
		l.fold(&record.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: kafka.BrokerEpoch(l.next), IncarnationID: kafka.UUID{1, byte(id)},
			IsMigratingZkBroker: true, Fenced: true, EndPoints: l.im.Broker(id).Endpoints})
		return errors.Join(readErr, aclErr, deleteErr, err)
	}
	if _, err := direct.Claim(ctx, zk.Claim{ID: 3001}); err != nil {
		t.Fatal(err)
	}
	if err := restart(1, "/kafka/brokers/ids/1"); err != nil {
		t.Fatal(err)
	}
	l.reject = func([]record.Message) error { // The first batch starts the transaction.
		l.reject = nil
		return restart(2, "/kafka/brokers/ids/2")
	}
	r := l.runner(t, 3002, z.connect)
	l.elect(r)
	l.mirrored(t, r)
	compare(ctx, t, direct, l.image())
	for _, topic := range before.Topics {
		for id, was := range topic.States {
			p := l.image().TopicByName(topic.Name).Partition(id)
			last := slices.Max(was.ISR) // broker 3, or the broker that restarted last
			if p.Leader != last || !slices.Equal(p.ISR, []kafka.BrokerID{last}) || p.LeaderEpoch <= was.LeaderEpoch || p.PartitionEpoch <= was.Epoch {
				t.Errorf("%s-%d was %+v and is %+v, want only broker %d in the ISR, and higher epochs", topic.Name, id, was, p, last)
			}
		}
	}
}
