// Package strays removes the logs that a broker should have deleted while it was down, and reports the ones that it keeps. It also applies purges and
// DeleteRecords requests to those logs and to set-aside records.
//
// Package replica renames every log that the metadata does not account for to a stray. The Collector looks for proof that a stray is obsolete: the
// record that deleted its topic, or a leader that has committed all of its records. The rules are in package deletion.
package strays

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/batcher"
	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/setaside"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/metadatalog/image"
)

const (
	// The pause between two passes doubles from minInterval to maxInterval, and starts over when the number of strays changes.
	minInterval = time.Second
	maxInterval = 8 * time.Second
	// requestTimeout limits a confirmation, and a request to another broker.
	requestTimeout = 10 * time.Second
)

// Config holds the dependencies of a Collector.
type Config struct {
	Self kafka.BrokerID
	Dirs *logdirs.Dirs
	// SetAside holds the records that replicas have truncated. Erased returns the deletion.State.Erased of this broker's replica, if it has one.
	SetAside *setaside.Store
	Erased   func(kafka.TopicPartition, kafka.TopicID) deletion.Proof
	// RestoreWindow returns kvorum.topic.restore.window.ms.
	RestoreWindow func() time.Duration
	// Image returns the image that the broker has applied. WithImage calls a function with that image, and applies no other image in the meantime.
	Image     func() *image.Image
	WithImage func(func(*image.Image))
	// Confirm returns once the broker has applied everything that the controllers had committed before the call.
	Confirm func(context.Context) (deletion.Confirmation, error)
	// Retention returns a topic's retention in the image that the broker has applied.
	Retention func(topic string) deletion.Policy
	History   History
	Dial      batcher.Dial
	// HighWatermarks queries the leaders of partitions.
	HighWatermarks func(context.Context, []kafka.TopicPartition) ([]kafka.Offset, []error)
	Logger         *slog.Logger
}

// Collector decides on the strays and the retained logs of one broker. Run owns all of its state.
type Collector struct {
	cfg       Config
	deletions deletions
	purges    purges
	// leadersDue is the time of the next query for the leaders' DeleteRecords requests. erasing is held while one is applied, also outside Run.
	leadersDue time.Time
	erasing    sync.Mutex
	// prefixes has the strays whose first records the leader lacks, by ID. Run replaces the map, and Problems reads it.
	prefixes atomic.Pointer[map[string]measuredPrefix]
}

// New returns a Collector. It does nothing before Run.
func New(cfg Config) *Collector {
	return &Collector{cfg: cfg, deletions: deletions{history: cfg.History}}
}

// Run makes passes until ctx is done.
func (c *Collector) Run(ctx context.Context) {
	var due time.Time
	interval, passes, count := backoff.Schedule{Initial: minInterval, Max: maxInterval}, 0, 0
	for clock.Sleep(ctx, minInterval) {
		if now := len(c.cfg.Dirs.Strays.List()); now != count {
			passes, count, due = 0, now, time.Time{}
		}
		if c.cfg.Image().At().Offset < 0 || time.Now().Before(due) {
			continue
		}
		err := c.pass(ctx)
		periodic.StrayCheck.DoneIf(err == nil)
		if err != nil && ctx.Err() == nil {
			c.cfg.Logger.Warn("cannot finish the check of stray and retained logs, will retry", "error", err)
		}
		passes++
		due = time.Now().Add(interval.Delay(passes))
	}
}

func (c *Collector) pass(ctx context.Context) error {
	strays := slices.DeleteFunc(c.cfg.Dirs.Strays.Inspect(), func(a storage.SetAside) bool { return a.TopicID.IsZero() })
	err := c.collectDeleted(ctx, strays)
	if err == nil { // Otherwise it is unknown which strays belong to a later deletion than the purge.
		err = c.erasePurged(ctx)
	}
	return errors.Join(err, c.collectSuperseded(ctx, strays), c.eraseRequested(ctx), c.releaseHolds(ctx), c.forgetPurges(ctx))
}

// confirmed calls act with an image that has everything that the controllers had committed before the call, and with the confirmed time. It does nothing
// if no controller responds, which the broker reports elsewhere.
func (c *Collector) confirmed(ctx context.Context, act func(im *image.Image, nowMs int64) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if confirmation, failed := c.cfg.Confirm(ctx); failed == nil {
		c.cfg.WithImage(func(im *image.Image) { err = act(im, confirmation.NowMs) })
	}
	return err
}

// collectDeleted handles the strays of deleted topics, and the purges that this broker has missed.
func (c *Collector) collectDeleted(ctx context.Context, strays []storage.SetAside) error {
	im := c.cfg.Image()
	absent := map[kafka.TopicID]bool{}
	for _, a := range strays {
		if im.Topic(a.TopicID) == nil {
			absent[a.TopicID] = true
		}
	}
	err := c.deletions.find(absent, im.At().Offset+1)
	c.learnPurges(ctx, im)
	if plan := c.planDeleted(strays, im); err != nil || len(plan.remove)+len(plan.retain) == 0 {
		return err
	}
	return c.confirmed(ctx, func(im *image.Image, _ int64) error {
		// The topic may have been restored and deleted again in the meantime, which starts a new window.
		if err := c.deletions.find(absent, im.At().Offset+1); err != nil {
			return err
		}
		plan := c.planDeleted(strays, im)
		c.cfg.Logger.Info("found the deletion of the topics of stray logs", "removed", len(plan.remove), "retained", len(plan.retain))
		return errors.Join(c.cfg.Dirs.Strays.Remove(plan.remove...), c.cfg.Dirs.Strays.Retain(c.cfg.RestoreWindow().Milliseconds(), plan.retain))
	})
}

// deletedPlan has the strays to remove and to retain, by ID.
type deletedPlan struct {
	remove []string
	retain map[string]logdirs.RetainedLog
}

type partitionKey struct {
	topic kafka.TopicID
	id    kafka.PartitionID
}

func (c *Collector) planDeleted(strays []storage.SetAside, im *image.Image) deletedPlan {
	plan := deletedPlan{retain: map[string]logdirs.RetainedLog{}}
	if len(c.deletions.found) == 0 {
		return plan
	}
	purged, retained := c.cfg.Dirs.Retained.Purges(), map[partitionKey]bool{}
	for _, k := range c.cfg.Dirs.Retained.List() {
		retained[partitionKey{k.TopicID, k.Partition}] = true
	}
	// Of several strays of a partition, the latest is the replica that the metadata describes.
	latestFirst := func(a, b storage.SetAside) int { return cmp.Compare(b.Stray.HighestEpoch, a.Stray.HighestEpoch) }
	for _, a := range slices.SortedStableFunc(slices.Values(strays), latestFirst) {
		found := c.deletions.found[a.TopicID]
		if found == nil || im.Topic(a.TopicID) != nil {
			continue
		}
		key, last := partitionKey{a.TopicID, a.Partition}, found.partitions[a.Partition]
		evidence := deletion.TopicDeletion{
			LeaderEpoch: kafka.NoEpoch,
			WindowMs:    c.cfg.RestoreWindow().Milliseconds(), KnownMs: time.Since(found.at).Milliseconds(),
		}
		if last != nil {
			evidence.Purged = purged.Covers(last)
			evidence.LeaderEpoch, evidence.Restorable = last.LeaderEpoch, slices.Contains(last.Replicas, c.cfg.Self) && !retained[key]
		}
		switch deletion.JudgeDeletedStray(a.Stray.Stray, evidence) {
		case deletion.RemoveStray:
			plan.remove = append(plan.remove, a.ID)
		case deletion.RetainStray:
			plan.retain[a.ID], retained[key] = *last, true
		}
	}
	return plan
}

// releaseHolds lets retained logs expire again after a restore that did not use them.
func (c *Collector) releaseHolds(ctx context.Context) error {
	asOfMs, found := c.cfg.Dirs.Retained.EndedHolds()
	if !found {
		return nil
	}
	return c.confirmed(ctx, func(im *image.Image, _ int64) error {
		c.cfg.Dirs.Retained.ReleaseHolds(asOfMs, func(topic kafka.TopicID, id kafka.PartitionID) bool {
			p := im.Partition(topic, id)
			return p != nil && slices.Contains(p.Replicas, c.cfg.Self) && !complete(p)
		})
		return nil
	})
}
