package metadata

import (
	"path/filepath"
	"slices"
	"testing"

	dirfiles "kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/record"
)

func TestRecoveryAssignsPartitionsToTheBrokersThatHaveTheirLogs(t *testing.T) {
	type ids = []kafka.BrokerID
	// The backup has a-0 on broker 5, and does not know broker 6.
	backup := oldController(t, 1, 1, func(l *oldLog) {
		register := &record.RegisterBrokerRecord{BrokerID: 5, LogDirs: []kafka.UUID{directoryID(5)}}
		l.begin().records(1, record.Message{Version: 3, Record: register}, topic("a"), record.Message{Record: onBroker()})
	})
	a, other := onBroker().TopicID, kafka.TopicID{7}
	dir := func(node kafka.NodeID, id int, topic kafka.TopicID, partitions ...string) string {
		path := bareLogDir(t, node, directoryID(id), partitions...)
		for _, name := range partitions {
			if err := dirfiles.WriteTopicID(vfs.Default, filepath.Join(path, name), topic); err != nil {
				t.Fatal(err)
			}
		}
		return path
	}
	vacated := dir(5, 5, other, "b-0")
	for _, c := range []struct {
		name     string
		dirs     []string
		replicas []ids
		missing  []string
	}{
		{"moved", []string{vacated, dir(6, 6, a, "a-0")}, []ids{{6}}, nil},
		{"a directory of the old replica was not specified", []string{dir(5, 9, other, "b-0"), dir(6, 6, a, "a-0")}, []ids{{5, 6}}, nil},
		{"moved to a broker that was not specified", []string{vacated}, []ids{{5}}, []string{"a-0"}},
		{"another topic has the name", []string{vacated, dir(6, 6, other, "a-0")}, []ids{{5}}, []string{"a-0"}},
		{"added", []string{dir(5, 5, a, "a-0"), dir(6, 6, a, "a-1")}, []ids{{5}, {6}}, nil},
		{"added, with a gap", []string{dir(5, 5, a, "a-0"), dir(6, 6, a, "a-2")}, []ids{{5}, {5}, {6}}, []string{"a-1"}},
		{"implausible partition number", []string{dir(5, 5, a, "a-0", "a-2000000000")}, []ids{{5}}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, accept := range []bool{false, true} {
				plan, err := (&Recovery{Copies: append(c.dirs, backup), AcceptLoss: accept}).Plan(t.Context(), Access{})
				if err != nil {
					t.Fatal(err)
				}
				var replicas []ids
				for _, part := range plan.image.Topic(a).Partitions() {
					replicas = append(replicas, part.Replicas)
				}
				if !slices.EqualFunc(replicas, c.replicas, slices.Equal) || !slices.Equal(plan.Missing, c.missing) {
					t.Errorf("got replicas %v and missing logs %v, want %v and %v", replicas, plan.Missing, c.replicas, c.missing)
				}
				if want := len(c.missing) > 0 && !accept; (plan.Refusal() != nil) != want {
					t.Errorf("AcceptLoss is %t, and the refusal is %v", accept, plan.Refusal())
				}
			}
		})
	}
}
