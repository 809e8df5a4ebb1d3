package core

import logcore "kvorum/broker/coordinator/statelog/core"

// These limits bound the IDs that one expiration step scans and removes, so that client requests can run between steps.
const (
	maxScannedPerStep = 20_000
	maxExpiredPerStep = 500
)

// expire removes idle transactional IDs that have expired, scanning from the given ID (removeExpiredTransactionalIds). It schedules the rest of the
// scan immediately or, if the scan is finished, a new scan after the cleanup interval.
func (t *step) expire(from string) {
	var expired []string
	scanned, next := 0, ""
	t.entries.Ascend(from, func(id string, e *entry) bool {
		if scanned == maxScannedPerStep || len(expired) == maxExpiredPerStep {
			next = id
			return false
		}
		scanned++
		if e.idle() && !t.inDoubt(e) && e.updateMs <= t.env.ConfirmedMs()-t.world.ExpirationMs {
			expired = append(expired, id)
		}
		return true
	})
	t.out.Splittable = true
	for _, id := range expired {
		t.entries.Delete(id)
		t.write(logcore.Record{Key: key(id)})
	}
	after := t.world.ExpiryCheckMs
	if next != "" {
		after = 1
	}
	t.timer(expiryTimer, next, after)
}

func (e *entry) idle() bool { return !e.open() && !e.ending() }
