package rebuild

import (
	"context"
	"errors"
	"fmt"

	"kvorum/broker/deletion"
	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A repair fetches a full copy of the leader's log, within the rate limit for log directory moves and the follower throttle. The copy is a follower in its
// own right, with its own core.Follower, so it is truncated when the leader reports a divergence. This file has the fetching, which is almost the same for
// both methods of core.RepairMethod. repairswap.go has the conditions for the swap, which differ.

var (
	// ErrLeaderChanged stops a copy from fetching because the leader has changed or may have changed. The copy continues with the new leader.
	ErrLeaderChanged = errors.New("the partition leader has changed")
	// ErrFull means that the caller should abandon the repair to free disk space.
	ErrFull = errors.New("the repair copy does not fit in the log directory")
	// errWaitsForSpace replaces ErrFull for a copy that was fetched as the replica and has all committed records. Such a copy must not be dropped,
	// because the replica may be in the ISR on the strength of it and has those records nowhere else.
	errWaitsForSpace = errors.New("not enough disk space in the log directory; the repair copy is kept until space is freed")
)

// maxSwapAttempts is the number of swap attempts after which a repair gives way to other replicas. Each attempt follows a fetch, which waits for new
// records.
const maxSwapAttempts = 20

// Repair fetches the records that the repair copy lacks, and replaces the log with the copy. After an error, the copy keeps its records for the next call.
func (r *Replica) Repair(ctx context.Context, method core.RepairMethod) error {
	c, err := r.OpenRepair(ctx, method)
	if err != nil {
		return err
	}
	defer c.Close()
	for attempts := 0; attempts < maxSwapAttempts; {
		r.Pace(ctx, 0) // a rate of 0 also stops repairs
		n, reached, err := r.step(ctx, c)
		if err != nil || reached == swapped {
			return err
		}
		if reached == declined {
			attempts++
		}
		r.Pace(ctx, n)
	}
	return fmt.Errorf("the repair copy of %s has all committed records, but the local log extends beyond them or may have diverged", r.p.Name())
}

// DropRepair abandons a repair and removes its copy.
func (r *Replica) DropRepair() {
	r.p.Role().Lock()
	defer r.p.Role().Unlock()
	if !r.dirs.Moves.Repairing(r.p.Name()) {
		return
	}
	if err := r.removeCopy(); err != nil {
		r.client.Log.Error("cannot remove the repair copy of a replica", "partition", r.p.Name(), "error", err)
	}
}

// removeCopy removes the copy of a move or a repair. The caller must hold Role exclusively.
func (r *Replica) removeCopy() error {
	r.guard.unblock(blocker{r, byRepair})
	r.prefixAside.Store(nil)
	return r.dirs.Moves.Cancel(r.p.Name())
}

// RepairCopy is a Copy that fetches from the leader of one epoch. The caller must close it, which closes only its connection.
type RepairCopy interface {
	Copy
	Close()
}

// OpenRepair connects to the leader and returns the repair copy, which it creates if necessary.
func (r *Replica) OpenRepair(ctx context.Context, method core.RepairMethod) (RepairCopy, error) {
	state := r.assigned()
	if state == nil || state.Leader < 0 || state.Leader == r.client.Self {
		return nil, ErrLeaderChanged
	}
	l, err := r.repairLog(ctx, state.Leader)
	if err != nil {
		return nil, err
	}
	source, err := r.client.Open(ctx, state.Leader, r.p, state.LeaderEpoch)
	if err != nil {
		return nil, err
	}
	c := fetchedCopy{r: r, log: l, leader: state.Leader, source: source, follower: core.NewFollower(state.LeaderEpoch)}
	if method == core.CopyAsReplica {
		c.replicaLog = l
	}
	if err := c.skipRemote(ctx); err != nil {
		source.Close()
		return nil, err
	}
	if method == core.CopyAsReplica {
		return &replicaCopy{fetchedCopy: c}, nil
	}
	return &consumerCopy{fetchedCopy: c}, nil
}

// repairLog returns the log of the repair copy. It creates one if no usable copy exists.
func (r *Replica) repairLog(ctx context.Context, leader kafka.BrokerID) (*storage.Log, error) {
	name := r.p.Name()
	if r.dirs.Moves.Repairing(name) {
		l, err := r.dirs.Moves.Future(name) // loads the copy after a restart, without holding Role
		if err == nil && l.Err() == nil && l.TopicID() == r.p.TopicID() {
			return l, nil
		}
		r.DropRepair()
	}
	var leaderBytes int64
	// The copy may be much larger than a local log that is incomplete.
	if l := r.p.Log(); l != nil && (l.Tiering().State().LacksPrefix() || l.Deletions().PrefixGap() == deletion.MissingPrefix || r.p.State().Stale) {
		var err error
		if leaderBytes, err = r.client.LogSize(ctx, leader, name); err != nil {
			return nil, fmt.Errorf("request the log size from leader %d: %w", leader, err)
		}
	}
	r.p.Role().Lock()
	defer r.p.Role().Unlock()
	_, moving := r.dirs.Moves.FutureIn(name)
	if s := r.p.State(); moving || s.Fault != nil && !s.Unopenable {
		return nil, fmt.Errorf("partition %s is being moved or was removed from this broker", name)
	}
	switch err := r.dirs.Moves.BeginRepair(name, r.p.TopicID(), leaderBytes); {
	case errors.Is(err, storage.ErrNoSpace):
		return nil, fmt.Errorf("%w: %w", ErrFull, err)
	case err != nil:
		return nil, err
	}
	return r.dirs.Moves.Future(name)
}

// fetchedCopy fills a repair copy from the leader of one epoch.
type fetchedCopy struct {
	r        *Replica
	log      *storage.Log // the copy
	leader   kafka.BrokerID
	source   *follower.Source
	follower *core.Follower
	// replicaLog is log if the copy fetches as the replica, and nil if it fetches as a consumer.
	replicaLog *storage.Log
	// fromFollower is true if source is not the leader. Such a source may only extend the copy.
	fromFollower bool
}

// Log implements Copy.
func (c *fetchedCopy) Log() (*storage.Log, error) { return c.log, nil }

// Close implements RepairCopy.
func (c *fetchedCopy) Close() { c.source.Close() }

// nextFetch returns what the copy requests next.
func (c *fetchedCopy) nextFetch() (core.FetchRequest, error) {
	requested, ok := c.follower.NextFetch(follower.PositionOf(c.log))
	if !ok {
		return requested, ErrLeaderChanged
	}
	return requested, nil
}

// skipRemote restarts the copy of a tiered log after a remote segment, so that the copy does not download the records that are only remote.
func (c *fetchedCopy) skipRemote(ctx context.Context) error {
	tier := c.r.p.TierOf(c.log)
	if tier == nil {
		return nil
	}
	requested, err := c.nextFetch()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.r.client.Fetch.Timeout)
	defer cancel()
	start, required, err := c.source.RemoteStart(ctx, tier, requested, c.replicaLog)
	switch {
	case err == nil && start != nil:
		return c.log.Tiering().Restart(*start)
	case errors.Is(err, follower.ErrDiverged):
		return nil // The next fetch truncates the copy.
	case required:
		return err
	default:
		return nil // The leader's disk has the next records. If the connection has failed, the next fetch reports that.
	}
}

// wait blocks until the follower throttle allows the next fetch. It returns ErrLeaderChanged if the leader or its epoch has changed.
func (c *fetchedCopy) wait(ctx context.Context) error {
	for {
		if state := c.r.assigned(); state == nil || state.Leader != c.leader || state.LeaderEpoch != c.follower.Epoch() {
			return ErrLeaderChanged
		}
		pause := c.r.client.Throttle.Exceeded(c.r.p.Name())
		if ctx.Err() != nil || pause == 0 {
			return ctx.Err()
		}
		loop.Sleep(ctx, c.r.client.Clock, pause)
	}
}

// fetched is the outcome of one fetch.
type fetched struct {
	// matched is true if the leader has accepted the end of the copy as part of its own log. Otherwise the copy was truncated and may need to be truncated
	// further, and the other fields are not set.
	matched       bool
	bytes         int
	highWatermark kafka.Offset
}

// fetch sends one fetch and applies the response to the copy.
func (c *fetchedCopy) fetch(ctx context.Context) (fetched, error) {
	if err := c.wait(ctx); err != nil {
		return fetched{}, err
	}
	requested, err := c.nextFetch()
	if err != nil {
		return fetched{}, err
	}
	requested.Note, requested.Noted = c.log.Deletions().Note(), true // A note identifies the copy as a replica, although it may fetch as a consumer.
	a, records, err := c.request(ctx, requested)
	if err != nil {
		return fetched{}, err
	}
	r := c.r
	d, ok := c.follower.HandleResponse(requested, a, follower.PositionOf(c.log), follower.EpochEndsOf(c.log))
	if !ok {
		return fetched{}, ErrLeaderChanged
	}
	if c.fromFollower && (a.Note == nil || d.Truncate || d.Restart || d.Rebuild) { // Without a note, the source's purges are unknown.
		return fetched{}, errCannotContinue
	}
	if !c.log.HasSpaceFor(storage.Moves, len(records)) {
		if c.replicaLog != nil && c.log.LogEnd() >= a.HighWatermark {
			return fetched{}, errWaitsForSpace
		}
		return fetched{}, ErrFull
	}
	if err = r.guard.Preserve(c.log, d.DiscardsFrom, d.Discards); err == nil {
		err = follower.ApplyChange(c.log, d, records, r.client.Clock.Now().UnixMilli(), func() { c.log.SetHighWatermark(d.HighWatermark) })
	}
	switch {
	case err != nil:
		return fetched{}, err
	case d.Rebuild:
		c.follower.Rebuilt()
		return fetched{}, c.resumeOrRestart(ctx, a.Note)
	case a.OutOfRange || a.Diverging.Epoch != kafka.NoEpoch:
		return fetched{}, nil
	}
	r.client.Throttle.Count(r.p.Name(), len(records))
	return fetched{matched: true, bytes: len(records), highWatermark: a.HighWatermark}, nil
}

// request sends a fetch and converts the response into the input for the core.
func (c *fetchedCopy) request(ctx context.Context, requested core.FetchRequest) (core.FetchResponse, []byte, error) {
	p, err := c.source.Fetch(ctx, requested, c.replicaLog)
	if err != nil {
		return core.FetchResponse{}, nil, err
	}
	switch code := errcode.Code(p.ErrorCode); code {
	case errcode.None:
		return follower.ResponseOf(p), p.RecordBatches, nil
	case errcode.OffsetOutOfRange:
		a, err := c.source.OutOfRange(ctx, core.NoteIn(&p.UnknownTags))
		if err == nil && !a.OutOfRange {
			err = fmt.Errorf("leader %d did not report its log start offset", c.leader)
		}
		return a, nil, err
	case errcode.FencedLeaderEpoch, errcode.UnknownLeaderEpoch, errcode.NotLeaderOrFollower:
		return core.FetchResponse{}, nil, ErrLeaderChanged
	default:
		return core.FetchResponse{}, nil, fmt.Errorf("leader %d rejected the fetch: %w", c.leader, code.Err())
	}
}
