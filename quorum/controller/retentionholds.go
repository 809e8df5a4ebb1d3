package controller

import (
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/retentionhold"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// AlterRetentionHolds, a kvorum extension, suspends the retention and compaction of all user topics, or resumes them for some topics. Repeating a request is
// harmless.
func AlterRetentionHolds(in Input, req *protocol.DocumentRequest) (Decision, *protocol.DocumentResponse) {
	res := req.ResponseKind().(*protocol.DocumentResponse)
	d, err := alterRetentionHolds(in, req)
	res.ErrorCode, res.ErrorMessage = report(err)
	return d, res
}

func alterRetentionHolds(in Input, req *protocol.DocumentRequest) (Decision, *errcode.Error) {
	if err := in.Caller.authorizeCluster(opAlter); err != nil {
		return Decision{}, err
	}
	var change protocol.RetentionHoldsChange
	if req.Decode(&change) != nil ||
		len(change.Release) > protocol.MaxRetentionHoldTopics || change.HoldAll == (len(change.Release) > 0) || change.Subject() != req.Subject {
		return Decision{}, errcode.New(errcode.InvalidRequest,
			"An AlterRetentionHolds request must either hold all topics or release at most %d, as its subject states.", protocol.MaxRetentionHoldTopics)
	}
	var records []record.Message
	if change.HoldAll {
		if in.Image.ZkMigrationState() == image.ZkMigration {
			return Decision{}, errcode.New(errcode.InvalidRequest,
				"Cannot suspend retention during a ZooKeeper migration, because ZooKeeper cannot store the hold. Finalize the migration first.")
		}
		records = retentionhold.PlaceAll(in.Image, retentionhold.ConfigRestore)
	}
	for _, named := range change.Release {
		// The ID is the topic that the operator reviewed, and the name is the topic that the audit log shows.
		if t := in.Image.Topic(named.ID); t == nil || t.Name != named.Name {
			return Decision{}, errcode.New(errcode.UnknownTopicID, "Topic %.249q with ID %s does not exist. List the held topics again.", named.Name, named.ID)
		}
		records = append(records, retentionhold.Release(in.Image, named.ID)...)
	}
	if change.ValidateOnly {
		return Decision{}, nil
	}
	return Decision{Records: records, Atomic: true}, nil
}
