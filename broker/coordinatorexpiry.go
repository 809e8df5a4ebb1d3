package broker

import (
	"context"
	"time"

	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/periodic"
)

// The coordinators remove offsets, groups, transactional IDs and the state of deleted topics by age. They measure that age with the latest confirmed time,
// so one node's wrong clock expires nothing, and nothing expires while no controller responds.

// confirmationInterval returns how often the coordinators get a confirmation. Expiration is at most this much later than it would be by the local clock.
func confirmationInterval(own *config.Broker) time.Duration {
	interval := min(time.Minute, own.Group.RetentionCheck, own.Transactions.ExpiryCheck)
	if own.RestoreWindow > 0 {
		interval = min(interval, own.RestoreWindow/4)
	}
	return max(interval, 100*time.Millisecond)
}

// confirmationLifetime returns how long after its request a confirmation counts as current. It lasts until the next one has arrived.
func confirmationLifetime(own *config.Broker) time.Duration {
	return 2*confirmationInterval(own) + time.Second
}

// shareRestoreWindow returns how long the coordinators retain the share group state of a deleted topic. A confirmation that is current at the end of that
// time was requested after the topic's restore window, so the metadata shows whether the topic was restored.
func (b *Broker) shareRestoreWindow() time.Duration {
	window := b.restoreWindow()
	if window == 0 {
		return 0
	}
	return max(window, window+confirmationLifetime(b.cfg.Node.Broker)) // The sum can overflow.
}

// restoreWindow returns the value of kvorum.topic.restore.window.ms that is in effect.
func (b *Broker) restoreWindow() time.Duration { return b.layers.Load().RestoreWindow() }

// confirmCoordinators passes confirmations to the coordinators until ctx is done.
func (b *Broker) confirmCoordinators(ctx context.Context) {
	const timeout, retry = 30 * time.Second, 5 * time.Second
	for {
		pause := confirmationInterval(b.cfg.Node.Broker)
		if b.confirmCoordinatorsOnce(ctx, timeout) != nil { // Health already reports a broker that cannot reach a controller.
			pause = min(pause, retry)
		}
		if !clock.Sleep(ctx, pause) {
			return
		}
	}
}

func (b *Broker) confirmCoordinatorsOnce(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	requested := time.Now()
	c, err := b.confirmMetadata(ctx)
	if err != nil {
		return err
	}
	for _, r := range b.stateLogs {
		r.Confirm(c.NowMs, c.MaxLagMs, confirmationLifetime(b.cfg.Node.Broker)-time.Since(requested))
	}
	periodic.CoordinatorConfirmation.Done()
	return nil
}

// initCoordinatorTime gives the coordinators a time before the broker serves clients, because state with the timestamps of a slow clock would expire early.
// Without a confirmation, the last metadata record is the only evidence of another clock.
func (b *Broker) initCoordinatorTime(ctx context.Context, withoutQuorum bool) {
	const timeout = 2 * time.Second
	if withoutQuorum || b.confirmCoordinatorsOnce(ctx, timeout) != nil {
		for _, r := range b.stateLogs {
			r.AssumeTime(max(time.Now().UnixMilli(), b.visible.Load().At().TimestampMs))
		}
	}
}
