package broker

import (
	"bytes"
	"context"
	"crypto/rand"
	stderrors "errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator"
	"kvorum/broker/handler"
	"kvorum/broker/lifecycle/core"
	"kvorum/broker/persister"
	"kvorum/broker/producerid"
	"kvorum/broker/recovery"
	"kvorum/broker/replica"
	"kvorum/broker/share"
	"kvorum/broker/statelog"
	"kvorum/broker/storage"
	"kvorum/broker/transactions"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/listener"
	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

// services is what a broker does for its clients, and what that needs.
type services struct {
	disks       map[string]*diskspace.Disk // by the paths of the log directories; they never change
	ownDisks    []*diskspace.Disk          // those of them that nobody else runs
	dirs        *storage.Dirs
	replicas    *replica.Partitions
	groups      *coordinator.Groups
	producerIDs *producerid.IDs
	// transactions, groups and the state of share groups are coordinated in stateLogs, by their topics.
	transactions *transactions.Coordinator
	stateLogs    map[string]*statelog.Runtime
	// shareStates keep how far share groups are, for the leaders of partitions and for persister,
	// by which the group coordinator and admins ask them, on whatever broker they are.
	shareStates *persister.Coordinator
	persister   *persister.Client
	endOffsets  *endOffsets
	// shares are deliveries to share groups, of the partitions that this broker leads.
	shares        *share.Shares
	shareSessions *share.Sessions
	deadLetters   *share.DeadLetters
	autoCreate    *autoCreate
	handlers      *handler.Handlers
	quotas        *listener.Quotas
	// restoredTopics are those that the coordinators are told of, by age, and toldRestored when they were last. Only
	// who acts on an image uses them.
	restoredTopics []restoredTopic
	toldRestored   time.Time
	// layers are the node keys in effect.
	layers atomic.Pointer[config.Layers]
}

// logOwner is whom the log directories ask what the logs of a topic are to be like, and
// tell what fails. It ties the one knot in the making of a broker: the replicas keep their
// logs in the directories, so that these come first, and both questions are for the
// replicas. Nobody asks before Run: logs are opened when an image has them.
type logOwner struct {
	replicas *replica.Partitions
	failed   func(kafka.DirectoryID, error)
}

// openServices makes what works above the log directories. Nothing runs and nothing is
// hosted before the first image.
func (b *Broker) openServices() {
	node, own := b.cfg.Node, b.cfg.Node.Broker
	self := kafka.BrokerID(node.ID)
	b.quotas = listener.NewQuotas(quota.Window(node.Quotas))
	b.replicas = replica.New(replica.Config{
		Self: self, Dirs: b.dirs, FS: vfs.Default, Static: node.Static, Clock: clock.System, Log: b.logger.With("component", "replica"),
		LagMax: own.ReplicaLagMax, Controller: b.requests, BrokerEpoch: b.registrar.Epoch, CatchUp: b.catchUp, Incarnations: incarnations{b},
		Peers: newPeers(&b.cfg), Fetch: replica.FetchRules(own.Fetch), RackAware: own.RackAware,
		AcksAllWhileUnconfirmed: own.AcksAllWithoutQuorum, KeepDeleted: own.RestoreWindow, ThrottleWindow: quota.Window(node.ReplicationQuotas),
	})
	b.openShareStates()
	b.groups = coordinator.New(coordinator.Config{
		Group: groupConfig(own.Group, own.RestoreWindow), CommitTimeout: own.Group.CommitTimeout,
		Compression: batch.Codec(own.Offsets.Codec).Default(), Persister: b.persister, Random: rand.Reader, Clock: clock.System,
		Logger: b.logger.With("component", "groups"),
	})
	b.producerIDs = producerid.New(producerid.Config{
		Ask: b.askProducerIDs, FS: vfs.Default, Dir: node.MetadataLogDir, Logger: b.logger,
	})
	b.transactions = b.newTransactions()
	b.stateLogs = map[string]*statelog.Runtime{
		coordinator.Topic: b.groups.Runtime, transactions.Topic: b.transactions.Runtime, persister.Topic: b.shareStates.Runtime,
	}
	b.autoCreate = &autoCreate{
		client: b.forwarding, node: node, wait: b.visible.Wait, logger: b.logger, making: map[string]chan struct{}{},
		resting: map[string]time.Time{},
	}
	b.openShares()
	b.handlers = handler.New(handler.Config{
		Self: self, ClusterID: b.cfg.ClusterID, BrokerEpoch: b.registrar.Epoch, Broker: own,
		Image: b.visible.Load, Layers: func() config.Layers { return *b.layers.Load() },
		Replicas: b.replicas, LogDirs: b.dirs, Groups: b.groups, Transactions: b.transactions, Streams: b.groups,
		ShareGroups: b.groups, ShareStates: b.shareStates, ShareSummaries: b.persister, EndOffsets: b.endOffsets,
		Shares: b.shares, ShareSessions: b.shareSessions,
		ConsumersEverywhere: b.everywhere("groups of the new consumer protocol", kmsg.NewPtrConsumerGroupDescribeRequest()),
		StreamsEverywhere:   b.everywhere("Streams groups", kmsg.NewPtrStreamsGroupDescribeRequest()),
		SharesEverywhere:    b.everywhere("share groups", kmsg.NewPtrShareGroupDescribeRequest()), Controllers: b.forwarding,
		AutoCreate: b.autoCreate, ProducerIDs: b.producerIDs,
		MetadataLog: b.metadataLog(), Recover: b.recover, Alone: b.hearsNoController, Authorizer: b.cfg.Authorizer,
		TokenSecret: []byte(b.cfg.Node.Tokens.Secret), CheckEntrances: b.checkEntrances, Problems: b.Problems,
		Clock: clock.System, Log: b.logger.With("component", "handler"),
	})
}

// askProducerIDs gets a block of producer ids from the active controller.
func (b *Broker) askProducerIDs(ctx context.Context) (producerid.Block, error) {
	req := kmsg.NewPtrAllocateProducerIDsRequest()
	req.BrokerID, req.BrokerEpoch = int32(b.cfg.Node.ID), int64(b.registrar.Epoch())
	body, err := b.requests.Do(ctx, req)
	if err != nil {
		return producerid.Block{}, err
	}
	resp := body.(*kmsg.AllocateProducerIDsResponse)
	if err := errors.Code(resp.ErrorCode).Err(); err != nil {
		return producerid.Block{}, err
	}
	if resp.ProducerIDStart < 0 || resp.ProducerIDLen <= 0 {
		return producerid.Block{}, fmt.Errorf("the controllers gave a block of %d producer ids from %d on", resp.ProducerIDLen,
			resp.ProducerIDStart)
	}
	first := kafka.ProducerID(resp.ProducerIDStart)
	return producerid.Block{First: first, End: first + kafka.ProducerID(resp.ProducerIDLen)}, nil
}

// hearsNoController reports whether no controller answers: none has since this broker started, or for
// two intervals of heartbeats.
func (b *Broker) hearsNoController() bool {
	heard := b.registrar.HeardAt()
	return b.replicas.Unconfirmed() || !heard.IsZero() && time.Since(heard) > 2*b.cfg.Node.Broker.HeartbeatInterval
}

// silence is how long no controller has answered: since the last heartbeat that one
// took, or since this broker began.
func (b *Broker) silence() time.Duration {
	if heard := b.registrar.HeardAt(); !heard.IsZero() {
		return time.Since(heard)
	}
	return time.Since(b.began)
}

// metadataLog is what other brokers may read while they reach no controller: a copy
// of what is committed. A combined node has none of its own.
func (b *Broker) metadataLog() handler.MetadataLog {
	if b.fetcher == nil || !b.cfg.Node.Broker.ServeWithoutQuorum {
		return nil
	}
	return b.fetcher.Log()
}

// recover answers whoever begins a new quorum. A node of both roles has no copy but its
// controller's.
func (b *Broker) recover(q recovery.Question) (recovery.Answer, []byte, error) {
	if b.fetcher == nil {
		return recovery.Answer{}, nil, stderrors.New("this node is a controller as well: what it knows is in its log directory, once it is stopped")
	}
	return b.fetcher.Recover(q, b.silence())
}

// openDirs opens the log directories, by the keys that hold until the first image comes.
func (b *Broker) openDirs(owner *logOwner) error {
	node, own := b.cfg.Node, b.cfg.Node.Broker
	directories, err := storage.Identify(node.LogDirs, node.ID, b.cfg.ClusterID, rand.Reader)
	if err != nil {
		return err
	}
	times := storage.DefaultDirsTimes
	times.HighWatermark, times.RecoveryPoint, times.LogStart = own.Logs.HighWatermark, own.Logs.RecoveryPoint, own.Logs.LogStart
	times.Retention, times.FirstRetention = own.Logs.Retention, own.Logs.FirstRetention
	times.ProducerExpiry = own.Logs.ProducerCheck
	b.layers.Store(b.layersOf(image.Empty()))
	first := tuning(b.layers.Load().Running())
	b.dirs, err = storage.OpenDirs(storage.DirsOptions{
		FS: vfs.Default, Directories: directories, Disks: b.disks, OpenFiles: maxOpenFiles(),
		Config:          func(topic string) storage.LogConfig { return owner.replicas.TopicConfig(topic) },
		AwaitConfig:     func(ctx context.Context) { owner.replicas.AwaitPublished(ctx) },
		RecoveryThreads: first.RecoveryThreads, ProducerExpirationMs: first.ProducerExpirationMs, Times: times, Cleaner: first.Cleaner,
		KeptFreePercent: node.Broker.RestoreFreePercent,
		Clock:           clock.System, Random: rand.Reader, Logger: b.logger.With("component", "storage"),
		Failed:   func(id kafka.DirectoryID, cause error) { owner.failed(id, cause) },
		Reopened: func(l *storage.Log) { owner.replicas.Reopened(l) },
		Lost:     incarnations{b}.Lost,
		Vanished: func(p kafka.TopicPartition) { owner.replicas.Vanished(p) },
	})
	return err
}

// errNoDirectory ends a broker that has nowhere to keep records.
var errNoDirectory = stderrors.New("all log directories have failed")

// directoryFailed takes the partitions of a directory offline and tells the
// controllers, who find other leaders. Without any directory the broker stops, as
// Apache's does.
func (b *Broker) directoryFailed(id kafka.DirectoryID, _ error) {
	if !id.IsZero() { // else its id could not be read, and nobody here has it
		b.replicas.DirectoryFailed(id)
		b.memories.Without(id)
		b.registrar.Tell(core.DirectoryFailed{ID: id})
	}
	if len(b.dirs.Online()) == 0 {
		b.fail(errNoDirectory)
	}
}

// runServices starts what works beside the requests; the function that it returns
// ends it and waits.
func (b *Broker) runServices(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, run := range []func(context.Context){b.dirs.Run, b.replicas.Run, b.hosts.run} {
		running.Go(func() { run(ctx) })
	}
	for _, c := range b.certificates {
		running.Go(func() { c.Watch(ctx) })
	}
	for _, l := range b.logins {
		running.Go(func() { l.Watch(ctx) })
	}
	for _, disk := range b.ownDisks {
		running.Go(func() { _ = disk.Run(ctx) }) // it ends with ctx only
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// closeDirs closes the logs; those that are in order are marked so with the epoch
// of the broker's last registration.
func (b *Broker) closeDirs() error {
	if b.dirs == nil {
		return nil
	}
	epoch := b.begun.Previous
	if b.registrar.Epoch() != kafka.NoBrokerEpoch {
		epoch = b.registrar.Epoch()
	}
	if b.memories != nil && b.memories.LossPending() {
		epoch = kafka.NoBrokerEpoch
	}
	return b.dirs.Close(epoch)
}

// sorted are directory ids in the order of a registration.
func sorted(ids []kafka.DirectoryID) []kafka.DirectoryID {
	slices.SortFunc(ids, func(a, b kafka.DirectoryID) int { return bytes.Compare(a[:], b[:]) })
	return ids
}
