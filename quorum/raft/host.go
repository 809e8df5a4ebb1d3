package raft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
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

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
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
)

// Host is one controller's replica of the metadata log. Create it with New, call Start once, and then Close. It implements Log between Start and
// Close.
type Host struct {
	cfg     Config
	self    Replica
	id      ReplicaID
	store   *metadatalog.Store
	net     *network
	factory *transportFactory
	elig    *eligibility

	// members is the applied membership. It is nil until the initial membership is settled.
	members atomic.Pointer[[]Replica]
	boot    atomic.Pointer[bootstrapper] // used while the first startup waits for peers
	file    *membership                  // owned by Start, then by watch

	machine            *machine
	leads              *leadership
	proposer           *proposer
	node               *dragonboat.NodeHost
	leaderDisconnected chan struct{}            // capacity 1; a connection from the leader has closed
	timeoutNow         chan raftpb.MessageBatch // capacity 1; the leader is transferring leadership to this replica
	membersChanged     chan struct{}            // capacity 1; the membership has changed
	removal            chan struct{}            // capacity 1; this replica was removed
	removalRecorded    chan struct{}            // closed once the removal has been recorded
	// storageLost is closed when the replica's files were deleted or replaced.
	storageLost chan struct{}
	// divergence checks received messages. A detected conflict goes to watch through contradicted, and then to the caller through diverged.
	divergence   *divergenceCheck
	contradicted chan string
	diverged     chan error
	// addresses resolves peer addresses. memberList is the full membership, which only the leader knows.
	addresses  *addresses
	memberList atomic.Pointer[memberList]
	// hasOtherVoters is set before another replica becomes a voter.
	hasOtherVoters atomic.Bool
	// formed is true if the quorum was created during this startup.
	formed bool
	// handlers serves join and replace requests between serve and Close. replacing is held during a membership change. It serializes changes and keeps
	// dragonboat open until the change completes.
	handlers  atomic.Pointer[memberHandlers]
	replacing sync.Mutex

	stop context.CancelFunc
	wait sync.WaitGroup
	// unwatch stops Raft log writes from retrying on a full disk. It is nil if the disk is not monitored.
	unwatch func()
}

var _ Log = (*Host)(nil)

// New validates the configuration and returns a Host. store must be the open metadata store of this directory. The host writes to it until Close, but
// does not close it.
func New(cfg Config, store *metadatalog.Store) (*Host, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.Peers = slices.Clone(cfg.Peers)
	routeLogs(cfg.Logger)
	h := &Host{
		cfg: cfg, self: cfg.replica(), id: cfg.replica().ID(), store: store,
		membersChanged: make(chan struct{}, 1), removal: make(chan struct{}, 1), removalRecorded: make(chan struct{}), leaderDisconnected: make(chan struct{}, 1),
		timeoutNow: make(chan raftpb.MessageBatch, 1), storageLost: make(chan struct{}),
		contradicted: make(chan string, 1), diverged: make(chan error, 1),
		addresses: newAddresses(cfg.addressOf, cfg.TLS != nil),
	}
	h.addresses.setLogged(cfg.Logged)
	h.net = &network{
		cluster: cfg.ClusterID, self: h.self, id: h.id, tls: cfg.TLS, renewed: cfg.Renewed, logger: cfg.Logger, handshakeTimeout: helloTimeout, stall: writeTimeout,
		resolve: h.addresses.of, found: h.addresses.found, missed: h.addresses.missed, onAdvertised: h.addresses.setAdvertised,
		address: h.ownAddress(), bootID: newBootID(),
		isRemoved: h.wasRemoved, handleExchange: h.handleExchange, lost: h.lost,
	}
	h.elig = &eligibility{}
	h.leads = newLeadership(h.id, h.nodeOf, h.elig)
	h.factory = &transportFactory{net: h.net, elig: h.elig, leads: h.leads, timeoutNow: h.timeoutNow, onRemoved: func() { wake(h.removal) }}
	return h, nil
}

// Start joins the quorum. On the very first startup it waits for the other controllers until ctx is done (see Missing). Later startups do not wait.
// Start returns once the replica is running, which may be before a leader is elected. If it returns an error, the host is closed.
func (h *Host) Start(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			h.Close()
		}
	}()
	if h.file, err = readMembership(h.cfg.Dir, h.cfg.ClusterID, h.self); err != nil {
		return err
	}
	if err := h.checkFiles(); err != nil {
		return err
	}
	if h.file != nil && h.file.Removed {
		return fmt.Errorf("raft: %w, so it can no longer use %s", errRemoved, h.cfg.Dir)
	}
	if h.file != nil && h.file.Diverged != "" {
		return h.divergedError()
	}
	if h.file != nil {
		h.publishMembers(h.file.replicas())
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
	if err := h.checkDuplicate(ctx); err != nil {
		return err
	}
	if h.machine, err = newMachine(h.store, h.cfg.Dir, h.file.origin().Base); err != nil {
		return err
	}
	h.machine.needsCopy = h.file.Join && h.file.OriginOffset > 0 && h.store.AppliedIndex() == 0
	return h.run()
}

func (h *Host) listen() error {
	if h.file == nil {
		h.boot.Store(&bootstrapper{
			net: h.net, logger: h.cfg.Logger, every: exchangeInterval, report: reportEvery,
			a: newAgreement(h.self, h.cfg.Peers, h.origin()),
		})
	}
	return h.net.listen(h.cfg.ListenAddress)
}

// origin returns the state of this directory before the first startup.
func (h *Host) origin() origin {
	end := kafka.EpochOffset{Offset: h.store.EndOffset(), Epoch: h.store.LastEpoch()}
	return origin{End: end, Base: max(h.cfg.EpochBase, end.Epoch)}
}

// checkFiles rejects a directory that is missing required files. A replica that has lost its log could vote for two leaders in the same term.
func (h *Host) checkFiles() error {
	_, err := os.Stat(filepath.Join(h.cfg.raftDir(), flagFile))
	hasRaft := err == nil
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("raft: check for raft files: %w", err)
	}
	const lost = "this controller's disk has lost data, so it must not vote with its old identity; run `kvorum storage replace-controller`"
	switch applied := h.store.AppliedIndex(); {
	case h.file == nil && (hasRaft || applied > 0):
		return fmt.Errorf("raft: %s contains a raft log or applied commands (raft log: %t, applied index: %d), but %s is missing: %s",
			h.cfg.Dir, hasRaft, applied, membershipFile, lost)
	case h.file == nil:
		return nil
	case h.file.Started && !hasRaft:
		return fmt.Errorf("raft: %s records that this controller has voted, but the raft log in %s is missing: %s",
			membershipFile, h.cfg.raftDir(), lost)
	case !h.file.Started && applied > 0:
		return fmt.Errorf("raft: the store has applied raft index %d, but %s records that this controller has never started: %s",
			applied, membershipFile, lost)
	case applied == 0 && h.store.EndOffset() != h.file.OriginOffset && !h.file.Join:
		return fmt.Errorf("raft: the store ends at offset %d, but the quorum started at offset %d: %s",
			h.store.EndOffset(), h.file.OriginOffset, lost)
	}
	return nil
}

// bootstrap agrees on the initial membership and persists it.
func (h *Host) bootstrap(ctx context.Context) error {
	b := h.boot.Load()
	s, err := b.run(ctx)
	if err != nil {
		return err
	}
	h.file = firstMembership(h.cfg.ClusterID, h.self, *s)
	if err := h.writeMembership(); err != nil {
		return fmt.Errorf("raft: write the initial membership: %w", err)
	}
	h.publishMembers(s.members)
	h.formed = true
	h.cfg.Logger.Info("raft: quorum formed", "members", fmt.Sprint(s.members))
	return nil
}

// handleExchange responds to an exchange from another controller. It is safe for concurrent use.
func (h *Host) handleExchange(request exchange) exchange {
	if h.members.Load() == nil {
		return h.boot.Load().localView()
	}
	e := exchange{self: h.self, settled: true, members: *h.members.Load(), origin: h.file.origin()}
	if request.observe {
		h.addresses.setAdvertised(request.self.NodeID, request.why)
		if e.why = h.leaderRedirect(request.self); e.why != "" {
			e.observe = true
			return e
		}
	}
	if request.replace || request.observe {
		e.why = h.handleMemberRequest(request)
	}
	return e
}

// memberHandlers are the membership changes that the leader performs at another controller's request.
type memberHandlers struct{ replace, observe func(Replica) error }

// handleMemberRequest performs a replace or observe request. It returns the reason if the request fails.
func (h *Host) handleMemberRequest(request exchange) (why string) {
	do := h.handlers.Load()
	if do == nil {
		return "this controller is starting or stopping"
	}
	if request.observe {
		if err := do.observe(request.self); err != nil {
			h.cfg.Logger.Debug("raft: rejected a request to join as an observer", "controller", request.self.String(), "error", err)
			return err.Error()
		}
		return ""
	}
	if err := do.replace(request.self); err != nil {
		h.cfg.Logger.Warn("raft: failed to replace a controller", "by", request.self.String(), "error", err)
		return err.Error()
	}
	return ""
}

// Missing returns the controllers that the first startup is waiting for, and nil at any other time. It is safe for concurrent use.
func (h *Host) Missing() []Missing {
	if b := h.boot.Load(); b != nil && h.members.Load() == nil {
		return b.missing()
	}
	return nil
}

// run starts dragonboat, validates its state, and then enables Raft traffic.
func (h *Host) run() (err error) {
	hostname, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("raft: %w", err)
	}
	if err := h.cfg.retryOnFullDisk(func() error { return adoptHostname(h.cfg.raftDir(), hostname) }); err != nil {
		return err
	}
	if h.cfg.Disk != nil {
		h.unwatch = defaultRetryFS.watch(h.cfg.raftDir(), h.cfg.Disk.WaitToRetry)
	}
	defer func() { // dragonboat reports corruption by panicking
		if r := recover(); r != nil {
			err = fmt.Errorf("raft: the raft log in %s cannot be used: %v", h.cfg.raftDir(), r)
		}
	}()
	if h.node, err = dragonboat.NewNodeHost(h.nodeConfig()); err != nil {
		return fmt.Errorf("raft: open the raft log in %s: %w", h.cfg.raftDir(), err)
	}
	if h.node == nil { // NewNodeHost swallows such a panic and returns nil
		return fmt.Errorf("raft: the raft log in %s cannot be used: dragonboat failed to open it; check the server log for the reason",
			h.cfg.raftDir())
	}
	known := h.node.HasNodeInfo(ShardID, uint64(h.id))
	if h.file.Started && !known {
		return fmt.Errorf("raft: %s records that this controller has voted, but the raft log in %s has no state for it: this disk has lost data; run `kvorum "+
			"storage replace-controller`",
			membershipFile, h.cfg.raftDir())
	}
	var first map[uint64]dragonboat.Target
	if !known && !h.file.Join {
		first = map[uint64]dragonboat.Target{}
		for _, r := range h.file.replicas() {
			first[uint64(r.ID())] = r.address()
		}
	}
	create := func(uint64, uint64) statemachine.IOnDiskStateMachine { return h.machine }
	if err := h.node.StartOnDiskReplica(first, h.file.Join && !known, create, h.replicaConfig()); err != nil {
		return fmt.Errorf("raft: start the replica: %w", err)
	}
	log, err := h.node.GetLogReader(ShardID)
	if err != nil {
		return fmt.Errorf("raft: read the raft log: %w", err)
	}
	if err := h.checkLog(log); err != nil {
		return err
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
	h.factory.created.open(h)
	ctx, stop := context.WithCancel(context.Background())
	h.stop = stop
	session := h.node.GetNoOPSession(ShardID)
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
	close(h.machine.ready)
	h.wait.Go(func() { h.runTicker(ctx) })
	h.wait.Go(func() { h.watchLeader(ctx) })
	h.wait.Go(func() { h.redeliverTimeoutNow(ctx) })
	h.wait.Go(func() { h.campaignAlone(ctx) })
	h.wait.Go(func() { h.campaignFirst(ctx) })
	h.handlers.Store(&memberHandlers{
		replace: func(by Replica) error { return h.replace(ctx, by) },
		observe: func(by Replica) error { return h.observe(ctx, by) },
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
		return fmt.Errorf("raft: the raft log ends at index %d, but the store has applied index %d: the raft log was truncated and has lost entries that this "+
			"controller acknowledged; run `kvorum storage replace-controller`",
			last, applied)
	case applied < snapshot.OnDiskIndex && (snapshot.Dummy || h.isShrunk(snapshot.Index)), applied+1 < first && snapshot.Index == 0:
		return fmt.Errorf("raft: the store has applied raft index %d, but the raft log was compacted up to index %d: the store in %s was lost or restored from "+
			"an old copy; run `kvorum storage replace-controller`",
			applied, max(snapshot.OnDiskIndex, first-1), h.cfg.Dir)
	}
	return nil
}

// shrunkSnapshotSize is larger than a snapshot file without a store and smaller than any snapshot file with one. A file without a store has a
// 1024-byte header, an empty session table and checksums.
const shrunkSnapshotSize = 1100

// isShrunk reports whether a Raft snapshot that carried another controller's store no longer contains it. Dragonboat shrinks the file once the store
// has been restored from it.
func (h *Host) isShrunk(index uint64) (is bool) {
	name := fmt.Sprintf("snapshot-%016X.gbsnap", index)
	err := filepath.WalkDir(h.cfg.raftDir(), func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.Name() != name {
			return err
		}
		info, err := e.Info()
		is = err == nil && info.Size() < shrunkSnapshotSize
		return err
	})
	return err == nil && is
}

// DragonboatFS is the file system for dragonboat's log. Nil selects the operating system's. Only the build that simulates page cache loss (cmd/kvorum
// with the planted tag) sets it, before anything starts.
var DragonboatFS dbconfig.IFS

func (h *Host) nodeConfig() dbconfig.NodeHostConfig {
	logs := dbconfig.GetTinyMemLogDBConfig()
	logs.Shards = 1
	return dbconfig.NodeHostConfig{
		NodeHostDir:         h.cfg.raftDir(),
		RTTMillisecond:      uint64(h.cfg.Timing.beat() / time.Millisecond),
		RaftAddress:         h.self.address(),
		EnableMetrics:       true,
		RaftEventListener:   h.leads,
		SystemEventListener: &events{membersChanged: h.membersChanged, removal: h.removal},
		MaxSendQueueSize:    maxQueueBytes,
		MaxReceiveQueueSize: maxQueueBytes,
		Expert: dbconfig.ExpertConfig{
			TransportFactory: h.factory,
			LogDB:            logs,
			FS:               DragonboatFS,
			Engine:           dbconfig.EngineConfig{ExecShards: workers, CommitShards: workers, ApplyShards: workers, SnapshotShards: workers, CloseShards: workers},
		},
	}
}

func (h *Host) replicaConfig() dbconfig.Config {
	t := h.cfg.Timing
	return dbconfig.Config{
		ShardID: ShardID, ReplicaID: uint64(h.id),
		CheckQuorum: true, PreVote: true, IsNonVoting: h.file.Observer,
		ElectionRTT: t.Election, HeartbeatRTT: max(1, t.Heartbeat/t.perBeat()),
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
	if h.unwatch != nil {
		h.unwatch()
	}
	h.net.close()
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

// RaiseBase proposes a higher State.Base. done behaves as in Log.Append.
func (h *Host) RaiseBase(base kafka.LeaderEpoch, done func(Outcome, error)) {
	h.propose(rules.Command{Kind: rules.RaiseBase, Epoch: base}, done)
}

func (h *Host) propose(c rules.Command, done func(Outcome, error)) {
	h.proposer.post(newProposal(c, done))
}
