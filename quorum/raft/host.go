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
	// maxInMemLog bounds the entries that dragonboat keeps in memory before they
	// are applied, in bytes. It must be well above the largest command: leaders
	// change when a single one comes near it.
	maxInMemLog = 64 << 20
	// maxQueueBytes bounds each of dragonboat's queues to and from a peer.
	maxQueueBytes = 128 << 20
	// workers is the number of goroutines in each of dragonboat's pools. There is
	// one shard, so that one works; the number is bound to the directory.
	workers = 2
)

// Host is one controller's replica of the metadata log. Make it with New, Start
// it once, Close it; it implements Log between the two.
type Host struct {
	cfg     Config
	self    Replica
	id      ReplicaID
	store   *metadatalog.Store
	net     *network
	factory *transportFactory
	fit     *fitness

	// members is the applied membership; nil until the first one is settled.
	members atomic.Pointer[[]Replica]
	boot    atomic.Pointer[bootstrapper] // while the first start waits
	file    *membership                  // owned by Start, then by watch

	machine  *machine
	leads    *leadership
	proposer *proposer
	node     *dragonboat.NodeHost
	bereft   chan struct{}            // of 1: a connection of the leader's has ended
	called   chan raftpb.MessageBatch // of 1: the leader wants this replica to lead
	moved    chan struct{}            // of 1: membership changed
	expelled chan struct{}            // of 1: this replica was removed
	left     chan struct{}            // closed when that is noted
	// storageLost is closed when the replica's files were deleted or replaced.
	storageLost chan struct{}
	// divergence checks received messages. Its finding goes to watch through contradicted, and then to the caller through diverged.
	divergence   *divergenceCheck
	contradicted chan string
	diverged     chan error
	// addresses is where others are; roster is the whole membership, as a leader knows it.
	addresses *addresses
	roster    atomic.Pointer[roster]
	// accompanied is set before another replica gets a vote.
	accompanied atomic.Bool
	// formed says that the quorum has begun with this start.
	formed bool
	// asked is what the leader does for others between serve and Close. replacing is held
	// while it changes the membership: one member at a time, and dragonboat stays open for it.
	asked     atomic.Pointer[favours]
	replacing sync.Mutex

	stop context.CancelFunc
	wait sync.WaitGroup
	// unwatch ends the waiting of raft's log for room; nil where nothing waits.
	unwatch func()
}

var _ Log = (*Host)(nil)

// New checks the configuration. store must be open on the metadata log of this
// directory; the host writes to it until Close and does not close it.
func New(cfg Config, store *metadatalog.Store) (*Host, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.Peers = slices.Clone(cfg.Peers)
	routeLogs(cfg.Logger)
	h := &Host{
		cfg: cfg, self: cfg.replica(), id: cfg.replica().ID(), store: store,
		moved: make(chan struct{}, 1), expelled: make(chan struct{}, 1), left: make(chan struct{}), bereft: make(chan struct{}, 1),
		called: make(chan raftpb.MessageBatch, 1), storageLost: make(chan struct{}),
		contradicted: make(chan string, 1), diverged: make(chan error, 1),
		addresses: newAddresses(cfg.addressOf, cfg.TLS != nil),
	}
	h.addresses.read(cfg.Logged)
	h.net = &network{
		cluster: cfg.ClusterID, self: h.self, id: h.id, tls: cfg.TLS, renewed: cfg.Renewed, logger: cfg.Logger, patience: helloTimeout, stall: writeTimeout,
		resolve: h.addresses.of, found: h.addresses.found, missed: h.addresses.missed, told: h.addresses.hear,
		address: h.ownAddress(), start: drawStart(),
		expelled: h.wasExpelled, answer: h.answer, lost: h.lost,
	}
	h.fit = &fitness{}
	h.leads = newLeadership(h.id, h.nodeOf, h.fit)
	h.factory = &transportFactory{net: h.net, fit: h.fit, pulse: h.leads.pulse, called: h.called, expelled: func() { wake(h.expelled) }}
	return h, nil
}

// Start joins the quorum: at the first start of all it waits, until ctx ends,
// for the other controllers (see Missing); later ones do not wait. It returns
// when the replica runs, which is before there is a leader. After an error the
// host is closed.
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
		return fmt.Errorf("raft: %w, and %s is of no use to it any more", errRemoved, h.cfg.Dir)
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
	if err := h.alreadyRuns(ctx); err != nil {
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
			net: h.net, logger: h.cfg.Logger, every: askEvery, report: reportEvery,
			a: newAgreement(h.self, h.cfg.Peers, h.origin()),
		})
	}
	return h.net.listen(h.cfg.ListenAddress)
}

// origin is what this directory held before the first start.
func (h *Host) origin() origin {
	end := kafka.EpochOffset{Offset: h.store.EndOffset(), Epoch: h.store.LastEpoch()}
	return origin{End: end, Base: max(h.cfg.EpochBase, end.Epoch)}
}

// checkFiles refuses a directory in which something that must be there is not:
// a replica without its log may vote for two leaders of one term.
func (h *Host) checkFiles() error {
	_, err := os.Stat(filepath.Join(h.cfg.raftDir(), flagFile))
	hasRaft := err == nil
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("raft: look for raft's files: %w", err)
	}
	const lost = "this controller's disk has lost data and must not vote under its old name: run `kvorum storage replace-controller`"
	switch applied := h.store.AppliedIndex(); {
	case h.file == nil && (hasRaft || applied > 0):
		return fmt.Errorf("raft: %s holds a raft log or applied commands (raft log: %t, applied index: %d), but %s is missing: %s",
			h.cfg.Dir, hasRaft, applied, membershipFile, lost)
	case h.file == nil:
		return nil
	case h.file.Started && !hasRaft:
		return fmt.Errorf("raft: %s says that this controller has voted, but the raft log in %s is missing: %s",
			membershipFile, h.cfg.raftDir(), lost)
	case !h.file.Started && applied > 0:
		return fmt.Errorf("raft: the store has applied raft index %d, but %s says that this controller never started: %s",
			applied, membershipFile, lost)
	case applied == 0 && h.store.EndOffset() != h.file.OriginOffset && !h.file.Join:
		return fmt.Errorf("raft: the store ends at offset %d, but the quorum began at offset %d: %s",
			h.store.EndOffset(), h.file.OriginOffset, lost)
	}
	return nil
}

// bootstrap agrees on the first membership and makes it durable.
func (h *Host) bootstrap(ctx context.Context) error {
	b := h.boot.Load()
	s, err := b.run(ctx)
	if err != nil {
		return err
	}
	h.file = firstMembership(h.cfg.ClusterID, h.self, *s)
	if err := h.writeMembership(); err != nil {
		return fmt.Errorf("raft: write the first membership: %w", err)
	}
	h.publishMembers(s.members)
	h.formed = true
	h.cfg.Logger.Info("raft: the quorum is formed", "members", fmt.Sprint(s.members))
	return nil
}

// answer answers another controller's question, from any goroutine.
func (h *Host) answer(question exchange) exchange {
	if h.members.Load() == nil {
		return h.boot.Load().mine()
	}
	e := exchange{self: h.self, settled: true, members: *h.members.Load(), origin: h.file.origin()}
	if question.observe {
		h.addresses.hear(question.self.NodeID, question.why)
		if e.why = h.elsewhere(question.self); e.why != "" {
			e.observe = true
			return e
		}
	}
	if question.replace || question.observe {
		e.why = h.serveWish(question)
	}
	return e
}

// favours are what the leader does for controllers that ask for it.
type favours struct{ replace, observe func(Replica) error }

// serveWish does what another controller asks for, or says why it does not.
func (h *Host) serveWish(question exchange) (why string) {
	do := h.asked.Load()
	if do == nil {
		return "this controller is starting or stopping"
	}
	if question.observe {
		if err := do.observe(question.self); err != nil {
			h.cfg.Logger.Debug("raft: a controller may not follow", "controller", question.self.String(), "error", err)
			return err.Error()
		}
		return ""
	}
	if err := do.replace(question.self); err != nil {
		h.cfg.Logger.Warn("raft: a controller is not replaced", "by", question.self.String(), "error", err)
		return err.Error()
	}
	return ""
}

// Missing are the controllers that the first start waits for; nil at any other
// time. Any goroutine may call it.
func (h *Host) Missing() []Missing {
	if b := h.boot.Load(); b != nil && h.members.Load() == nil {
		return b.missing()
	}
	return nil
}

// run starts dragonboat, checks what it found, and lets it speak.
func (h *Host) run() (err error) {
	hostname, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("raft: %w", err)
	}
	if err := h.cfg.untilRoom(func() error { return adoptHostname(h.cfg.raftDir(), hostname) }); err != nil {
		return err
	}
	if h.cfg.Disk != nil {
		h.unwatch = patientDisks.watch(h.cfg.raftDir(), h.cfg.Disk.NoRoom)
	}
	defer func() { // dragonboat reports damage by panics
		if r := recover(); r != nil {
			err = fmt.Errorf("raft: the raft log in %s cannot be used: %v", h.cfg.raftDir(), r)
		}
	}()
	if h.node, err = dragonboat.NewNodeHost(h.nodeConfig()); err != nil {
		return fmt.Errorf("raft: open the raft log in %s: %w", h.cfg.raftDir(), err)
	}
	if h.node == nil { // it keeps such a panic to itself while it opens
		return fmt.Errorf("raft: the raft log in %s cannot be used: dragonboat gave up while it opened it, and the log has its "+
			"reason, if it gave one",
			h.cfg.raftDir())
	}
	known := h.node.HasNodeInfo(ShardID, uint64(h.id))
	if h.file.Started && !known {
		return fmt.Errorf("raft: %s says that this controller has voted, but the raft log in %s does not know it: this disk has "+
			"lost data, run `kvorum storage replace-controller`",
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

// serve opens the network and the state machine to raft, and starts the
// goroutines that Close ends.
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
	h.wait.Go(func() { h.watchRoster(ctx) })
	pinned := h.pinStorage()
	h.wait.Go(func() { h.watchStorage(ctx, pinned) })
	h.wait.Go(func() { h.keepInode(ctx) })
	if h.file.Observer {
		h.wait.Go(func() { h.announce(ctx) })
	}
	h.wait.Go(func() { _ = h.cutImported(ctx) }) // it ends with an error only when ctx does
	if h.cfg.Disk != nil {
		h.machine.awaitRoom = func() { _ = h.cfg.Disk.AwaitRoom(ctx) } // at the end it goes on without
		h.wait.Go(func() { h.mindDisk(ctx) })
	}
	close(h.machine.ready)
	h.wait.Go(func() { h.keepTime(ctx) })
	h.wait.Go(func() { h.watchLeader(ctx) })
	h.wait.Go(func() { h.takeOver(ctx) })
	h.wait.Go(func() { h.leadAlone(ctx) })
	h.wait.Go(func() { h.leadFirst(ctx) })
	h.asked.Store(&favours{
		replace: func(by Replica) error { return h.replace(ctx, by) },
		observe: func(by Replica) error { return h.observe(ctx, by) },
	})
}

// checkLog compares raft's log with the store, before either is used. Both are
// written so that the log is never behind: a log that is has lost its end, with
// votes and entries that a majority counts on.
func (h *Host) checkLog(log dragonboat.ReadonlyLogReader) error {
	first, last := log.GetRange()
	snapshot := log.Snapshot()
	last = max(last, snapshot.Index)
	applied := h.store.AppliedIndex()
	switch {
	case applied > last:
		return fmt.Errorf("raft: the raft log ends at index %d, but the store has applied index %d: the raft log has lost its end, "+
			"and with it what this controller promised to others; run `kvorum storage replace-controller`",
			last, applied)
	case applied < snapshot.OnDiskIndex && (snapshot.Dummy || h.emptied(snapshot.Index)), applied+1 < first && snapshot.Index == 0:
		return fmt.Errorf("raft: the store has applied raft index %d, but the raft log was cut up to index %d: the store in %s was "+
			"lost or put back from an old copy; run `kvorum storage replace-controller`",
			applied, max(snapshot.OnDiskIndex, first-1), h.cfg.Dir)
	}
	return nil
}

// emptiedSize is above the size of a snapshot's file without a store in it, and below
// that of any with one: a header of 1024 bytes, an empty table of sessions and checksums.
const emptiedSize = 1100

// emptied reports whether a snapshot of raft's, which brought a copy of another
// controller's store, holds it no more: dragonboat empties the file when the store has it.
func (h *Host) emptied(index uint64) (is bool) {
	name := fmt.Sprintf("snapshot-%016X.gbsnap", index)
	err := filepath.WalkDir(h.cfg.raftDir(), func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.Name() != name {
			return err
		}
		info, err := e.Info()
		is = err == nil && info.Size() < emptiedSize
		return err
	})
	return err == nil && is
}

// DragonboatFS is what dragonboat's own log is written to; nil is the operating
// system's. Only the program that loses its page caches (cmd/kvorum with the tag
// planted) sets another one, before anything runs.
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
		SystemEventListener: &events{moved: h.moved, expelled: h.expelled},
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

// Close leaves the quorum and waits for everything that it started. Proposals
// that are open end with ErrClosed. The store stays open.
func (h *Host) Close() {
	h.asked.Store(nil)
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

// State is the committed state.
func (h *Host) State() State { return *h.machine.state.Load() }

// Store is the committed log.
func (h *Host) Store() *metadatalog.Store { return h.store }

// Leadership delivers raft's opinion of who leads.
func (h *Host) Leadership() <-chan Leadership { return h.leads.deliver }

// WriteMetrics writes dragonboat's metrics. They are the process's: with
// several hosts in one process each writes those of all.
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

// RaiseBase proposes a higher State.Base; done is as in Log.Append.
func (h *Host) RaiseBase(base kafka.LeaderEpoch, done func(Outcome, error)) {
	h.propose(rules.Command{Kind: rules.RaiseBase, Epoch: base}, done)
}

func (h *Host) propose(c rules.Command, done func(Outcome, error)) {
	h.proposer.post(newProposal(c, done))
}
