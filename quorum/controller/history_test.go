package controller

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

func TestExistingLogGetsOneHistoryIDOnceEveryVoterSupportsIt(t *testing.T) {
	c := newCluster(t, image.MV39IV0)
	c.in.Settings.NodeID, c.in.Settings.VoterIDs = 1, []kafka.NodeID{1, 2}
	identify := func(id byte) historyid.History {
		c.fold(IdentifyHistory(c.in, kafka.UUID{id}, false).Records...)
		return historyid.Of(c.in.Image)
	}
	c.fold(message(&record.RegisterControllerRecord{ControllerID: 2, Features: []image.FeatureRange{{Name: image.FeatureProducerReset}}}))
	if h := identify(1); !h.ID.IsZero() {
		t.Errorf("got %+v while a voter runs an earlier release", h)
	}
	c.fold(message(&record.RegisterControllerRecord{ControllerID: 2, Features: []image.FeatureRange{{Name: image.FeatureHistory}}}))
	c.in.NextOffset = 77
	identify(2)
	if h := identify(3); h.ID != (kafka.UUID{2}) || h.Since != 77 {
		t.Errorf("got %+v, want the first ID, since offset 77", h)
	}
}

func TestNewQuorumGetsAHistoryIDUnlessItMigratesFromZooKeeper(t *testing.T) {
	for migrates, want := range map[bool]int{false: 1, true: 0} {
		c := newCluster(t, image.MV39IV0)
		c.in.Settings.VoterIDs, c.in.Settings.ZooKeeperMigration = []kafka.NodeID{1, 2, 3}, migrates
		if d := IdentifyHistory(c.in, kafka.UUID{1}, true); len(d.Records) != want {
			t.Errorf("migration %t: got %d records, want %d", migrates, len(d.Records), want)
		}
	}
}
