package raft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/unstable"
)

// Replacing a replica whose files are corrupt (docs/internals/design/0028-metadata-log-repair.md).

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

// The values of Exchange.Why with which a replica finds out whether it may leave. A healthy voter responds with no text, as releases up to 0.9.0 always do.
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

// Rejoin replaces a node's stopped replica with a new one in the same role. It keeps the directory ID.
type Rejoin struct {
	// WasVoter is true if an earlier attempt has called RecordVoter, and may therefore have removed the old replica.
	WasVoter bool
	// RecordVoter must durably record that the old replica is a voter. It is called before the membership changes.
	RecordVoter func() error
	// Reset must durably replace the old replica's files with the new identity. It is called after a majority has committed the change.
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
	reasons := make([]string, len(cfg.Peers))
	for ok := true; ok; ok = clock.Sleep(ctx, replaceEvery) {
		for i, p := range cfg.Peers {
			if p.NodeID == cfg.NodeID {
				continue
			}
			e, err := r.request(ctx, h, p.NodeID)
			if err == nil {
				return r.complete(ctx, h, e)
			}
			if ctx.Err() == nil {
				reasons[i] = fmt.Sprintf("controller %d: %v", p.NodeID, err)
			}
		}
	}
	reasons = slices.DeleteFunc(reasons, func(s string) bool { return s == "" })
	return fmt.Errorf("no majority of the controllers has accepted a new replica (%s)", strings.Join(reasons, "; "))
}

// request makes one attempt through a peer. Only a leader that a majority has confirmed accepts an observer or responds with isVoter.
func (r *Rejoin) request(ctx context.Context, h *Host, peer kafka.NodeID) (membership.Exchange, error) {
	if r.WasVoter {
		return h.requestReplacementAt(ctx, peer)
	}
	e, err := h.requestObserveAtLeader(ctx, peer)
	switch {
	case err != nil:
		return e, err
	case !e.Settled:
		return e, errors.New("its quorum has not formed yet")
	case e.Why == "":
		return e, nil
	case !strings.Contains(e.Why, isVoter):
		return e, errors.New(e.Why)
	case indexOf(e.Members, h.self.NodeID, h.self.DirectoryID) < 0:
		return e, errors.New("another directory has replaced this one")
	}
	if err := r.RecordVoter(); err != nil {
		return e, err
	}
	r.WasVoter = true
	return h.requestReplacementAt(ctx, e.Self.NodeID)
}

func (r *Rejoin) complete(ctx context.Context, h *Host, e membership.Exchange) error {
	if err := r.Reset(r.WasVoter); err != nil {
		return err
	}
	if !r.WasVoter {
		return h.completeJoin(e)
	}
	return h.completeReplacement(ctx, e)
}
