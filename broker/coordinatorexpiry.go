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
func shareRestoreWindow(own *config.Broker) time.Duration {
	if own.RestoreWindow == 0 {
		return 0
	}
	return max(own.RestoreWindow, own.RestoreWindow+confirmationLifetime(own)) // The sum can overflow.
}

// confirmCoordinators passes confirmations to the coordinators until ctx is done.
func (b *Broker) confirmCoordinators(ctx context.Context) {
	const timeout, retry = 30 * time.Second, 5 * time.Second
	own := b.cfg.Node.Broker
	for {
		requested, pause := time.Now(), confirmationInterval(own)
		attempt, cancel := context.WithTimeout(ctx, timeout)
		c, err := b.confirmMetadata(attempt)
		if cancel(); err != nil { // Health already reports a broker that cannot reach a controller.
			pause = min(pause, retry)
		} else {
			for _, r := range b.stateLogs {
				r.Confirm(c.NowMs, confirmationLifetime(own)-time.Since(requested))
			}
			periodic.CoordinatorConfirmation.Done()
		}
		if !clock.Sleep(ctx, pause) {
			return
		}
	}
}
