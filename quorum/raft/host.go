package raft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"
	dbconfig "github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/dragonboat/v4/statemachine"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/transport"
	"kvorum/quorum/raft/internal/unstable"
	"kvorum/quorum/raft/rules"
)

const (
	// maxInMemLog limits the total size, in bytes, of unapplied entries that dragonboat keeps in memory. It must be well above the largest command,
	// because a single command near the limit causes leader changes.
	maxInMemLog = 64 << 20
	// maxQueueBytes limits each of dragonboat's send and receive queues.
	maxQueueBytes = 128 << 20
	// workers is the number of goroutines in each of dragonboat's pools. There is only one shard, so only one of them does work. The number is recorded
	// in the directory and cannot change.
	workers = 2
	// witnessWait is how long an empty controller listens before it forms a quorum. If the initial controllers have lost their disks after the quorum
	// has grown, the other controllers dial them several times in this period.
	witnessWait = time.Second
)

// Host is one controller's replica of the metadata log. Create it with New, call Start once, and then Close. It implements Log between Start and
// Close.
type Host struct {
	cfg       Config
	self      Replica
	id        ReplicaID
	store     *metadatalog.Store
	transport *transport.Transport
	elig      *eligibility

	// members is the applied membership. It is nil until the initial membership is settled.
	members atomic.Pointer[[]Replica]
	boot    atomic.Pointer[membership.Bootstrapper] // used while the first startup waits for peers
	file    *membership.File                        // owned by Start, then by watch

	machine            *machine
	leads              *leadership
	proposer           *proposer
	node               *dragonboat.NodeHost
	leaderDisconnected chan struct{}            // capacity 1; a connection from the leader has closed
	peersSilent        chan struct{}            // capacity 1; the leader, or the majority of a leader, is silent
	timeoutNow         chan raftpb.MessageBatch // capacity 1; the leader is transferring leadership to this replica
	membersChanged     chan struct{}            // capacity 1; the membership has changed
	removal            chan struct{}            // capacity 1; this replica was removed
	removalRecorded    chan struct{}            // closed once the removal has been recorded
	// lastSync is when an fsync of the Raft log last returned, or nil.
	lastSync atomic.Pointer[time.Time]
	// storageLost is closed when the replica's files were deleted or replaced.
	storageLost chan struct{}
	// divergence checks received messages. A detected conflict goes to watch through contradicted, and then to the caller through diverged.
	divergence   *divergenceCheck
	contradicted chan string
	diverged     chan error
	// peerDiverged passes the reports of diverged peers to watch, which publishes them in divergedPeers.
	peerDiverged  chan Replica
	divergedPeers atomic.Pointer[[]ReplicaID]
	// addresses resolves peer addresses. memberList is the full membership, which only the leader knows.
	addresses  *transport.Addresses
	memberList atomic.Pointer[memberList]
	// removed holds the replicas that are known to have been removed. unknownSender makes a follower refresh it.
	removed       atomic.Pointer[map[ReplicaID]bool]
	unknownSender atomic.Bool
	// hasOtherVoters is set before another replica becomes a voter.
	hasOtherVoters atomic.Bool
	// cannotSend has capacity 1. It signals that a peer needs a snapshot, and that this replica's checkpoint is corrupt.
	cannotSend chan struct{}
	// leaving is set while this replica intends to stop for a repair.
	leaving atomic.Bool
	// ignorePanics ends the reports of dragonboat's panics to OnFailure. It may be nil.
	ignorePanics func()
	// formed is true if the quorum was created during this startup.
	formed bool
	// handlers serves join and replace requests between serve and Close. replacing is held during a membership change. It serializes changes and keeps
	// dragonboat open until the change completes.
	handlers  atomic.Pointer[memberHandlers]
	replacing sync.Mutex

	// unsupported is the result of unstable.Check. If it is an error, injector is nil, and dragonboat runs with its own ticks and its default database.
	unsupported error
	injector    *unstable.Injector

	stop context.CancelFunc
	wait sync.WaitGroup
}

var _ Log = (*Host)(nil)

// New validates the configuration and returns a Host. store must be the open metadata store of this directory. The host writes to it until Close, but
// does not close it.
func New(cfg Config, store *metadatalog.Store) (*Host, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.Peers = slices.Clone(cfg.Peers)
	unstable.RouteLogs(cfg.Logger)
	h := &Host{
		cfg: cfg, self: cfg.replica(), id: cfg.replica().ID(), store: store,
		membersChanged: make(chan struct{}, 1), removal: make(chan struct{}, 1), removalRecorded: make(chan struct{}), leaderDisconnected: make(chan struct{}, 1),
		timeoutNow: make(chan raftpb.MessageBatch, 1), storageLost: make(chan struct{}), peersSilent: make(chan struct{}, 1),
		contradicted: make(chan string, 1), diverged: make(chan error, 1), peerDiverged: make(chan Replica, membership.MaxControllers),
		addresses: transport.NewAddresses(cfg.addressOf, cfg.TLS != nil), unsupported: unstable.Check(), cannotSend: make(chan struct{}, 1),
	}
	h.addresses.SetLogged(cfg.Logged)
	own, _ := cfg.peer(cfg.NodeID)
	h.transport = transport.New(transport.Config{
		ClusterID: cfg.ClusterID, Self: h.self, Address: own.RaftAddress, Addresses: h.addresses, TLS: cfg.TLS, Renewed: cfg.Renewed,
		Heartbeat: cfg.Timing.heartbeatInterval(), StallTimeout: cfg.stallTimeout, Logger: cfg.Logger,
	}, handler{h})
	h.elig = &eligibility{}
	h.leads = newLeadership(h.id, h.nodeOf, h.elig)
	return h, nil
}

// Start joins the quorum. On the very first startup it waits for the other controllers until ctx is done. Later startups do not wait.
// Start returns once the replica is running, which may be before a leader is elected. If it returns an error, the host is closed.
func (h *Host) Start(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			h.Close()
		}
	}()
	if h.file, err = membership.Read(h.cfg.Dir, h.cfg.ClusterID, h.self); err != nil {
		return err
	}
	if err := h.checkFiles(); err != nil {
		return err
	}
	if h.file != nil && h.file.Removed {
		return fmt.Errorf("raft: %w, so it can no longer use %s", transport.ErrRemoved, h.cfg.Dir)
	}
	if h.file != nil && h.file.Diverged != "" {
		h.announceDivergence(ctx)
		return h.divergedError()
	}
	if h.file != nil {
		h.divergedPeers.Store(new(h.file.DivergedPeers))
		h.publishMembers(h.file.Replicas())
	}
	if err := h.listen(); err != nil {
		return err
	}
	if h.file == nil {
		form := h.bootstrap
		if h.cfg.Joins {
			form = h.join
		}
		if err := form(ctx); err != nil {
			return err
		}
	}
	if err := h.transport.CheckDuplicate(ctx, *h.members.Load()); err != nil {
		return err
	}
	if h.machine, err = newMachine(h.store, h.cfg.Dir, h.file.Origin().Base); err != nil {
		return err
	}
	h.machine.needsCopy = h.file.Join && h.file.OriginOffset > 0 && h.store.AppliedIndex() == 0
	if h.cfg.OnFailure != nil {
		h.ignorePanics = unstable.OnPanic(h.fail)
	}
	return h.run()
}

func (h *Host) listen() error {
	if h.file == nil {
		h.boot.Store(membership.NewBootstrapper(h.cfg.ClusterID, h.self, h.cfg.Peers, h.origin(), h.transport.Exchange, h.cfg.Logger))
	}
	return h.transport.Listen(h.cfg.ListenAddress)
}

// origin returns the state of this directory before the first startup.
func (h *Host) origin() membership.Origin {
	end := kafka.EpochOffset{Offset: h.store.EndOffset(), Epoch: h.store.LastEpoch()}
	return membership.Origin{End: end, Base: max(h.cfg.EpochBase, end.Epoch)}
}

// checkFiles rejects a directory that is missing required files. A replica that has lost its log could vote for two leaders in the same term.
func (h *Host) checkFiles() error {
	_, err := os.Stat(filepath.Join(h.cfg.raftDir(), unstable.FlagFile))
	hasRaft := err == nil
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("raft: check for raft files: %w", err)
	}
	const lost = "this controller's disk has lost data, so it must not vote with its old identity"
	switch applied := h.store.AppliedIndex(); {
	case h.file == nil && (hasRaft || applied > 0):
		return nodedir.Corruptf("raft: %s contains a raft log or applied commands (raft log: %t, applied index: %d), but %s is missing: %s",
			h.cfg.Dir, hasRaft, applied, membership.FileName, lost)
	case h.file == nil:
		return nil
	case h.file.Started && !hasRaft:
		return nodedir.Corruptf("raft: %s records that this controller has voted, but the raft log in %s is missing: %s",
			membership.FileName, h.cfg.raftDir(), lost)
	case !h.file.Started && applied > 0:
		return nodedir.Corruptf("raft: the store has applied raft index %d, but %s records that this controller has never started: %s",
			applied, membership.FileName, lost)
	case applied == 0 && h.store.EndOffset() != h.file.OriginOffset && !h.file.Join:
		return nodedir.Corruptf("raft: the store ends at offset %d, but the quorum started at offset %d: %s",
			h.store.EndOffset(), h.file.OriginOffset, lost)
	}
	return nil
}

// bootstrap agrees on the initial membership and persists it.
func (h *Host) bootstrap(ctx context.Context) error {
	b := h.boot.Load()
	if h.cfg.TLS != nil && h.origin() == (membership.Origin{}) { // Without TLS, no other machine can have joined.
		clock.Sleep(ctx, witnessWait)
	}
	file, err := b.Run(ctx)
	if errors.Is(err, membership.ErrQuorumExists) {
		return &QuorumExistsError{Cause: err, Peers: h.addresses.Others(h.self.NodeID, []Replica{{NodeID: b.Witness()}})}
	} else if err != nil {
		return err
	}
	h.file = file
	if err := h.writeMembership(); err != nil {
		return fmt.Errorf("raft: write the initial membership: %w", err)
	}
	h.publishMembers(file.Replicas())
	h.formed = true
	h.cfg.Logger.Info("raft: quorum formed", "members", fmt.Sprint(file.Replicas()))
	return nil
}

// run starts dragonboat, validates its state, and then enables Raft traffic.
func (h *Host) run() (err error) {
	hostname, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("raft: %w", err)
	}
	if err := h.cfg.retryOnFullDisk(func() error { return unstable.AdoptHostname(h.cfg.raftDir(), hostname) }); err != nil {
		return err
	}
	if h.unsupported != nil {
		h.cfg.Logger.Warn("raft: unsupported dragonboat version, elections are slower and a full disk stops this controller", "error", h.unsupported)
	} else if h.file.Started {
		if err := unstable.Verify(h.cfg.raftDir(), h.id); err != nil {
			return err
		}
	}
	defer unstable.Catch(func(cause error, bug bool) { // dragonboat reports corruption by panicking
		if err = fmt.Errorf("raft: the raft log in %s cannot be used: %w", h.cfg.raftDir(), cause); !bug {
			err = nodedir.AsCorrupt(err)
		}
	})
	if h.node, err = dragonboat.NewNodeHost(h.nodeConfig()); err != nil {
		return fmt.Errorf("raft: open the raft log in %s: %w", h.cfg.raftDir(), err)
	}
	if h.node == nil { // NewNodeHost swallows such a panic and returns nil
		return fmt.Errorf("raft: the raft log in %s cannot be used: dragonboat failed to open it; check the server log for the reason",
			h.cfg.raftDir())
	}
	known := h.node.HasNodeInfo(membership.ShardID, uint64(h.id))
	if h.file.Started && !known {
		return nodedir.Corruptf("raft: %s records that this controller has voted, but the raft log in %s has no state for it: this disk has lost data",
			membership.FileName, h.cfg.raftDir())
	}
	var first map[uint64]dragonboat.Target
	if !known && !h.file.Join {
		first = map[uint64]dragonboat.Target{}
		for _, r := range h.file.Replicas() {
			first[uint64(r.ID())] = r.Address()
		}
	}
	create := func(uint64, uint64) statemachine.IOnDiskStateMachine { return h.machine }
	if err := h.node.StartOnDiskReplica(first, h.file.Join && !known, create, h.replicaConfig()); err != nil {
		return fmt.Errorf("raft: start the replica: %w", err)
	}
	log, err := h.node.GetLogReader(membership.ShardID)
	if err != nil {
		return fmt.Errorf("raft: read the raft log: %w", err)
	}
	if err := h.checkLog(log); err != nil {
		return err
	}
	if h.unsupported == nil {
		if h.injector, err = unstable.NewInjector(h.node, h.id, h.transport.Deliver); err != nil {
			return fmt.Errorf("raft: start the replica: %w", err)
		}
	}
	h.divergence = newDivergenceCheck(log, h.machine, h.nodeOf)
	h.checkRestored()
	if !h.file.Started {
		h.file.Started = true
		if err := h.writeMembership(); err != nil {
			return fmt.Errorf("raft: %w", err)
		}
	}
	h.serve()
	return nil
}

// serve connects the network and the state machine to Raft, and starts the goroutines that Close stops.
func (h *Host) serve() {
	h.machine.keepSnapshotDir = unstable.SnapshotDirKeeper(h.cfg.raftDir(), h.id)
	h.transport.Open()
	ctx, stop := context.WithCancel(context.Background())
	h.stop = stop
	session := h.node.GetNoOPSession(membership.ShardID)
	h.proposer = newProposer(h.store, h.leads, func(cmd []byte) (*dragonboat.RequestState, error) {
		return h.node.Propose(session, cmd, proposeTimeout)
	})
	h.wait.Go(func() { h.proposer.run(ctx) })
	h.wait.Go(func() { h.watch(ctx) })
	h.wait.Go(func() { h.watchMemberList(ctx) })
	pinned := h.pinStorage()
	h.wait.Go(func() { h.watchStorage(ctx, pinned) })
	h.wait.Go(func() { h.keepInode(ctx) })
	if h.file.Observer {
		h.wait.Go(func() { h.announce(ctx) })
	}
	h.wait.Go(func() { _ = h.compactImported(ctx) }) // fails only when ctx is done
	if h.cfg.Disk != nil {
		h.machine.awaitSpace = func() { _ = h.cfg.Disk.WaitForSpace(ctx) } // on shutdown, continue without waiting
		h.wait.Go(func() { h.watchDisk(ctx) })
	}
	h.machine.maySend = h.maySendCheckpoint
	h.wait.Go(func() { h.yieldToIntact(ctx) })
	close(h.machine.ready)
	h.wait.Go(func() { h.redeliverTimeoutNow(ctx, h.transport.Deliver) })
	if h.injector != nil {
		h.wait.Go(func() { h.runTicker(ctx) })
		h.wait.Go(func() { h.watchLeader(ctx) })
		h.wait.Go(func() { h.watchPauses(ctx) })
		h.wait.Go(func() { h.campaignAlone(ctx) })
		h.wait.Go(func() { h.campaignFirst(ctx) })
	}
	h.handlers.Store(&memberHandlers{
		replace: func(by Replica) error { return h.replace(ctx, by) },
		observe: func(by Replica) error { return h.observe(ctx, by) },
		health:  func() string { return h.health(ctx) },
	})
}

// checkLog compares the Raft log with the store before either is used. The write order guarantees that the Raft log is never behind the store. If it
// is, it has been truncated and has lost votes and entries that a majority relies on.
func (h *Host) checkLog(log dragonboat.ReadonlyLogReader) error {
	first, last := log.GetRange()
	snapshot := log.Snapshot()
	last = max(last, snapshot.Index)
	applied := h.store.AppliedIndex()
	switch {
	case applied > last:
		return nodedir.Corruptf("raft: the raft log ends at index %d, but the store has applied index %d: the raft log was truncated and has lost entries that this "+
			"controller acknowledged",
			last, applied)
	case applied < snapshot.OnDiskIndex && (snapshot.Dummy || unstable.IsShrunk(h.cfg.raftDir(), snapshot.Index)), applied+1 < first && snapshot.Index == 0:
		return nodedir.Corruptf("raft: the store has applied raft index %d, but the raft log was compacted up to index %d: the store in %s was lost or "+
			"restored from an old copy",
			applied, max(snapshot.OnDiskIndex, first-1), h.cfg.Dir)
	}
	return nil
}

// DragonboatFS is the file system for dragonboat's log. Nil selects the operating system's. Only the build that simulates page cache loss (cmd/kvorum
// with the planted tag) sets it, before anything starts.
var DragonboatFS dbconfig.IFS

// ticksPerBeat returns the number of Raft ticks per dragonboat tick. runTicker supplies the others, if it can run.
func (h *Host) ticksPerBeat() uint64 {
	if h.unsupported != nil {
		return 1
	}
	return h.cfg.Timing.perBeat()
}

func (h *Host) nodeConfig() dbconfig.NodeHostConfig {
	logs := dbconfig.GetTinyMemLogDBConfig()
	logs.Shards = 1
	var database dbconfig.LogDBFactory
	if h.cfg.Disk != nil && h.unsupported == nil {
		hooks := unstable.Hooks{Wait: h.cfg.Disk.WaitToRetry, Synced: h.recordSync}
		if h.cfg.OnFailure != nil {
			hooks.Failed = h.fail
		}
		database = unstable.LogDB(hooks)
	}
	return dbconfig.NodeHostConfig{
		NodeHostDir:         h.cfg.raftDir(),
		RTTMillisecond:      h.ticksPerBeat() * uint64(h.cfg.Timing.RTT/time.Millisecond),
		RaftAddress:         h.self.Address(),
		EnableMetrics:       true,
		RaftEventListener:   h.leads,
		SystemEventListener: &events{membersChanged: h.membersChanged, removal: h.removal},
		MaxSendQueueSize:    maxQueueBytes,
		MaxReceiveQueueSize: maxQueueBytes,
		Expert: dbconfig.ExpertConfig{
			TransportFactory: h.transport.Factory(),
			LogDB:            logs,
			LogDBFactory:     database,
			FS:               DragonboatFS,
			Engine:           dbconfig.EngineConfig{ExecShards: workers, CommitShards: workers, ApplyShards: workers, SnapshotShards: workers, CloseShards: workers},
		},
	}
}

func (h *Host) replicaConfig() dbconfig.Config {
	t := h.cfg.Timing
	return dbconfig.Config{
		ShardID: membership.ShardID, ReplicaID: uint64(h.id),
		CheckQuorum: true, PreVote: true, IsNonVoting: h.file.Observer,
		ElectionRTT: t.Election, HeartbeatRTT: max(1, t.Heartbeat/h.ticksPerBeat()),
		SnapshotEntries: h.cfg.SnapshotEntries, CompactionOverhead: h.cfg.CompactionOverhead,
		OrderedConfigChange: true,
		MaxInMemLogSize:     maxInMemLog,
	}
}

// Close stops the replica and waits for all of its goroutines. Pending proposals fail with ErrClosed. The store stays open.
func (h *Host) Close() {
	h.handlers.Store(nil)
	if h.stop != nil {
		h.stop()
		h.wait.Wait()
	}
	h.replacing.Lock()
	if h.node != nil {
		h.node.Close()
		h.node = nil
	}
	h.replacing.Unlock()
	h.transport.Close()
	if h.ignorePanics != nil {
		h.ignorePanics()
	}
}

// State returns the committed state.
func (h *Host) State() State { return *h.machine.state.Load() }

// StoredState implements Log. It reads the store, because State changes only after the store has notified its readers.
func (h *Host) StoredState() (State, error) { return storedState(h.store, h.machine.base) }

// Store returns the committed log.
func (h *Host) Store() *metadatalog.Store { return h.store }

// Leadership returns the channel of Raft leadership changes.
func (h *Host) Leadership() <-chan Leadership { return h.leads.deliver }

// WriteMetrics writes dragonboat's metrics. They are process-wide, so with several hosts in one process, each host writes the metrics of all.
func (h *Host) WriteMetrics(w io.Writer) { dragonboat.WriteHealthMetrics(w) }

// Append proposes batches; see Log.
func (h *Host) Append(epoch kafka.LeaderEpoch, base kafka.Offset, batches []byte, done func(Outcome, error)) {
	h.propose(rules.Command{Kind: rules.Append, Epoch: epoch, Base: base, Batches: batches}, done)
}

// Claim proposes this node as leader; see Log.
func (h *Host) Claim(term uint64, batch, batchIfEmpty []byte, done func(Outcome, error)) {
	h.propose(rules.Command{
		Kind: rules.Claim, Term: term, Node: h.self.NodeID, Directory: h.self.DirectoryID,
		Batches: batch, BatchIfEmpty: batchIfEmpty,
	}, done)
}

func (h *Host) propose(c rules.Command, done func(Outcome, error)) {
	h.proposer.post(newProposal(c, done))
}
