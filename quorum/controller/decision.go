// Package controller implements the logic of the active controller. Each operation, called a decision, is a pure function from (metadata image,
// environment, request) to (records, response). There is one file per resource type.
//
// The quorum's event loop calls a decision on the pending image, folds the records into that image, appends them to the metadata log, and sends the
// response once they are committed. This package does not read a clock, use global randomness, take locks or perform I/O. Everything arrives in
// Input, so that a decision can be replayed from a dump, tested with millions of cases, and run unchanged in a simulation.
//
//kvorum:pure
package controller

import (
	"math/rand/v2"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/minisr"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// Input is everything that a decision may read in addition to its request.
type Input struct {
	// Image is the pending image, which includes both committed and in-flight records.
	Image *image.Image
	// NowMs is the time of the decision on the loop's clock, which never jumps. Sessions and deadlines use it.
	NowMs int64
	// WallAheadMs is how far the wall clock is ahead of NowMs.
	WallAheadMs int64
	// PeerWallMs is a time that another node's wall clock has reached without jumping forward, or 0.
	PeerWallMs int64
	// ReceivedMs is when the request arrived. It precedes NowMs if the request was deferred.
	ReceivedMs int64
	// Rand is the decision's source of randomness, used for replica placement and IDs. The event loop seeds it, so that a decision is reproducible.
	Rand *rand.Rand
	// NextOffset is the offset that the first record of the decision will get.
	NextOffset kafka.Offset
	// KRaftVersion is the quorum's kraft.version, which is not in the image.
	KRaftVersion int16
	// Sessions is the soft state of the brokers. A decision only reads it.
	Sessions *Sessions
	// Faults holds the confirmed faults of brokers that are not fenced.
	Faults Faults
	// Clones maps each broker whose ID and directories a second running process claims to the host of that process.
	Clones map[kafka.BrokerID]string
	// Logs holds the log ends that replicas have just reported. It is nil if no reports were requested.
	Logs LogEnds
	// StaticMinISRs holds the min.insync.replicas in the brokers' config files, for a request for which NeedsStaticMinISRs is true.
	StaticMinISRs map[kafka.BrokerID]minisr.Report
	// Settings is the controller's static configuration.
	Settings *Settings
	// Memo caches results across decisions. If it is nil, nothing is cached.
	Memo *Memo
	// Caller is the sender of the request. Decisions for client requests authorize it.
	Caller Caller
	// Mutate charges the creation or deletion of partitions to the caller's controller mutation quota (KIP-599). It returns THROTTLING_QUOTA_EXCEEDED if
	// the quota is exhausted. If Mutate is nil, there is no quota.
	Mutate func(partitions int) *errcode.Error
	// IsFetching reports whether a node is still fetching the metadata log. If it is nil, all nodes are assumed to be.
	IsFetching func(kafka.NodeID) bool
}

// WallMs returns the time of the decision on the wall clock. Every time that is stored or shown uses it.
func (in Input) WallMs() int64 { return in.NowMs + in.WallAheadMs }

// mutate charges partitions to the caller's controller mutation quota.
func (in *Input) mutate(partitions int) *errcode.Error {
	if in.Mutate == nil {
		return nil
	}
	return in.Mutate(partitions)
}

// Caller is the authenticated origin of a request. For an Envelope, it is the origin of the forwarded request.
type Caller struct {
	// Principal is "Type:name", such as "User:alice".
	Principal string
	// ClientID is the request's client ID, or empty if it has none.
	ClientID string
	// Software is the name of the client library, from the connection's ApiVersions request. It is empty if there was none.
	Software string
	// Host is the client's address, without the port.
	Host string
	// Forwarder is the address of the broker that forwarded the request, or empty if the request was not forwarded.
	Forwarder string
	// Allowed reports whether the caller is authorized to perform operation on the resource. If it is nil, no authorizer is configured and everything is
	// allowed. The codes are Kafka's (AclOperation, ResourceType).
	Allowed func(operation, resourceType int8, resourceName string) bool
	// Forwarded is true if a broker forwarded the request in an Envelope.
	Forwarded bool
	// MayUseTokens is true if the caller's authentication method permits delegation token requests (ControllerApis.allowTokenRequests). The caller must
	// not have authenticated with a token. If the request was not forwarded, the caller also must not be connected over PLAINTEXT, or as ANONYMOUS over
	// SSL.
	MayUseTokens bool
}

// Decision is the result of a controller operation, which the event loop carries out.
type Decision struct {
	// Records must be appended in this order. If there are none, only the response is sent, once the state that it was based on is committed.
	Records []record.Message
	// Atomic requires all records to become visible together: in one batch, or in a metadata transaction if they do not fit in one. Otherwise they may
	// be split across batches at any record, keeping their order.
	Atomic bool
	// Recover lists the partitions that can now get a leader only through unclean recovery. The event loop requests log reports from their replicas and
	// calls RecoverLeaders. The list may contain duplicates.
	Recover []PartitionKey
	// KeepsElectionRules is true if the records are known not to make any replica electable. It spares the event loop the search of all partitions that
	// follows a decision for which EnablesElections is true.
	KeepsElectionRules bool
	// Deferred is set if the request cannot be decided until a broker sends a heartbeat or is fenced. The event loop then discards the response and
	// repeats the decision shortly. It returns this error if the request expires first.
	Deferred *errcode.Error
	// Violations counts the guardrail violations in the request, for logs and metrics. It is empty for a request that only validates.
	Violations []guardrail.Tally
}

// Settings holds the static controller configs that decisions depend on. The field comments give the config names.
type Settings struct {
	ClusterID                string
	NodeID                   kafka.NodeID
	Combined                 bool                 // the node is also a broker, with the same ID
	SessionTimeoutMs         int64                // broker.session.timeout.ms
	FenceOnDeath             bool                 // kvorum.broker.fence.on.death
	HangTimeoutMs            int64                // kvorum.broker.hang.timeout.ms; if 0, a hung broker is fenced only when its session expires
	UncleanRecovery          RecoveryMode         // unclean.recovery.manager.enabled
	UncleanRecoveryTimeoutMs int64                // unclean.recovery.timeout.ms
	NumPartitions            int32                // num.partitions
	DefaultReplicationFactor int16                // default.replication.factor, or 0 if it is not set
	DeleteTopicEnable        bool                 // delete.topic.enable
	ZooKeeperMigration       bool                 // zookeeper.metadata.migration.enable
	InterBrokerListener      string               // inter.broker.listener.name, which brokers in ZooKeeper mode must have
	AuthorizerConfigured     bool                 // authorizer.class.name is set
	DelegationTokenSecret    []byte               // delegation.token.secret.key; nil disables tokens
	DelegationTokenMaxMs     int64                // delegation.token.max.lifetime.ms
	DelegationTokenExpiryMs  int64                // delegation.token.expiry.time.ms
	Static                   map[string]string    // the node's static properties, the last fallback for a topic's effective config
	Resolver                 *config.Resolver     // recognizes placeholders in dynamic configs; nil has no providers
	ControllerFeatures       []image.FeatureRange // the features that this binary supports, including metadata.version
	VoterIDs                 []kafka.NodeID       // the voters of the quorum
}
