package kind

import (
	"bytes"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// next replays records and returns the topics after them.
func next(t *testing.T, topics *Topics, im *image.Image, at kafka.Offset, records ...record.Record) (*Topics, *image.Image) {
	t.Helper()
	d := image.NewDelta(im)
	for _, r := range records {
		if err := d.ReplayAt(at, r); err != nil {
			t.Fatal(err)
		}
	}
	after := d.Apply(image.Position{Offset: at})
	return topics.Next(d.Changes(after)), after
}

func broker(id kafka.BrokerID, rack string) record.Record {
	return &record.RegisterBrokerRecord{BrokerID: id, Rack: &rack}
}

func partition(topic kafka.TopicID, id kafka.PartitionID, replicas ...kafka.BrokerID) record.Record {
	r := record.NewPartitionRecord()
	r.TopicID, r.PartitionID, r.Replicas, r.ISR, r.Leader = topic, id, replicas, replicas, replicas[0]
	return r
}

func leaderChange(topic kafka.TopicID, id kafka.PartitionID, leader kafka.BrokerID) record.Record {
	r := record.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID, r.Leader = topic, id, leader
	return r
}

// The expected hash was written by Apache Kafka 4.3.1 for a group that subscribes to a topic with one partition.
func TestHashMatchesApacheKafka(t *testing.T) {
	id := kafka.TopicID{0x4e, 0x9b, 0x31, 0x64, 0x60, 0x9d, 0x49, 0xf6, 0x82, 0xec, 0x80, 0x0f, 0x49, 0xd5, 0x9c, 0x13}
	topics, _ := next(t, nil, image.Empty(), 7, broker(1, "rack-1"), &record.TopicRecord{Name: "t-log", TopicID: id}, partition(id, 0, 1))
	if got := topics.Hash([]string{"t-log"}); got != 0x705f3df6d1592f08 {
		t.Errorf("got hash %x, want 705f3df6d1592f08", got)
	}
	if got := topics.Hash([]string{"gone"}); got != 0 {
		t.Errorf("got hash %x for a missing topic, want 0", got)
	}
}

func TestTopicsChange(t *testing.T) {
	a, b := kafka.TopicID{1}, kafka.TopicID{2}
	topics, im := next(t, nil, image.Empty(), 10, broker(1, "x"), broker(2, "y"), &record.TopicRecord{Name: "a", TopicID: a}, partition(a, 0, 1, 2))
	first := topics.Hash([]string{"a"})
	for _, c := range []struct {
		what          string
		at            kafka.Offset
		change        record.Record
		changed, made bool
		hashes        bool
	}{
		{"leader changed", 11, leaderChange(a, 0, 2), false, false, false},
		{"topic created", 12, &record.TopicRecord{Name: "b", TopicID: b}, true, true, false},
		{"partition added", 13, partition(a, 1, 1), true, false, true},
		{"topic deleted", 14, &record.RemoveTopicRecord{TopicID: b}, true, false, false},
		{"broker rack changed", 15, broker(2, "z"), true, true, true},
	} {
		before := topics.Hash([]string{"a"})
		topics, im = next(t, topics, im, c.at, c.change)
		if got := topics.ChangedSince(c.at - 1); got != c.changed {
			t.Errorf("%s: unexpected ChangedSince result %v", c.what, got)
		}
		if got := topics.CreatedSince(c.at - 1); got != c.made {
			t.Errorf("%s: unexpected topic-created result %v", c.what, got)
		}
		if got := topics.Hash([]string{"a"}) != before; got != c.hashes {
			t.Errorf("%s: unexpected hash-changed result %v", c.what, got)
		}
	}
	const wantChanges = "b was created, a now has 2 partitions, b was deleted and more"
	if got := topics.DescribeChanges(10, func(string) bool { return true }); got != wantChanges {
		t.Errorf("got changes %q, want %q", got, wantChanges)
	}
	if got := topics.DescribeChanges(13, func(name string) bool { return name == "a" }); got != "broker racks changed" {
		t.Errorf("got changes %q for topic a, want only the rack change", got)
	}
	if got := topics.DescribeChanges(kafka.NoOffset, func(string) bool { return true }); got != "" {
		t.Errorf("got changes %q for an unknown offset, want none", got)
	}
	if topics.Hash([]string{"a"}) == first || topics.Offset() != 15 {
		t.Errorf("final state: first hash %x, offset %d; want a different hash and offset 15", first, topics.Offset())
	}
}

func TestKeys(t *testing.T) {
	for _, k := range []Key{{Type: 3, Group: "g"}, {Type: 5, Group: "g", Part: "m"}, {Type: 16, Group: "", Part: "a.*"}, {Type: 23, Group: "s"}} {
		b := k.Append(nil)
		got, err := ReadKey(b)
		if err != nil || got != k {
			t.Errorf("%+v decodes to %+v, %v", k, got, err)
		}
		if _, err := ReadKey(b[:len(b)-1]); err == nil {
			t.Errorf("truncated key %+v was accepted", k)
		}
		if _, err := ReadKey(append(bytes.Clone(b), 0)); err == nil {
			t.Errorf("key %+v with a trailing byte was accepted", k)
		}
	}
}
