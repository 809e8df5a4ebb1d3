package remote

import (
	"errors"
	"io/fs"
	"maps"
	"sync"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
)

// countdownSaveInterval is how often the remaining windows are saved. A crash extends them by at most this time.
const countdownSaveInterval = 10 * time.Minute

// deletedTopics is the durable form of core.DeletedTopics. It is safe for concurrent use.
type deletedTopics struct {
	cfg Config
	dir sidecar.Dir

	mu     sync.Mutex
	topics core.DeletedTopics
	// saved is the content of the file, and savedAt the time at which it was written.
	saved   core.DeletedTopics
	savedAt time.Time
	// advancedAt is the time up to which the windows have been counted down.
	advancedAt time.Time
}

// deletedTopicsDocument is the content of sidecar.DeletedTieredTopics.
type deletedTopicsDocument struct {
	Version int                `json:"version"`
	Topics  core.DeletedTopics `json:"topics"`
}

// loadDeletedTopics starts with an empty list if the file is unreadable. That loses no data: other brokers delete the segments, or a health check
// reports them.
func loadDeletedTopics(cfg Config) *deletedTopics {
	d := &deletedTopics{cfg: cfg, dir: sidecar.Dir{FS: cfg.FS, Path: cfg.Dir}, topics: core.DeletedTopics{}, advancedAt: time.Now()}
	var document deletedTopicsDocument
	switch err := d.dir.Load(sidecar.DeletedTieredTopics, &document); {
	case err == nil && document.Version == 1:
		maps.Copy(d.topics, document.Topics)
	case !errors.Is(err, fs.ErrNotExist):
		cfg.Logger.Warn("ignoring an unreadable list of deleted tiered topics", "path", d.path(), "version", document.Version, "error", err)
	}
	d.saved = maps.Clone(d.topics)
	return d
}

func (d *deletedTopics) path() string { return d.dir.At(sidecar.DeletedTieredTopics.Name) }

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
			topics.Deleted(id, d.cfg.RestoreWindow.Milliseconds())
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
	d.topics.Advance(now.Sub(d.advancedAt).Milliseconds(), d.cfg.RestoreWindow.Milliseconds(), absent)
	if d.advancedAt = now; now.Sub(d.savedAt) >= aging.Scale(countdownSaveInterval) {
		d.save()
	}
}

func (d *deletedTopics) verdict(id kafka.TopicID, first bool) core.Verdict {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.topics.Verdict(id, first)
}

// save writes the list if it differs from the file. d.mu must be held.
func (d *deletedTopics) save() {
	if maps.Equal(d.topics, d.saved) {
		return
	}
	if err := d.dir.Store(sidecar.DeletedTieredTopics, deletedTopicsDocument{Version: 1, Topics: d.topics}); err != nil {
		d.cfg.Logger.Warn("cannot save the list of deleted tiered topics", "path", d.path(), "error", err)
		d.savedAt = time.Time{}
		return
	}
	d.saved, d.savedAt = maps.Clone(d.topics), time.Now()
}
