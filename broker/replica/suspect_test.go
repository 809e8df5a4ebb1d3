package replica

import (
	"errors"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

func TestSuspectLogs(t *testing.T) {
	w, next := stopped(t, "a", "b")
	w.ps.incarnations = new(renewals)
	move := isr("a", 0, self).(*record.PartitionChangeRecord)
	move.Replicas, move.AddingReplicas, move.RemovingReplicas = []kafka.BrokerID{other, self}, []kafka.BrokerID{other}, []kafka.BrokerID{self}
	move.Directories = []kafka.DirectoryID{directoryOf(other), directory}
	for _, step := range []struct {
		event string
		run   func()
		want  string
	}{
		{"the start", func() {}, "abcd"},
		{"the first image", func() { w.ps.Publish(image.Diff(image.Empty(), next), next) }, "ab"},
		{"opening one log", func() { w.led("a") }, "b"},
		{"opening both logs", func() { w.led("b") }, ""},
		{"losing a partition's only replica", func() { w.ps.Vanished(tp("a", 0)) }, ""},
		{"starting to move that replica", func() { w.publish(move) }, ""},
		{"creating replicated topics", func() {
			w.publish(topic("c"), partition("c", 0, other, self), topic("d"), partition("d", 0, other, self))
		}, ""},
		{"losing an in-sync replica", func() { w.ps.Vanished(tp("c", 0)) }, "c"},
		{"recording the loss", w.recordLosses, "c"},
		{"a failure of an open log", func() { w.led("d").Log().Fail(errors.New("write error")) }, "cd"},
		{"leaving an ISR", func() { w.publish(isr("c", 0, other)) }, "d"},
	} {
		step.run()
		got := ""
		for _, name := range []string{"a", "b", "c", "d"} {
			if w.ps.SuspectLogs().Contains(topicID(name), 0) {
				got += name
			}
		}
		if got != step.want {
			t.Errorf("after %s: got the topics %q, want %q", step.event, got, step.want)
		}
	}
}

func TestCorruptLogIsSuspectUntilItIsRepaired(t *testing.T) {
	w := newPair(t)
	p := w.replica(t)
	w.corruptBatch(t, 15, 8, 0xff, 0xff, 0xff, 0xff)
	if _, err := p.ReadLog(15, 100); !w.follower.ps.SuspectLogs().Contains(p.topicID, 0) {
		t.Errorf("the log is not suspect after a read that returned %v", err)
	}
	if w.follower.ps.repairer.RepairAll(t.Context()); w.follower.ps.SuspectLogs().Contains(p.topicID, 0) {
		t.Error("the repaired log is still suspect")
	}
}
