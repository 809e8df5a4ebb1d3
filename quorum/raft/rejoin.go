package raft

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/unstable"
)

// Replacing a replica whose files are corrupt or lost (docs/internals/design/0028-metadata-log-repair.md).

// Verify checks the replica's Raft files on the device, without blocking it. A concurrent write can cause an error, which is conclusive only if it
// repeats. It is safe for concurrent use, even after Close.
func (h *Host) Verify() error {
	file, err := membership.Read(h.cfg.Dir, h.cfg.ClusterID, h.self)
	if err != nil {
		return err
	}
	if file == nil || !file.Started {
		return nodedir.Corruptf("raft: %s in %s is missing or outdated", membership.FileName, h.cfg.Dir)
	}
	if h.unsupported != nil {
		return h.unsupported
	}
	return unstable.Verify(h.cfg.raftDir(), h.id)
}

// fail withdraws the replica from the quorum after a storage error, and reports the error.
func (h *Host) fail(err error) {
	h.leads.withdraw()
	h.cfg.OnFailure(fmt.Errorf("raft: %w", err))
}

// maySendCheckpoint keeps a corrupt checkpoint from spreading to another replica.
func (h *Host) maySendCheckpoint(path string) bool {
	if h.cfg.VerifyCheckpoint == nil {
		return true
	}
	err := h.cfg.VerifyCheckpoint(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // A newer checkpoint can replace it at any time.
		wake(h.cannotSend)
	}
	return err == nil
}

// yieldToIntact offers leadership to each other voter in turn while this replica cannot send a snapshot.
func (h *Host) yieldToIntact(ctx context.Context) {
	for attempt := 0; ; attempt++ {
		select {
		case <-ctx.Done():
			return
		case <-h.cannotSend:
		}
		if others := h.others(); len(others) > 0 && h.leads.now.Load().Self {
			_ = h.TransferLeadership(others[attempt%len(others)]) // The next failed snapshot causes another attempt.
		}
		clock.Sleep(ctx, transferTimeout)
	}
}

// The values of Exchange.Why with which a node checks that the quorum has the metadata that the node has applied.
const (
	logQuery = "has offset %d of epoch %d?"
	logLacks = "missing"
)

// lacks reports whether text is a logQuery for records that this replica does not have. Epoch 0 matches any epoch.
func (h *Host) lacks(text string) bool {
	var at kafka.EpochOffset
	if _, err := fmt.Sscanf(text, logQuery, &at.Offset, &at.Epoch); err != nil || at.Offset <= h.store.LogStart() {
		return false
	}
	if at.Epoch == 0 {
		return h.store.EndOffset() < at.Offset
	}
	end := h.store.EpochEnd(at.Epoch)
	return end.Epoch != at.Epoch || end.Offset < at.Offset
}

// The values of Exchange.Why with which a replica finds out whether it may leave. A healthy voter responds with no text.
const (
	healthQuery   = "healthy?"
	healthLeaving = "leaving"
	healthBehind  = "behind"
)

// health responds to a healthQuery.
func (h *Host) health(ctx context.Context) string {
	if h.leaving.Load() {
		return healthLeaving
	}
	h.replacing.Lock() // It keeps dragonboat open.
	defer h.replacing.Unlock()
	if ctx.Err() != nil || !h.caughtUp(ctx) {
		return healthBehind
	}
	return ""
}

// PrepareToLeave returns nil if a majority of the voters is caught up without this replica, and no other replica is leaving. The caller must then
// stop the replica. Each replica sets its flag before it reads the others' flags, so two concurrent calls cannot both succeed.
func (h *Host) PrepareToLeave(ctx context.Context) (err error) {
	h.leaving.Store(true)
	defer func() { h.leaving.Store(err == nil) }()
	voters, healthy := len(*h.members.Load()), 0
	for _, node := range h.others() {
		once, cancel := context.WithTimeout(ctx, exchangeTimeout)
		e, err := h.transport.Exchange(once, node, membership.Exchange{Self: h.self, Why: healthQuery})
		cancel()
		if e.Why == healthLeaving {
			return fmt.Errorf("controller %d is being repaired", node)
		}
		if err == nil && e.Settled && e.Why == "" {
			healthy++
		}
	}
	if 2*healthy <= voters {
		return fmt.Errorf("only %d of %d voters would be healthy without this controller", healthy, voters)
	}
	return nil
}

// PeerAddresses returns the Raft addresses of the other voters.
func (h *Host) PeerAddresses() map[kafka.NodeID]string {
	return h.addresses.Others(h.self.NodeID, *h.members.Load())
}

// CheckReplaceable returns an error if the membership file in dir shows that the replica must not be replaced automatically.
func CheckReplaceable(dir string) error {
	file, _, _ := membership.Load(dir) // If the file is corrupt, the other controllers decide.
	switch {
	case file == nil:
	case file.Diverged != "":
		return errDiverged
	case len(file.Members) == 1 && file.Members[0] == file.Self:
		return errors.New("it is the only voter; restore the metadata from a backup with `kvorum quorum recover`")
	}
	return nil
}

// IsReplicaFile reports whether an entry of a metadata log directory belongs to one copy of the log, so that a new replica must start without it.
func IsReplicaFile(name string) bool {
	return isLogFile(name) || name == membership.FileName || name == InodeFile || checkpointName.MatchString(strings.TrimSuffix(name, ".damaged"))
}

// QuorumExistsError is returned by Start if the directory is empty and the cluster has a quorum without it. The node must use Rejoin.
type QuorumExistsError struct {
	Cause error
	// Peers holds Raft addresses of voters, which the configuration may lack.
	Peers map[kafka.NodeID]string
}

// Error implements error.
func (e *QuorumExistsError) Error() string { return "raft: " + e.Cause.Error() }

// Rejoin replaces a node's stopped replica with a new one in the same role.
type Rejoin struct {
	// Empty is true if the directory has never been a member. It may then replace a voter that has another directory ID.
	Empty bool
	// Yields makes Run return ErrSuperseded instead of waiting for a voter that keeps running.
	Yields bool
	// Applied is the end of the metadata that the node is known to have applied. The node does not join a quorum that has lost any of it.
	Applied kafka.EpochOffset
	// WasVoter is true if an earlier attempt has called RecordVoter, and may therefore have removed the old replica.
	WasVoter bool
	// RecordVoter must durably record that the old replica is a voter, and the other voters' addresses. It is called before the membership changes.
	RecordVoter func(others map[kafka.NodeID]string) error
	// Reset must durably replace the old replica's files with the new identity. It is called after a majority has committed the change. It may be nil.
	Reset func(voter bool) error
}

// Run retries until it succeeds or ctx is done. cfg must have an instance that has never been used. After a failure, it is safe to repeat with
// another instance.
func (r *Rejoin) Run(ctx context.Context, cfg Config) error {
	h, err := New(cfg, nil)
	if err != nil {
		return err
	}
	defer h.transport.Close()
	reasons := map[kafka.NodeID]string{} // Its keys are the peers to contact.
	for _, p := range cfg.Peers {
		reasons[p.NodeID] = ""
	}
	delete(reasons, cfg.NodeID)
	summary := func() string { return strings.Join(slices.Sorted(maps.Values(reasons)), "; ") }
	report := time.Now().Add(reportEvery)
	var successor successorWatch
	for ok := true; ok; ok = clock.Sleep(ctx, replaceEvery) {
		for _, peer := range slices.Sorted(maps.Keys(reasons)) {
			e, err := r.request(ctx, h, peer)
			if err == nil {
				return r.complete(ctx, h, e)
			}
			if r.Yields && successor.outlasts(err) {
				return ErrSuperseded
			}
			if ctx.Err() == nil || reasons[peer] == "" {
				reasons[peer] = fmt.Sprintf("controller %d: %v", peer, err)
			}
			if _, known := reasons[e.Self.NodeID]; e.Settled && !known && len(reasons) < MaxControllers {
				reasons[e.Self.NodeID] = "" // The peer has redirected the request to the leader.
			}
		}
		if time.Now().After(report) && ctx.Err() == nil {
			report = time.Now().Add(reportEvery)
			cfg.Logger.Warn("raft: waiting for a majority of the controllers to accept this controller", "reasons", summary(), "remedy",
				"start the other controllers, or use `kvorum quorum recover` if a majority has lost its metadata (docs/operate/repair.md)")
		}
	}
	return fmt.Errorf("no majority of the controllers has accepted a new replica (%s)", summary())
}

// request makes one attempt through a peer. Only a leader that a majority has confirmed accepts an observer or responds with isVoter.
func (r *Rejoin) request(ctx context.Context, h *Host, peer kafka.NodeID) (membership.Exchange, error) {
	e, err := h.transport.Exchange(ctx, peer, membership.Exchange{Self: h.self, Why: fmt.Sprintf(logQuery, r.Applied.Offset, r.Applied.Epoch)})
	switch {
	case err != nil:
		return e, err
	case !e.Settled:
		return e, errors.New("its quorum has not formed yet")
	case e.Why == logLacks:
		return e, errors.New("it lacks metadata that this node has applied")
	case !r.Empty && h.hasSuccessor(e.Members):
		return e, ErrSuperseded
	}
	by := h.self
	if r.WasVoter {
		// The request must only locate the leader, because the old replica may already be removed. With the peer's directory ID, the leader rejects
		// it, provided that the peer is a voter.
		if !slices.Contains(e.Members, e.Self) {
			return e, errors.New("it is not a voter")
		}
		by.DirectoryID = e.Self.DirectoryID
	}
	e, err = h.requestObserveAtLeader(ctx, peer, by)
	switch {
	case err == nil && r.Empty && r.WasVoter: // The leader validates a replacement itself.
		return h.requestReplacement(ctx, e)
	case err != nil:
		return e, err
	case e.Settled && e.Why == "" && !r.WasVoter:
		return e, nil
	case !strings.Contains(e.Why, isVoter):
		return e, fmt.Errorf("node %d: %q", e.Self.NodeID, e.Why)
	case !r.Empty && h.hasSuccessor(e.Members):
		return e, ErrSuperseded
	}
	if !r.WasVoter {
		if err := r.RecordVoter(h.addresses.Others(h.self.NodeID, e.Members)); err != nil {
			return e, err
		}
		r.WasVoter = true
	}
	return h.requestReplacement(ctx, e)
}

// hasSuccessor reports whether this node is a voter with another directory.
func (h *Host) hasSuccessor(voters []Replica) bool {
	return slices.ContainsFunc(voters, func(v Replica) bool { return v.NodeID == h.self.NodeID && v.DirectoryID != h.self.DirectoryID })
}

func (r *Rejoin) complete(ctx context.Context, h *Host, e membership.Exchange) error {
	if r.Reset != nil {
		if err := r.Reset(r.WasVoter); err != nil {
			return err
		}
	}
	if !r.WasVoter {
		return h.completeJoin(e)
	}
	return h.completeReplacement(ctx, e)
}
