package rebuild

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
)

// Each replica purges tombstones at its own times, so a new leader usually cannot continue a copy that ends below its last purge (see deletion.Purge). The
// previous leader still can. The copy therefore fetches committed records from a follower, by the rules that apply to a leader, until it has passed that purge.

const (
	// The previous leader may be restarting. A copy waits for it as long as starting over would take at recopyBytesPerSecond, but at most maxFollowerWait.
	recopyBytesPerSecond  = 50 << 20
	maxFollowerWait       = 5 * time.Minute
	followerRetryInterval = time.Second
)

var (
	errCannotContinue = errors.New("the replica's log does not continue the copy")
	errNoProgress     = errors.New("the replica has sent no further records")
)

// resumeOrRestart handles a copy that the leader cannot continue. leader is the note in its response, or nil.
func (c *fetchedCopy) resumeOrRestart(ctx context.Context, leader *deletion.Note) error {
	if leader != nil && leader.Purge.End > c.log.LogEnd() && !c.log.Deletions().Note().Overcompacted() {
		if passed, err := c.passPurge(ctx, leader.Purge.End); passed || err != nil {
			return err
		}
	}
	c.r.client.Log.Info("repair copy has missed tombstones or was compacted beyond a truncation, restarting the copy", "partition", c.r.p.Name())
	return c.log.TruncateFullyAndStartAt(0)
}

// passPurge extends the copy from the in-sync followers, and reports whether it has reached an offset.
func (c *fetchedCopy) passPurge(ctx context.Context, end kafka.Offset) (passed bool, _ error) {
	clock := c.r.client.Clock
	for advanced := clock.Now(); ; loop.Sleep(ctx, clock, followerRetryInterval) {
		before := c.log.LogEnd()
		worthWaiting, err := c.tryFollowers(ctx, end)
		if err == nil {
			err = c.wait(ctx) // A cancellation or another election must not discard the copy.
		}
		if err != nil || c.log.LogEnd() >= end {
			return err == nil, err
		}
		if c.log.LogEnd() > before {
			advanced = clock.Now()
		}
		if !worthWaiting || clock.Now().Sub(advanced) >= min(time.Duration(c.log.Size()/recopyBytesPerSecond)*time.Second, maxFollowerWait) {
			return false, nil
		}
	}
}

// tryFollowers fetches from each in-sync follower until the copy has reached an offset. It reports whether a follower might continue the copy later.
func (c *fetchedCopy) tryFollowers(ctx context.Context, end kafka.Offset) (worthWaiting bool, _ error) {
	state := c.r.assigned()
	if state == nil {
		return false, ErrLeaderChanged
	}
	for _, id := range state.Replicas {
		switch {
		case id == c.r.client.Self || id == c.leader || c.log.LogEnd() >= end:
		case !slices.Contains(state.ISR, id):
			worthWaiting = worthWaiting || !slices.Contains(state.Adding, id)
		default:
			err := c.fetchFromFollower(ctx, id, end)
			if errors.Is(err, ErrFull) {
				return false, err
			}
			worthWaiting = worthWaiting || !errors.Is(err, errCannotContinue)
		}
	}
	return worthWaiting, nil
}

// fetchFromFollower fetches as a consumer until the copy has reached an offset.
func (c *fetchedCopy) fetchFromFollower(ctx context.Context, id kafka.BrokerID, end kafka.Offset) error {
	source, err := c.r.client.Open(ctx, id, c.r.p, c.follower.Epoch())
	if err != nil {
		return err
	}
	defer source.Close()
	other := fetchedCopy{r: c.r, log: c.log, leader: c.leader, source: source, follower: core.NewFollower(c.follower.Epoch()), fromFollower: true}
	for before := c.log.LogEnd(); before < end; before = c.log.LogEnd() {
		got, err := other.fetch(ctx)
		if err != nil {
			return err
		}
		if c.log.LogEnd() == before {
			return errNoProgress
		}
		c.r.Pace(ctx, got.bytes)
	}
	return nil
}
