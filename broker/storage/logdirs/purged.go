package logdirs

import (
	"encoding/json"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// A purge is not in the metadata log. Each broker remembers the latest ones, for the deletions that it has yet to apply and for the brokers that were down.

const (
	// purgedFile lists the IDs of purged topics in a log directory, oldest first (docs/internals/formats/partition-directory.md).
	purgedFile = "kvorum-purged-topics"
	// MaxPurged is the number of purged topics that the broker remembers. An older purge that a broker has missed ends with the restore window.
	MaxPurged = 1000
	// maxPurgedFile is enough for MaxPurged IDs.
	maxPurgedFile = 64 << 10
)

// Purge schedules the retained logs of deleted topics for deletion. Logs that Hold protects remain until the hold is released. If this broker has not
// learned of a topic's deletion yet, it will not retain the logs.
func (d *Dirs) Purge(topic kafka.TopicID) {
	d.eachRetained(topic, func(k *retainedEntry) { k.untilMs = k.heldUntilMs })
	d.mu.Lock()
	defer d.mu.Unlock()
	d.notePurged(topic)
	d.purgedChanged = true
}

// notePurged adds a topic to the list. d.mu must be held unless d is not shared yet.
func (d *Dirs) notePurged(topic kafka.TopicID) {
	if slices.Contains(d.purgedTopics, topic) {
		return
	}
	if d.purgedTopics = append(d.purgedTopics, topic); len(d.purgedTopics) > MaxPurged {
		d.purgedTopics = slices.Clone(d.purgedTopics[1:])
	}
}

// ForgetPurges removes the topics that exist again from the list, so that their next deletion has a restore window.
func (d *Dirs) ForgetPurges(exists func(kafka.TopicID) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := len(d.purgedTopics)
	d.purgedTopics = slices.DeleteFunc(d.purgedTopics, exists)
	d.purgedChanged = d.purgedChanged || len(d.purgedTopics) != before
}

// PurgedTopics returns the topics that were purged most recently.
func (d *Dirs) PurgedTopics() []kafka.TopicID {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.Clone(d.purgedTopics)
}

// loadPurged reads the list of a log directory. If the file is unreadable, deleted topics only get their usual restore window.
func (d *Dirs) loadPurged(dir *directory) {
	var topics []kafka.TopicID
	if text, err := vfs.ReadStart(d.o.FS, d.o.FS.PathJoin(dir.Path, purgedFile), maxPurgedFile); err == nil && json.Unmarshal(text, &topics) == nil {
		for _, topic := range topics {
			d.notePurged(topic)
		}
	}
}

// savePurged writes the list to every log directory if it has changed. It must not be called concurrently with itself.
func (d *Dirs) savePurged() {
	d.mu.Lock()
	changed := d.purgedChanged
	d.purgedChanged = false
	d.mu.Unlock()
	for _, dir := range d.dirs {
		if !changed || dir.offline() != nil {
			continue
		}
		if err := d.writeJSON(d.o.FS.PathJoin(dir.Path, purgedFile), d.PurgedTopics(), true); err != nil {
			d.checkFsync(dir, err)
			d.o.Logger.Warn("cannot save the list of purged topics", "path", dir.Path, "error", err)
		}
	}
}
