package handler

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/recovery"
	"kvorum/broker/replica"
	"kvorum/broker/share"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errors"
)

// Config is what the handlers of one broker work with.
type Config struct {
	Self      kafka.BrokerID
	ClusterID string
	// BrokerEpoch is that of this process, kafka.NoBrokerEpoch before it is registered.
	BrokerEpoch func() kafka.BrokerEpoch
	// Broker are the settings of the broker that do not change while it runs.
	Broker *config.Broker

	// Image is the newest published image. It must be safe for concurrent use.
	Image func() *image.Image
	// Layers are the node keys in effect on this broker, without the topic's own.
	Layers func() config.Layers
	// CheckEntrances says why this broker cannot go over to what next has for its listeners, so that
	// nobody is locked out; nil checks nothing.
	CheckEntrances func(now, next config.Layers) error

	Replicas Replicas
	LogDirs  LogDirs
	Groups   Groups
	Streams  StreamsGroups
	// ShareGroups are coordinated by this broker; what they have read is with the ShareStates of this
	// broker and of others, which ShareSummaries asks.
	ShareGroups    ShareGroups
	ShareStates    ShareStates
	ShareSummaries ShareSummaries
	EndOffsets     EndOffsets
	// Transactions are coordinated by this broker, or by others that it asks.
	Transactions Transactions
	// Nobody joins groups of the newer protocols before all brokers serve them.
	ConsumersEverywhere, StreamsEverywhere, SharesEverywhere Everywhere
	Controllers                                              Controllers
	AutoCreate                                               AutoCreate
	ProducerIDs                                              ProducerIDs
	// Shares are the share-partitions that this broker leads, and ShareSessions the members that read them.
	Shares        *share.Shares
	ShareSessions *share.Sessions
	// Alone says that no controller answers this broker, so that nobody tells which others
	// are gone; nil: one always does.
	Alone func() bool
	// MetadataLog is served to brokers that reach no controller; nil serves nobody.
	MetadataLog MetadataLog
	// Recover answers whoever begins a new quorum; data is the piece of a snapshot that was asked for.
	Recover func(recovery.Question) (a recovery.Answer, data []byte, err error)
	// Problems returns what this node reports to health checks.
	Problems func() []problem.Problem

	// Authorizer decides what clients may do; nil: everything.
	Authorizer Authorizer
	// TokenSecret is what delegation tokens are made from; empty: there are none.
	TokenSecret []byte

	Clock clock.Clock
	Log   *slog.Logger
}

// Everywhere knows whether all of some brokers serve what those of older releases do not
// (courier.Everywhere).
type Everywhere interface {
	Served(context.Context, map[kafka.BrokerID]kafka.BrokerEpoch) bool
}

// Replicas are the partitions of this broker (replica.Partitions).
type Replicas interface {
	Lookup(kafka.TopicPartition) (*replica.Partition, error)
	Produce(context.Context, replica.ProduceOptions, []replica.ProducePartition, []replica.ProduceResult) []replica.ProduceResult
	Fetch(context.Context, replica.FetchOptions, []replica.FetchPartition, []replica.FetchResult) []replica.FetchResult
	// Guard is what a transactional batch has to be produced with.
	Guard(kafka.TopicPartition, kafka.TopicID, producer.Beginning) (kafka.Guard, error)
	Backstop() *replica.Backstop
	AlterLogDir(tp kafka.TopicPartition, path string) error
	DeleteRecords(context.Context, time.Duration, []replica.DeleteRecordsPartition,
		[]replica.DeleteRecordsResult) []replica.DeleteRecordsResult
}

// Controllers is the way to the active controller. Both methods try until they
// have an answer of it or ctx ends.
type Controllers interface {
	// Do sends a request of the broker's own.
	Do(context.Context, kmsg.Request) (kmsg.Response, error)
	// Forward sends a client's request in an Envelope and returns the answer at
	// the request's version. The error is a wire error for the client.
	Forward(ctx context.Context, who protocol.Principal, from netip.Addr, r *protocol.Request) (kmsg.Response, error)
}

// AutoCreate makes topics that clients asked for by using them.
type AutoCreate interface {
	// Create asks the active controller for the topics, each as its name and the
	// broker's defaults want it, and returns when the image has those that could
	// be made, or when ctx ends. Topics that are being made already are not asked
	// for twice. The controllers are asked in the name of the client whose request
	// by is; nil is the broker itself.
	Create(ctx context.Context, by *listener.Request, names []string)
}

// ProducerIDs hands out ids for idempotent producers, none of them twice in the
// life of the cluster.
type ProducerIDs interface {
	Next(context.Context) (kafka.ProducerID, error)
}

// Handlers answer for one broker. They are safe for concurrent use.
type Handlers struct {
	cfg      Config
	sessions *sessions
	steady   clock.Steady // what their age is reckoned by
	topics   *topicCounters
	own      ownTopics
}

// New returns the handlers of a broker.
func New(cfg Config) *Handlers {
	return &Handlers{
		cfg: cfg, steady: clock.SteadyFrom(cfg.Clock.Now()), sessions: newSessions(cfg.Broker.FetchSessions, cfg.Broker.ReplicaLagMax),
		topics: newTopicCounters(cfg.Broker.TopicMetrics),
	}
}

// call is one request while it is answered: everything it looks at is of one
// image.
type call struct {
	*listener.Request
	image       *image.Image
	cfg         *Config
	topics      *topicCounters
	interBroker bool   // it came over the listener that brokers use among themselves
	asker       *asker // nil: it may do everything
}

// awaiting begins a wait for others, which is not the client's time: other members of its
// group, the replicas of a log. What it returns ends it.
func (c *call) awaiting() (answered func()) {
	began := c.cfg.Clock.Now()
	return func() { c.Waited(c.cfg.Clock.Now().Sub(began)) }
}

// Bind binds everything that a broker serves (KafkaApis) on a listener of this
// kind.
func (h *Handlers) Bind(kind protocol.ListenerSet) *protocol.Handlers[listener.Handler] {
	out := protocol.NewHandlers[listener.Handler](kind)
	for key, serve := range h.apis() {
		if key == kmsg.Fetch && h.cfg.MetadataLog != nil {
			serve = h.fetchOrMetadata
		}
		out.Bind(protocol.Key(key.Int16()), h.guard(kind, serve))
	}
	out.Bind(protocol.KeyGetReplicaLogInfo, h.guard(kind, reply(h.getReplicaLogInfo)))
	out.Bind(protocol.KeyRecoverQuorum, h.guard(kind, reply(h.recoverQuorum)))
	out.Bind(protocol.KeyDeletedTopics, h.guard(kind, reply(h.deletedTopics)))
	out.Bind(protocol.KeySetAsideRecords, h.guard(kind, reply(h.setAsideRecords)))
	out.Bind(protocol.KeyRestoreTopic, h.guard(kind, h.forward))
	out.Bind(protocol.KeyRestoreUser, h.guard(kind, h.forward))
	out.Bind(protocol.KeyDescribeProblems, h.guard(kind, h.describeProblems))
	out.Bind(protocol.KeyReadMetadataLog, h.guard(kind, h.readMetadataLog))
	out.Bind(protocol.KeyDescribeMigration, h.guard(kind, h.forward))
	out.Bind(protocol.KeyAlterMigration, h.guard(kind, h.forward))
	return out
}

// apis is every API that is served here, by key.
func (h *Handlers) apis() map[kmsg.Key]serve {
	served := map[kmsg.Key]serve{
		kmsg.Produce:                      h.produce,
		kmsg.Fetch:                        h.fetch,
		kmsg.ListOffsets:                  reply(h.listOffsets),
		kmsg.OffsetForLeaderEpoch:         reply(h.offsetForLeaderEpoch),
		kmsg.DeleteRecords:                reply(h.deleteRecords),
		kmsg.InitProducerID:               reply(h.initProducerID),
		kmsg.AddPartitionsToTxn:           reply(h.addPartitionsToTxn),
		kmsg.AddOffsetsToTxn:              reply(h.addOffsetsToTxn),
		kmsg.EndTxn:                       reply(h.endTxn),
		kmsg.TxnOffsetCommit:              reply(h.txnOffsetCommit),
		kmsg.DescribeTransactions:         reply(h.describeTransactions),
		kmsg.ListTransactions:             reply(h.listTransactions),
		kmsg.WriteTxnMarkers:              h.writeTxnMarkers,
		kmsg.DescribeProducers:            reply(h.describeProducers),
		kmsg.Metadata:                     reply(h.metadata),
		kmsg.DescribeTopicPartitions:      reply(h.describeTopicPartitions),
		kmsg.DescribeCluster:              reply(h.describeCluster),
		kmsg.FindCoordinator:              reply(h.findCoordinator),
		kmsg.JoinGroup:                    reply(h.joinGroup),
		kmsg.SyncGroup:                    reply(h.syncGroup),
		kmsg.Heartbeat:                    reply(h.heartbeat),
		kmsg.LeaveGroup:                   reply(h.leaveGroup),
		kmsg.OffsetCommit:                 reply(h.offsetCommit),
		kmsg.OffsetFetch:                  reply(h.offsetFetch),
		kmsg.OffsetDelete:                 reply(h.offsetDelete),
		kmsg.ListGroups:                   reply(h.listGroups),
		kmsg.DescribeGroups:               reply(h.describeGroups),
		kmsg.DeleteGroups:                 reply(h.deleteGroups),
		kmsg.ConsumerGroupHeartbeat:       reply(h.consumerGroupHeartbeat),
		kmsg.ConsumerGroupDescribe:        reply(h.consumerGroupDescribe),
		kmsg.StreamsGroupHeartbeat:        reply(h.streamsGroupHeartbeat),
		kmsg.StreamsGroupDescribe:         reply(h.streamsGroupDescribe),
		kmsg.DescribeConfigs:              reply(h.describeConfigs),
		kmsg.AlterConfigs:                 reply(h.alterConfigs),
		kmsg.IncrementalAlterConfigs:      reply(h.incrementalAlterConfigs),
		kmsg.ListConfigResources:          reply(h.listConfigResources),
		kmsg.DescribeACLs:                 reply(h.describeACLs),
		kmsg.DescribeClientQuotas:         reply(h.describeClientQuotas),
		kmsg.DescribeUserSCRAMCredentials: reply(h.describeScram),
		kmsg.DescribeLogDirs:              reply(h.describeLogDirs),
		kmsg.AlterReplicaLogDirs:          reply(h.alterReplicaLogDirs),
		kmsg.CreateDelegationToken:        h.tokenRequest,
		kmsg.RenewDelegationToken:         h.tokenRequest,
		kmsg.ExpireDelegationToken:        h.tokenRequest,
		kmsg.DescribeDelegationToken:      h.describeTokens,
	}
	maps.Copy(served, h.shareGroupAPIs())
	for _, key := range forwarded {
		served[key] = h.forward
	}
	return served
}

// serve answers one request.
type serve func(context.Context, *call) (listener.Response, error)

// reply gives a function that always has an answer the shape of the table.
func reply[Q kmsg.Request](answer func(context.Context, *call, Q) kmsg.Response) serve {
	return func(ctx context.Context, c *call) (listener.Response, error) {
		return listener.Reply(answer(ctx, c, c.Body.(Q))), nil
	}
}

// guard checks the rule of the API table, where it is one that does not need to
// look into the request, and takes the image that the request is answered from.
func (h *Handlers) guard(kind protocol.ListenerSet, next serve) listener.Handler {
	return func(ctx context.Context, r *listener.Request) (listener.Response, error) {
		c := &call{
			Request: r, image: h.cfg.Image(), cfg: &h.cfg, topics: h.topics, interBroker: kind&protocol.InterBroker != 0, asker: h.asker(r),
		}
		rule := r.API.Rule(protocol.Broker)
		if rule.Reason == "" && !c.may(rule.Operation, rule.Resource, kafka.ClusterResource) {
			return listener.Reply(protocol.Failure(r.Request, errors.ClusterAuthorizationFailed.Err())), nil
		}
		return next(ctx, c)
	}
}
