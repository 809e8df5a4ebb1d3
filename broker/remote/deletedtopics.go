package remote

import (
	"maps"
	"sync"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
)

// countdownSaveInterval is how often the remaining windows are saved. A crash extends them by at most this time.
const countdownSaveInterval = 10 * time.Minute

// deletedTopics is the durable form of core.DeletedTopics. It is safe for concurrent use.
type deletedTopics struct {
	cfg Config

	mu     sync.Mutex
	topics core.DeletedTopics
	// saved is the stored list, and savedAt the time at which it was written.
	saved   core.DeletedTopics
	savedAt time.Time
	// advancedAt is the time up to which the windows have been counted down.
	advancedAt time.Time
}

// loadDeletedTopics merges the lists of the log directories. The longest window applies, because a disk that was offline has missed a restore. A lost list
// loses no data: other brokers delete the segments, or a health check reports them.
func loadDeletedTopics(cfg Config) *deletedTopics {
	d := &deletedTopics{cfg: cfg, topics: core.DeletedTopics{}, advancedAt: time.Now()}
	for _, v := range cfg.DeletedTopics {
		var topics core.DeletedTopics
		if err := v.Load(&topics); err != nil {
			cfg.Logger.Warn("ignoring an unreadable list of deleted tiered topics", "error", err)
			continue
		}
		for id, t := range topics {
			if other, ok := d.topics[id]; !ok || t.LeftMs > other.LeftMs {
				d.topics[id] = t
			}
		}
	}
	d.saved = maps.Clone(d.topics)
	return d
}

// apply records the topics that an image created and deleted. A created topic is in the list if it was restored.
func (d *deletedTopics) apply(created, deleted []kafka.TopicID) {
	if len(created)+len(deleted) == 0 {
		return
	}
	d.update(func(topics core.DeletedTopics) {
		for _, id := range created {
			delete(topics, id)
		}
		for _, id := range deleted {
			topics.Deleted(id, d.cfg.RestoreWindow().Milliseconds())
		}
	})
}

// update changes the list and saves it. A failure is retried by advance.
func (d *deletedTopics) update(change func(core.DeletedTopics)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(d.topics)
	d.save()
}

// advance counts the windows down to the current time. absent lists the topics that have remote segments but are not in the metadata.
func (d *deletedTopics) advance(absent map[kafka.TopicID]bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	d.topics.Advance(now.Sub(d.advancedAt).Milliseconds(), d.cfg.RestoreWindow().Milliseconds(), absent)
	if d.advancedAt = now; now.Sub(d.savedAt) >= aging.Scale(countdownSaveInterval) {
		d.save()
	}
}

func (d *deletedTopics) verdict(id kafka.TopicID, first bool) core.Verdict {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.topics.Verdict(id, first)
}

// save writes the list if it differs from the stored one. d.mu must be held.
func (d *deletedTopics) save() {
	if maps.Equal(d.topics, d.saved) {
		return
	}
	stored := false // One copy is enough, so that a failed disk does not cause endless retries.
	for _, v := range d.cfg.DeletedTopics {
		if err := v.Store(d.topics); err != nil {
			d.cfg.Logger.Warn("cannot save the list of deleted tiered topics", "error", err)
		} else {
			stored = true
		}
	}
	if !stored {
		d.savedAt = time.Time{}
		return
	}
	d.saved, d.savedAt = maps.Clone(d.topics), time.Now()
}
