package broker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/background"
	backgroundcore "kvorum/broker/background/core"
	"kvorum/broker/coordinator/group"
	sharecoord "kvorum/broker/coordinator/share"
	"kvorum/broker/coordinator/statelog"
	"kvorum/broker/coordinator/txn"
	"kvorum/broker/deletion"
	"kvorum/broker/handler"
	"kvorum/broker/internal/loop"
	"kvorum/broker/lifecycle/core"
	"kvorum/broker/mirroring"
	"kvorum/broker/mirroring/syncer"
	"kvorum/broker/producerid"
	"kvorum/broker/quorumrecovery"
	"kvorum/broker/remote/replicatier"
	"kvorum/broker/replica"
	"kvorum/broker/replica/follower"
	"kvorum/broker/scrub"
	"kvorum/broker/share"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/telemetry"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/listener"
	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// services holds the components that serve client requests, and their dependencies.
type services struct {
	disks       map[string]*diskspace.Disk // by log directory path; immutable
	ownDisks    []*diskspace.Disk          // the disks whose monitors this broker runs
	dirs        *logdirs.Dirs
	replicas    *replica.Partitions
	scrubber    *scrub.Scrubber
	mirroring   *mirroring.Service
	mirrorSync  *syncer.Syncer
	groups      *group.Groups
	producerIDs *producerid.IDs
	// transactions is the transaction coordinator. stateLogs holds the runtimes of the transaction, group and share coordinators, by state topic.
	transactions *txn.Coordinator
	stateLogs    map[string]*statelog.Runtime
	// shareStates is this broker's share coordinator, which stores the progress of share groups. persister is the client through which partition
	// leaders, the group coordinator and admin requests reach the share coordinator on any broker.
	shareStates *sharecoord.Coordinator
	persister   *sharecoord.Client
	endOffsets  *endOffsets
	leaders     *leaderQueries
	// shares delivers records to share groups from the partitions that this broker leads.
	shares        *share.Shares
	shareSessions *share.Sessions
	deadLetters   *share.DeadLetters
	autoCreate    *autoCreate
	handlers      *handler.Handlers
	scheduler     *background.Scheduler
	quotas        *listener.Quotas
	telemetry     *telemetry.Service // nil if client telemetry is disabled
	tiering
	// restoredTopics lists the restored topics that the coordinators are notified of, oldest first. restoredNotifiedAt is the time of the last
	// notification. Both are accessed only while an image is applied.
	restoredTopics     []restoredTopic
	restoredNotifiedAt time.Time
	jumps              clock.JumpMeter
	// layers holds the node configs that are in effect.
	layers atomic.Pointer[config.Layers]
}

// logOwner implements logdirs.Metadata and logdirs.Events. It breaks the one circular dependency in a broker: the replicas store their logs in the
// directories, so the directories must be created first, but their callbacks need the replicas. The callbacks are not used before Run, because logs are
// opened only when they appear in an image.
type logOwner struct {
	*replica.Partitions
	b *Broker
}

func (o *logOwner) ConfigCurrent() bool { return !o.ConfirmedAt().IsZero() }
func (o *logOwner) Confirm(ctx context.Context) (deletion.Confirmation, error) {
	return o.b.confirmMetadata(ctx)
}
func (o *logOwner) Failed(id kafka.DirectoryID, _ error) { o.b.directoryFailed(id) }

// openServices creates the components that depend on the log directories. Nothing runs and no partition is hosted before the first image.
func (b *Broker) openServices() {
	node, own := b.cfg.Node, b.cfg.Node.Broker
	self := kafka.BrokerID(node.ID)
	b.quotas = listener.NewQuotas(quota.Window(node.Quotas))
	b.mirroring = b.newMirroring()
	b.replicas = replica.New(replica.Config{
		Self: self, Dirs: b.dirs, FS: vfs.Default, Static: node.Static, Resolver: node.Resolver, Clock: clock.System, Log: b.logger.With("component", "replica"),
		LagMax: own.ReplicaLagMax, Controller: b.requests, BrokerEpoch: b.registrar.Epoch, Incarnations: incarnations{b},
		Lease: leaseDuration(own), SlowFollower: own.SlowFollower, Faults: b.faults,
		Tier:  func(p *replica.Partition) replica.Tier { return b.tiers.Attach(p) },
		Peers: newPeers(&b.cfg), Fetch: follower.FetchConfig(own.Fetch), RackAware: own.RackAware,
		AcksAllWhileUnconfirmed: own.AcksAllWithoutQuorum, ThrottleWindow: quota.Window(node.ReplicationQuotas),
		CheckWritable: b.mirroring.CheckWritable, Scheduler: b.scheduler,
	})
	b.tiers = replicatier.New(b.remoteReader, b.replicas.Client())
	b.openShareStates()
	b.leaders = newLeaderQueries(b, "groups")
	b.groupLags.leaders = newLeaderQueries(b, "metrics")
	b.groups = group.New(group.Config{
		Group: groupConfig(own.Group, b.shareRestoreWindow()), CommitTimeout: own.Group.CommitTimeout,
		Compression: batch.Codec(own.Offsets.Codec).Default(), Persister: b.persister, Random: rand.Reader, Clock: clock.System,
		Leaders: b.leaders, Logger: b.logger.With("component", "groups"),
	})
	b.producerIDs = producerid.New(producerid.Config{
		AllocateBlock: b.allocateProducerIDs, Reserve: b.dirs.Values(sidecar.ProducerIDs), Logger: b.logger,
	})
	b.transactions = b.newTransactions()
	b.stateLogs = map[string]*statelog.Runtime{
		group.Topic: b.groups.Runtime, txn.Topic: b.transactions.Runtime, sharecoord.Topic: b.shareStates.Runtime,
	}
	for _, r := range b.stateLogs {
		r.RequireConfirmation()
	}
	b.autoCreate = newAutoCreate(b.forwarding, node, b.visible, b.logger)
	b.openShares()
	b.mirrorSync = b.newMirrorSync()
	b.redirector = b.newRedirector()
	b.scrubber = b.newScrubber()
	b.strays = b.newStrayCollector()
	b.handlers = handler.New(handler.Config{
		Self: self, ClusterID: b.cfg.ClusterID, BrokerEpoch: b.registrar.Epoch, Broker: own,
		Image: b.visible.Load, Layers: func() config.Layers { return *b.layers.Load() },
		Replicas: b.replicas, LogDirs: b.dirs, Retained: retainedTopics{b.dirs.Retained, b.remote, b.backup},
		Eraser: b.strays, RecordsDeleted: b.recordsDeleted,
		Groups: b.groups, Transactions: b.transactions, Streams: b.groups,
		ShareGroups: b.groups, ShareStates: b.shareStates, ShareSummaries: b.persister, EndOffsets: b.endOffsets,
		Shares: b.shares, ShareSessions: b.shareSessions, Controllers: b.forwarding,
		AutoCreate: b.autoCreate, ProducerIDs: b.producerIDs, Telemetry: b.telemetry, Connections: b.connections,
		MetadataLog: b.metadataLog(), Recover: b.recover, NoController: b.controllersUnreachable, Authorizer: b.cfg.Authorizer,
		TokenSecret: []byte(b.cfg.Node.Tokens.Secret), CheckListenerSecurity: b.checkListenerSecurity, Problems: b.Problems,
		RemoteStatus: b.remoteStatus, DescribeMirrors: b.describeMirrors, MirrorSync: b.mirrorSync, RetentionHolds: b.describeRetentionHolds,
		Scrubber: b.scrubber, Scheduler: b.scheduler, Redirects: b.redirector, Clock: clock.System, Log: b.logger.With("component", "handler"),
	})
}

// allocateProducerIDs requests a block of producer IDs from the active controller.
func (b *Broker) allocateProducerIDs(ctx context.Context) (producerid.Block, error) {
	req := kmsg.NewPtrAllocateProducerIDsRequest()
	req.BrokerID, req.BrokerEpoch = int32(b.cfg.Node.ID), int64(b.registrar.Epoch())
	body, err := b.requests.Do(ctx, req)
	if err != nil {
		return producerid.Block{}, err
	}
	resp := body.(*kmsg.AllocateProducerIDsResponse)
	if err := errcode.Code(resp.ErrorCode).Err(); err != nil {
		return producerid.Block{}, err
	}
	if resp.ProducerIDStart < 0 || resp.ProducerIDLen <= 0 {
		return producerid.Block{}, fmt.Errorf("the controller returned an invalid block of %d producer IDs starting at %d", resp.ProducerIDLen,
			resp.ProducerIDStart)
	}
	first := kafka.ProducerID(resp.ProducerIDStart)
	return producerid.Block{First: first, End: first + kafka.ProducerID(resp.ProducerIDLen)}, nil
}

// controllersUnreachable reports whether no controller has responded since this broker started, or for two heartbeat intervals.
func (b *Broker) controllersUnreachable() bool {
	lastResponse := b.registrar.LastResponseAt()
	return b.replicas.Unconfirmed() || !lastResponse.IsZero() && time.Since(lastResponse) > 2*b.cfg.Node.Broker.HeartbeatInterval
}

// sinceControllerResponse returns the time since a controller last accepted a heartbeat, or since this broker started if none has.
func (b *Broker) sinceControllerResponse() time.Duration {
	if lastResponse := b.registrar.LastResponseAt(); !lastResponse.IsZero() {
		return time.Since(lastResponse)
	}
	return time.Since(b.startedAt)
}

// metadataLog returns the local copy of the committed metadata log, which other brokers can fetch while they cannot reach a controller. It returns
// nil on a combined node, which has no separate copy, and if serving without a quorum is disabled.
func (b *Broker) metadataLog() handler.MetadataLog {
	if b.fetcher == nil || !b.cfg.Node.Broker.ServeWithoutQuorum {
		return nil
	}
	return b.fetcher.Log()
}

// recover handles a quorum recovery request. It fails on a combined node, whose only copy of the metadata log belongs to its controller.
func (b *Broker) recover(q quorumrecovery.Request) (quorumrecovery.Response, []byte, error) {
	if b.fetcher == nil {
		return quorumrecovery.Response{}, nil, errors.New("this node is also a controller: stop it and use its metadata log directory instead")
	}
	return b.fetcher.Recover(q, b.sinceControllerResponse())
}

// openDirs opens the log directories with the static configs, which apply until the first image arrives.
func (b *Broker) openDirs(owner *logOwner) error {
	node, own := b.cfg.Node, b.cfg.Node.Broker
	directories, err := logdirs.Identify(node.LogDirs, node.ID, b.cfg.ClusterID, rand.Reader)
	if err != nil {
		return err
	}
	times := logdirs.DefaultTimes
	times.HighWatermark, times.RecoveryPoint, times.LogStart = own.Logs.HighWatermark, own.Logs.RecoveryPoint, own.Logs.LogStart
	times.Retention, times.FirstRetention = own.Logs.Retention, own.Logs.FirstRetention
	times.ProducerExpiry = own.Logs.ProducerCheck
	b.layers.Store(b.layersOf(image.Empty()))
	b.tuneScheduler(b.layers.Load())
	first := tuning(b.layers.Load().Running())
	b.dirs, err = logdirs.Open(logdirs.Options{
		FS: vfs.Default, Directories: directories, Disks: b.disks, OpenFiles: maxOpenFiles(),
		Config:   func(topic string) storage.LogConfig { return owner.TopicConfig(topic) },
		Metadata: owner, Events: owner, Lost: incarnations{b}.Lost,
		RecoveryThreads: first.RecoveryThreads, ProducerExpirationMs: first.ProducerExpirationMs, Times: times, Cleaner: first.Cleaner,
		RetainedFreePercent: node.Broker.RestoreFreePercent,
		Clock:               clock.System, Random: rand.Reader, Logger: b.logger.With("component", "storage"),
		Pace: func(ctx context.Context, bytes int) error {
			return b.scheduler.Wait(ctx, backgroundcore.Compaction, bytes)
		},
	})
	if err != nil {
		return err
	}
	return b.dirs.ImportMetadataDir(node.MetadataLogDir)
}

// errNoDirectory stops a broker that has no online log directory left.
var errNoDirectory = errors.New("all log directories have failed")

// directoryFailed takes the partitions of a failed directory offline and notifies the active controller, which elects new leaders. As in Apache
// Kafka, the broker stops if no directory is left.
func (b *Broker) directoryFailed(id kafka.DirectoryID) {
	if !id.IsZero() { // a zero ID could not be read, so no component refers to the directory
		b.replicas.DirectoryFailed(id)
		b.incarnationFiles.DropDirectory(id)
		b.registrar.Notify(core.DirectoryFailed{ID: id})
	}
	if len(b.dirs.Online()) == 0 {
		b.fail(errNoDirectory)
	}
}

// runServices starts the background tasks. The returned function stops them and waits for them to exit.
func (b *Broker) runServices(ctx context.Context) (stop func()) {
	loops := []func(context.Context){
		b.dirs.Run, b.replicas.Run, b.hosts.run, b.autoCreate.run, b.runTiering, b.telemetry.Run,
		b.scrubber.Run, b.redirector.Run, b.mirroring.Run, b.runMirrorSync, b.retryUnresolvedConfigs, b.confirmCoordinators,
		func(ctx context.Context) { b.faults.Run(ctx, faultObserver{b.replicas, b.redirector}) },
	}
	if b.cfg.KeepMark != nil {
		loops = append(loops, func(ctx context.Context) { b.cfg.KeepMark(ctx, b.dirs.Values(sidecar.MetadataMark)) })
	}
	for _, c := range b.certificates {
		loops = append(loops, c.Watch)
	}
	for _, l := range b.logins {
		loops = append(loops, l.Watch)
	}
	for _, disk := range b.ownDisks {
		loops = append(loops, func(ctx context.Context) { _ = disk.Run(ctx) }) // returns only when ctx is canceled
	}
	return loop.Start(ctx, loops...)
}

// closeDirs closes the logs. It marks healthy directories as cleanly shut down, with the epoch of the broker's last registration.
func (b *Broker) closeDirs() error {
	if b.dirs == nil {
		return nil
	}
	epoch := max(b.identity.Epoch, b.identity.Previous) // A start can end before the registrar knows the resumed epoch.
	if b.registrar.Epoch() != kafka.NoBrokerEpoch {
		epoch = b.registrar.Epoch()
	}
	if b.incarnationFiles != nil && b.incarnationFiles.LossPending() {
		epoch = kafka.NoBrokerEpoch
	}
	return b.dirs.Close(epoch)
}
