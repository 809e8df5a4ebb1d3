package controller

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// IdentifyHistory gives a log that has no history ID the ID id. founding is true directly after the bootstrap records. Any other log waits until every
// voter announces the ID to the brokers. A cluster that is migrating from ZooKeeper waits too, because it may be rolled back and migrated again.
func IdentifyHistory(in Input, id kafka.UUID, founding bool) Decision {
	if id.IsZero() || in.Migrating() || !historyid.Of(in.Image).ID.IsZero() {
		return Decision{}
	}
	if !founding && checkVoterSupport(in, image.FeatureHistory, "store a history ID") != nil {
		return Decision{}
	}
	return Decision{Records: []record.Message{historyid.History{ID: id, Since: in.NextOffset}.Record()}, KeepsElectionRules: true}
}
