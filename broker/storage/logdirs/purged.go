package logdirs

import (
	"slices"

	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// A purge is not in the metadata log. Each broker remembers the latest ones, for the deletions that it has yet to apply and for the brokers that were down.

const (
	// MaxPurged is the number of purged topics that the broker remembers. An older purge that a broker has missed ends with the restore window.
	MaxPurged = 1000
)

// PurgedTopic is the purge of one deletion of a topic. A restored topic keeps its ID, so the ID alone does not identify a deletion.
type PurgedTopic struct {
	TopicID kafka.TopicID `json:"topic_id"`
	// MetadataOffset is the metadata offset that a broker had applied when it received the purge. Any later restore has a higher offset.
	MetadataOffset kafka.Offset `json:"metadata_offset"`
}

// covers reports whether the purge was made for the deletion of a log, or for a later deletion.
func (p PurgedTopic) covers(k *RetainedLog) bool {
	return p.TopicID == k.TopicID && 0 < k.MetadataOffset && k.MetadataOffset <= p.MetadataOffset
}

// Purges is a list of purges, oldest first. It has at most one for each topic.
type Purges []PurgedTopic

// Covers reports whether a log has been purged.
func (all Purges) Covers(k *RetainedLog) bool {
	return slices.ContainsFunc(all, func(p PurgedTopic) bool { return p.covers(k) })
}

// Purge schedules all retained logs of a topic for deletion, at an operator's request. Logs that Hold protects remain until the hold is released.
func (d *Dirs) Purge(p PurgedTopic) { d.purge(p, func(*RetainedLog) bool { return true }) }

// LearnPurge is like Purge for a purge that another broker reports. It skips the logs of later deletions.
func (d *Dirs) LearnPurge(p PurgedTopic) { d.purge(p, p.covers) }

func (d *Dirs) purge(p PurgedTopic, selected func(*RetainedLog) bool) {
	d.eachRetained(p.TopicID, func(k *retainedEntry) {
		if selected(&k.RetainedLog) {
			k.untilMs = k.heldUntilMs
		}
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.purgedChanged = d.notePurged(p) || d.purgedChanged
}

// notePurged adds a purge to the list, and reports whether the list has changed. d.mu must be held unless d is not shared yet.
func (d *Dirs) notePurged(p PurgedTopic) bool {
	if at := slices.IndexFunc(d.purgedTopics, func(other PurgedTopic) bool { return other.TopicID == p.TopicID }); at >= 0 {
		if d.purgedTopics[at].MetadataOffset >= p.MetadataOffset {
			return false
		}
		d.purgedTopics = slices.Delete(d.purgedTopics, at, at+1)
	}
	if d.purgedTopics = append(d.purgedTopics, p); len(d.purgedTopics) > MaxPurged {
		d.purgedTopics = slices.Clone(d.purgedTopics[1:])
	}
	return true
}

// ForgetPurges removes the topics that exist again from the list.
func (d *Dirs) ForgetPurges(exists func(PurgedTopic) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := len(d.purgedTopics)
	d.purgedTopics = slices.DeleteFunc(d.purgedTopics, exists)
	d.purgedChanged = d.purgedChanged || len(d.purgedTopics) != before
}

// PurgedTopics returns the topics that were purged most recently.
func (d *Dirs) PurgedTopics() Purges {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.Clone(d.purgedTopics)
}

// loadPurged reads the list of a log directory. If the file is unreadable, deleted topics only get their usual restore window.
func (d *Dirs) loadPurged(dir *directory) {
	var topics Purges
	text, err := d.sidecars(dir, "").Read(sidecar.PurgedTopics)
	if err != nil {
		return
	}
	if err := textsum.Unmarshal(text, &topics); err != nil {
		d.o.Logger.Warn("replacing the corrupt list of purged topics", "path", dir.Path, "error", err)
		d.purgedChanged = true
		return
	}
	for _, topic := range topics {
		d.notePurged(topic)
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
		if err := d.sidecars(dir, "").Store(sidecar.PurgedTopics, d.PurgedTopics()); err != nil {
			d.checkFsync(dir, err)
			d.o.Logger.Warn("cannot save the list of purged topics", "path", dir.Path, "error", err)
		}
	}
}
