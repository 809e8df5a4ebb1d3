package controller

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

func TestMirrorSuspicionEndsOnlyOnRequest(t *testing.T) {
	m := newMirrored(t)
	m.follow(sourceTopic("users", 1))
	suspect := func(end kafka.Offset) {
		p := m.sealed("users", 0)[0]
		m.report(mirror.Report{Mirror: "m", Suspects: []mirror.SuspectPartition{
			{TopicID: p.TopicID, LeaderEpoch: p.LeaderEpoch, Suspicion: mirror.Suspicion{EndOffset: end}},
		}})
	}
	at := func(offset kafka.Offset) []mirror.PartitionOffset {
		return []mirror.PartitionOffset{{Topic: "users", Offset: offset}}
	}
	suspect(5)
	suspect(9)
	m.invalid(m.change(mirror.Change{Action: mirror.Resume, AcceptKeys: at(5)}), "further tombstones")
	m.accepts(m.change(mirror.Change{Action: mirror.Resume, Truncate: at(7)}))
	m.invalid(m.do(mirror.Promote), "may have other keys")
	m.accepts(m.change(mirror.Change{Action: mirror.Resume, AcceptKeys: at(7)}))
	m.accepts(m.change(mirror.Change{Action: mirror.Promote, ValidateOnly: true}))

	suspect(12)
	recopy := mirror.Change{Action: mirror.Resume, Truncate: []mirror.PartitionOffset{{Topic: "users", Offset: 12, Recopy: true}}}
	m.accepts(m.change(recopy))
	if got := m.partitionEntry("users", 0); got.Suspect != nil || got.Truncate.Offset != 0 || got.RecopyEnd() != 12 {
		t.Errorf("got %+v after a recopy", got)
	}

	tiering := statetable.ConfigRecord(image.Resource{Type: image.ResourceTopic, Name: "users"}, kafka.TieringConfig, "true")
	m.done(Decision{Records: []record.Message{tiering}}, 0, nil)
	m.invalid(m.change(recopy), "tiered storage")
	suspect(3)
	m.accepts(m.do(mirror.Failover))
}
