package handler

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/background"
	"kvorum/broker/ledger"
	"kvorum/broker/loadmeter"
	"kvorum/broker/quorumrecovery"
	"kvorum/broker/repair"
	"kvorum/broker/replica"
	"kvorum/broker/replica/rebuild"
	"kvorum/broker/share"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/producer"
	"kvorum/broker/telemetry"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/load"
	"kvorum/protocol/loss"
	"kvorum/protocol/mirror"
	"kvorum/protocol/remotestatus"
)

// Config holds the configuration and dependencies of one broker's handlers.
type Config struct {
	Self      kafka.BrokerID
	ClusterID string
	// BrokerEpoch returns the broker epoch of this process, or kafka.NoBrokerEpoch before registration.
	BrokerEpoch func() kafka.BrokerEpoch
	// Broker holds the broker's static configs.
	Broker *config.Broker

	// Image returns the latest published image. It must be safe for concurrent use.
	Image func() *image.Image
	// Layers returns the node configs in effect on this broker, without topic overrides.
	Layers func() config.Layers
	// CheckListenerSecurity returns an error if this broker cannot switch to the listener security configs in next. This prevents a change from locking clients
	// out. If it is nil, no check is made.
	CheckListenerSecurity func(now, next config.Layers) error

	Replicas Replicas
	// Scheduler receives the sizes and latencies of produce requests. It may be nil.
	Scheduler *background.Scheduler
	LogDirs   *logdirs.Dirs
	Retained  RetainedTopics
	// Eraser applies deletions to set-aside records and strays, and RecordsDeleted is called for each topic of a DeleteRecords request. Both may be nil.
	Eraser         Eraser
	RecordsDeleted func(topic string)
	Groups         Groups
	Streams        StreamsGroups
	// ShareGroups coordinates share groups on this broker. Their progress is stored by the share coordinators. ShareStates is this broker's share
	// coordinator, and ShareSummaries queries the share coordinators of all brokers.
	ShareGroups    ShareGroups
	ShareStates    ShareStates
	ShareSummaries ShareSummaries
	EndOffsets     EndOffsets
	// Transactions is this broker's transaction coordinator. It also contacts the coordinators on other brokers.
	Transactions Transactions
	Controllers  Controllers
	AutoCreate   AutoCreate
	ProducerIDs  ProducerIDs
	// Shares holds the share-partitions that this broker leads. ShareSessions holds the sessions of the members that consume them.
	Shares        *share.Shares
	ShareSessions *share.Sessions
	// Telemetry receives the metrics of clients. If it is nil, the telemetry APIs are not served.
	Telemetry *telemetry.Service
	// Connections yields the open connections of all listeners.
	Connections iter.Seq[*listener.Connection]
	// NoController reports whether this broker cannot reach any controller and therefore does not learn of failed brokers. If it is nil, a controller is
	// assumed to be reachable.
	NoController func() bool
	// Redirects sends clients to other brokers. If it is nil, no client is redirected.
	Redirects Redirects
	// MetadataLog is served to brokers that cannot reach a controller. If it is nil, the log is not served.
	MetadataLog MetadataLog
	// Recover handles a quorum recovery request. data is the requested chunk of a snapshot.
	Recover func(quorumrecovery.Request) (a quorumrecovery.Response, data []byte, err error)
	// Problems returns what this node reports to health checks.
	Problems func() []problem.Problem
	// RemoteStatus reports on the tiered partitions that this broker leads. If it is nil, there are none.
	RemoteStatus func() []remotestatus.Partition
	// Scrubber serves DescribeScrub, StartScrub and CompareReplica.
	Scrubber Scrubber
	// RetentionHolds lists the held topics, and measures the partitions that this broker leads.
	RetentionHolds func(context.Context, protocol.RetentionHoldsQuery) protocol.RetentionHolds
	// DescribeMirrors returns the mirrors with the status of this broker's work on them.
	DescribeMirrors func(mirror.Query) mirror.Description
	MirrorSync      MirrorSync

	// Authorizer authorizes client requests. If it is nil, all requests are allowed.
	Authorizer Authorizer
	// TokenSecret is the secret from which delegation tokens are derived. If it is empty, tokens are disabled.
	TokenSecret []byte

	Clock clock.Clock
	Log   *slog.Logger
}

// Replicas provides access to this broker's partitions. It is implemented by replica.Partitions.
type Replicas interface {
	ListRemoteOffsets(ctx context.Context, timeout time.Duration, lookups []replica.OffsetLookup)
	Lookup(kafka.TopicPartition) (*replica.Partition, error)
	Produce(context.Context, replica.ProduceOptions, []replica.ProducePartition, []replica.ProduceResult) []replica.ProduceResult
	Fetch(context.Context, replica.FetchOptions, []replica.FetchPartition, []replica.FetchResult) []replica.FetchResult
	// ParkingLimit and Park hold the fetches of idle followers.
	ParkingLimit(follower kafka.BrokerID) time.Duration
	Park(context.Context, *replica.FetchOptions, protocol.ParkingOffer) bool
	// Guard returns the verification guard that is required to append a transactional batch.
	Guard(kafka.TopicPartition, kafka.TopicID, producer.GuardRequest) (kafka.Guard, error)
	// Load describes a replica, whose files have the given size, for DescribeLoad.
	Load(tp kafka.TopicPartition, size int64) (kafka.TopicID, load.Replica, bool)
	TruncationGuard() *rebuild.TruncationGuard
	Repairs() *repair.Repairer
	Ledger() *ledger.Ledger
	RecordLoss(cause loss.Cause, topic *image.Topic, id kafka.PartitionID, from, to kafka.Offset)
	ServeRangeRead(*kmsg.FetchRequest) *kmsg.FetchResponse
	AlterLogDir(tp kafka.TopicPartition, path string) error
	DeleteRecords(context.Context, time.Duration, []replica.DeleteRecordsPartition,
		[]replica.DeleteRecordsResult) []replica.DeleteRecordsResult
}

// Controllers is a client for the active controller. Both methods retry until the active controller responds or ctx is canceled.
type Controllers interface {
	// Do sends a request on the broker's own behalf.
	Do(context.Context, kmsg.Request) (kmsg.Response, error)
	// Forward sends a client's request in an Envelope and returns the response at the request's version. The error is a protocol error for the client.
	Forward(ctx context.Context, principal protocol.Principal, from netip.Addr, r *protocol.Request) (kmsg.Response, error)
}

// AutoCreate creates topics when clients first use them.
type AutoCreate interface {
	// Create requests the topics from the active controller, each with the settings for its name and the broker's defaults. It returns when the image
	// contains the topics that were created, or when ctx is canceled. It sends no second request for a topic whose creation is in progress. The request
	// is sent on behalf of the client that sent by, or of the broker itself if by is nil. The creation continues after ctx is canceled.
	Create(ctx context.Context, by *listener.Request, names []string)
	// CreateWithSettings is like Create for topics whose settings the caller chooses. It calls failed for each topic that it
	// requested and could not create, even if the failure occurs after CreateWithSettings has returned.
	CreateWithSettings(ctx context.Context, by *listener.Request, topics []kmsg.CreateTopicsRequestTopic, failed func(topic, reason string))
}

// ProducerIDs allocates IDs for idempotent producers. No ID is allocated twice in the lifetime of the cluster.
type ProducerIDs interface {
	Next(context.Context) (kafka.ProducerID, error)
}

// Handlers serves the requests of one broker. It is safe for concurrent use.
type Handlers struct {
	cfg           Config
	sessions      *sessions
	steady        clock.Steady // monotonic clock for the age of fetch sessions and the latency window
	topics        *topicCounters
	streamsTopics streamsTopicTracker

	produceLatency loadmeter.Latency
}

// New returns the handlers of a broker.
func New(cfg Config) *Handlers {
	return &Handlers{
		cfg: cfg, steady: clock.SteadyFrom(cfg.Clock.Now()), sessions: newSessions(cfg.Broker.FetchSessions, cfg.Broker.ReplicaLagMax),
		topics: newTopicCounters(cfg.Broker.TopicMetrics),
	}
}

// call is the context of one request while it is handled. All lookups use the same image.
type call struct {
	*listener.Request
	image          *image.Image
	cfg            *Config
	topics         *topicCounters
	interBroker    bool       // the request arrived on the inter-broker listener
	leaderInDoubt  bool       // the response covers a partition that may have a new leader
	leaderWithheld bool       // the response reports a redirected partition as leaderless
	requester      *requester // nil if no authorizer is configured
}

// beginWait starts to measure remote time, such as a wait for other group members or for replicas. Remote time does not count toward the client's
// request quota. The returned function ends the measurement.
func (c *call) beginWait() (endWait func()) {
	start := c.cfg.Clock.Now()
	return func() { c.Waited(c.cfg.Clock.Now().Sub(start)) }
}

// clientID returns the client ID in the request header, or "" if it is null.
func (c *call) clientID() string {
	if c.ClientID == nil {
		return ""
	}
	return *c.ClientID
}

// failure returns a response that fails the whole request.
func (c *call) failure(err error) kmsg.Response { return protocol.Failure(c.Request.Request, err) }

// Bind returns the handler table with all broker APIs (KafkaApis) for a listener of the given kind.
func (h *Handlers) Bind(kind protocol.ListenerSet) *protocol.Handlers[listener.Handler] {
	out := protocol.NewHandlers[listener.Handler](kind)
	for key, serve := range h.apis() {
		if key == kmsg.Fetch && h.cfg.MetadataLog != nil {
			serve = h.fetchOrMetadata
		}
		out.Bind(protocol.Key(key.Int16()), h.guard(kind, serve))
	}
	out.Bind(protocol.KeyGetReplicaLogInfo, h.guard(kind, reply(h.getReplicaLogInfo)))
	out.Bind(protocol.KeyRecoverQuorum, h.guard(kind, document(h.recoverQuorum)))
	out.Bind(protocol.KeyDeletedTopics, h.guard(kind, document(h.deletedTopics)))
	out.Bind(protocol.KeySetAsideRecords, h.guard(kind, reply(h.setAsideRecords)))
	out.Bind(protocol.KeyDescribeLoad, h.guard(kind, reply(h.describeLoad)))
	out.Bind(protocol.KeyDescribeRemoteStorage, h.guard(kind, reply(h.describeRemoteStorage)))
	out.Bind(protocol.KeyDescribeClients, h.guard(kind, document(h.describeClients)))
	out.Bind(protocol.KeyDescribeProblems, h.guard(kind, h.describeProblems))
	out.Bind(protocol.KeyDescribeGuardrails, h.guard(kind, h.describeGuardrails))
	out.Bind(protocol.KeyDescribeRetentionHolds, h.guard(kind, reply(h.describeRetentionHolds)))
	out.Bind(protocol.KeyDescribeLosses, h.guard(kind, h.describeLosses))
	out.Bind(protocol.KeyAlterLosses, h.guard(kind, h.alterLosses))
	out.Bind(protocol.KeyDescribeScrub, h.guard(kind, document(h.scrub)))
	out.Bind(protocol.KeyStartScrub, h.guard(kind, document(h.scrub)))
	out.Bind(protocol.KeyCompareReplica, h.guard(kind, document(h.compareReplica)))
	out.Bind(protocol.KeySkipCorruptRecords, h.guard(kind, document(h.skipCorruptRecords)))
	out.Bind(protocol.KeyDescribeMirrors, h.guard(kind, document(h.describeMirrors)))
	out.Bind(protocol.KeySyncMirror, h.guard(kind, reply(h.syncMirror)))
	for _, key := range []protocol.Key{
		protocol.KeyRestoreTopic, protocol.KeyRestoreUser, protocol.KeyAlterGuardrails, protocol.KeyAlterRetentionHolds, protocol.KeyReadMetadataLog,
		protocol.KeyDescribeMigration, protocol.KeyAlterMigration, protocol.KeyDescribeBalancer, protocol.KeyAlterBalancer, protocol.KeyAlterMirror,
	} {
		out.Bind(key, h.guard(kind, h.forward))
	}
	return out
}

// apis returns the handlers of all supported Kafka APIs, by key.
func (h *Handlers) apis() map[kmsg.Key]serve {
	served := map[kmsg.Key]serve{
		kmsg.Produce:                               h.produce,
		kmsg.Fetch:                                 h.fetch,
		kmsg.ListOffsets:                           reply(h.listOffsets),
		kmsg.OffsetForLeaderEpoch:                  reply(h.offsetForLeaderEpoch),
		kmsg.DeleteRecords:                         reply(h.deleteRecords),
		kmsg.InitProducerID:                        reply(h.initProducerID),
		kmsg.AddPartitionsToTxn:                    reply(h.addPartitionsToTxn),
		kmsg.AddOffsetsToTxn:                       reply(h.addOffsetsToTxn),
		kmsg.EndTxn:                                reply(h.endTxn),
		kmsg.TxnOffsetCommit:                       reply(h.txnOffsetCommit),
		kmsg.DescribeTransactions:                  reply(h.describeTransactions),
		kmsg.ListTransactions:                      reply(h.listTransactions),
		kmsg.WriteTxnMarkers:                       h.writeTxnMarkers,
		kmsg.DescribeProducers:                     reply(h.describeProducers),
		kmsg.Metadata:                              reply(h.metadata),
		kmsg.DescribeTopicPartitions:               reply(h.describeTopicPartitions),
		kmsg.DescribeCluster:                       reply(h.describeCluster),
		kmsg.FindCoordinator:                       reply(h.findCoordinator),
		kmsg.JoinGroup:                             reply(h.joinGroup),
		kmsg.SyncGroup:                             reply(h.syncGroup),
		kmsg.Heartbeat:                             reply(h.heartbeat),
		kmsg.LeaveGroup:                            reply(h.leaveGroup),
		kmsg.OffsetCommit:                          reply(h.offsetCommit),
		kmsg.OffsetFetch:                           reply(h.offsetFetch),
		kmsg.OffsetDelete:                          reply(h.offsetDelete),
		kmsg.ListGroups:                            reply(h.listGroups),
		kmsg.DescribeGroups:                        reply(h.describeGroups),
		kmsg.DeleteGroups:                          reply(h.deleteGroups),
		kmsg.ConsumerGroupHeartbeat:                reply(h.consumerGroupHeartbeat),
		kmsg.ConsumerGroupDescribe:                 reply(h.consumerGroupDescribe),
		kmsg.StreamsGroupHeartbeat:                 reply(h.streamsGroupHeartbeat),
		kmsg.StreamsGroupDescribe:                  reply(h.streamsGroupDescribe),
		kmsg.StreamsGroupTopologyDescriptionUpdate: reply(h.streamsGroupTopologyDescriptionUpdate),
		kmsg.DescribeConfigs:                       reply(h.describeConfigs),
		kmsg.AlterConfigs:                          reply(h.alterConfigs),
		kmsg.IncrementalAlterConfigs:               reply(h.incrementalAlterConfigs),
		kmsg.ListConfigResources:                   reply(h.listConfigResources),
		kmsg.DescribeACLs:                          reply(h.describeACLs),
		kmsg.DescribeClientQuotas:                  reply(h.describeClientQuotas),
		kmsg.DescribeUserSCRAMCredentials:          reply(h.describeScram),
		kmsg.DescribeLogDirs:                       reply(h.describeLogDirs),
		kmsg.AlterReplicaLogDirs:                   reply(h.alterReplicaLogDirs),
		kmsg.CreateDelegationToken:                 h.tokenRequest,
		kmsg.RenewDelegationToken:                  h.tokenRequest,
		kmsg.ExpireDelegationToken:                 h.tokenRequest,
		kmsg.DescribeDelegationToken:               h.describeTokens,
	}
	maps.Copy(served, h.shareGroupAPIs())
	if h.cfg.Telemetry != nil {
		served[kmsg.GetTelemetrySubscriptions], served[kmsg.PushTelemetry] = reply(h.getTelemetrySubscriptions), reply(h.pushTelemetry)
	}
	for _, key := range forwarded {
		served[key] = h.forward
	}
	return served
}

// serve handles one request.
type serve func(context.Context, *call) (listener.Response, error)

// reply adapts a handler that always returns a response to the serve signature.
func reply[Q kmsg.Request](handle func(context.Context, *call, Q) kmsg.Response) serve {
	return func(ctx context.Context, c *call) (listener.Response, error) {
		return listener.Reply(handle(ctx, c, c.Body.(Q))), nil
	}
}

// guard wraps next. It captures the image for the request, and checks the authorization rule from the API table.
func (h *Handlers) guard(kind protocol.ListenerSet, next serve) listener.Handler {
	return func(ctx context.Context, r *listener.Request) (listener.Response, error) {
		c := &call{
			Request: r, image: h.cfg.Image(), cfg: &h.cfg, topics: h.topics, interBroker: kind&protocol.InterBroker != 0, requester: h.requester(r),
		}
		if !c.satisfies(r.API.Rule(protocol.Broker)) {
			return listener.Reply(c.failure(errcode.ClusterAuthorizationFailed.Err())), nil
		}
		return c.serveOrRedirect(ctx, next)
	}
}

// positions groups the results of a response by key, in the order of first appearance. It holds the index of each key's entry in a list.
type positions[K comparable] map[K]int

// entry returns the entry of key in list. If there is none yet, it appends empty.
func (at positions[K]) entry[T any](list *[]T, key K, empty T) *T {
	i, ok := at[key]
	if !ok {
		i = len(*list)
		at[key], *list = i, append(*list, empty)
	}
	return &(*list)[i]
}
