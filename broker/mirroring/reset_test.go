package mirroring_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/admin/undelete"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

func TestProducerResetOutlivesTheMirrorTheTopicAndItsReplicas(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 1), startSite(t, 2, 0)
	source.produce(source.client(), "a") // Each cluster's first producer has the same ID.
	producer := s.client()
	_, _, err := producer.ProducerID(s.ctx)
	s.must(err)
	s.alter(mirror.Change{Action: mirror.Create, Settings: &mirror.Settings{Source: []string{source.Bootstrap}, Topics: topic, ReplicationFactor: 1}})
	leader := s.await(0, mirror.StateMirroring, 1).Leader
	s.alter(mirror.Change{Action: mirror.Promote})
	s.await(0, mirrors.StatePromoted, kafka.NoOffset)
	s.alter(mirror.Change{Action: mirror.Delete})

	client := kadm.NewClient(s.client())
	_, err = client.DeleteTopic(s.ctx, topic)
	s.must(err)
	s.eventually("the restore", func() bool {
		_, err := undelete.RestoreTopic(s.ctx, admin.Access{Brokers: []string{s.Bootstrap}, Timeout: 30 * time.Second}, topic, undelete.Restoration{})
		return err == nil
	})

	other := 3 - int32(leader)
	_, err = client.AlterPartitionAssignments(s.ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: {other}}})
	s.must(err)
	s.eventually("a new replica to lead", func() bool {
		topics, err := client.ListTopics(s.ctx, topic)
		return err == nil && topics[topic].Partitions[0].Leader == other
	})
	s.produce(producer, "b", "c")
	s.expect("0=a", "1=b", "2=c")
}

func (s *site) eventually(what string, done func() bool) {
	s.t.Helper()
	for !done() {
		if time.Sleep(10 * time.Millisecond); s.ctx.Err() != nil {
			s.t.Fatalf("timed out waiting for %s", what)
		}
	}
}
