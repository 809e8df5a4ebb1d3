package logdirs

import (
	"slices"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// A purge is not in the metadata log. Each broker remembers the latest ones, for the deletions that it has yet to apply and for the brokers that were down.

// MaxPurged is the number of purged topics that the broker remembers. An older purge that a broker has missed ends with the restore window.
const MaxPurged = 1000

// PurgedTopic is the purge of one deletion of a topic. A restored topic keeps its ID, so the ID alone does not identify a deletion.
type PurgedTopic struct {
	TopicID kafka.TopicID `json:"topic_id"`
	// MetadataOffset is the metadata offset that a broker had applied when it received the purge. Any later restore has a higher offset.
	MetadataOffset kafka.Offset `json:"metadata_offset"`
	// Erases is true if the purge also covers set-aside records and backups. The purges of release 0.10.0 did not.
	Erases bool `json:"erases,omitempty"`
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
func (r *Retained) Purge(p PurgedTopic) { r.purge(p, func(*RetainedLog) bool { return true }) }

// LearnPurge is like Purge for a purge that another broker reports. It skips the logs of later deletions.
func (r *Retained) LearnPurge(p PurgedTopic) { r.purge(p, p.covers) }

func (r *Retained) purge(p PurgedTopic, selected func(*RetainedLog) bool) {
	r.each(p.TopicID, func(k *retainedEntry) {
		if selected(&k.RetainedLog) {
			k.untilMs = k.heldUntilMs
		}
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.purgedChanged = r.notePurged(p) || r.purgedChanged
}

// notePurged adds a purge to the list, and reports whether the list has changed. r.mu must be held unless r is not shared yet.
func (r *Retained) notePurged(p PurgedTopic) bool {
	if at := slices.IndexFunc(r.purged, func(other PurgedTopic) bool { return other.TopicID == p.TopicID }); at >= 0 {
		old := r.purged[at]
		if p.MetadataOffset, p.Erases = max(p.MetadataOffset, old.MetadataOffset), p.Erases || old.Erases; p == old {
			return false
		}
		r.purged = slices.Delete(r.purged, at, at+1)
	}
	if r.purged = append(r.purged, p); len(r.purged) > MaxPurged {
		r.purged = slices.Clone(r.purged[1:])
	}
	return true
}

// ForgetPurges removes the topics that exist again from the list.
func (r *Retained) ForgetPurges(exists func(PurgedTopic) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := len(r.purged)
	r.purged = slices.DeleteFunc(r.purged, exists)
	r.purgedChanged = r.purgedChanged || len(r.purged) != before
}

// Purges returns the topics that were purged most recently.
func (r *Retained) Purges() Purges {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Clone(r.purged)
}

// Erasing returns the topics whose other copies a purge covers. It omits a topic that has been restored and deleted again since.
func (r *Retained) Erasing() (ids []kafka.TopicID) {
	purges := r.Purges()
	if len(purges) == 0 {
		return nil
	}
	deletedAt := map[kafka.TopicID]kafka.Offset{}
	for _, k := range r.List() {
		deletedAt[k.TopicID] = max(deletedAt[k.TopicID], k.MetadataOffset)
	}
	for _, p := range purges {
		if p.Erases && deletedAt[p.TopicID] <= p.MetadataOffset {
			ids = append(ids, p.TopicID)
		}
	}
	return ids
}

func (r *Retained) isPurged(k *RetainedLog) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.purged.Covers(k)
}

// loadPurged reads the list of a log directory. If it is lost, deleted topics only get their usual restore window.
func (r *Retained) loadPurged(dir *directory) {
	var topics Purges
	if err := r.valueIn(dir, sidecar.PurgedTopics).Load(&topics); err != nil || dir.journal.ValuesLost {
		r.purgedChanged = true // The other directories restore the list.
		return
	}
	for _, topic := range topics {
		r.notePurged(topic)
	}
}

// savePurged writes the list to every log directory if it has changed. It must not be called concurrently with itself.
func (r *Retained) savePurged() {
	r.mu.Lock()
	changed := r.purgedChanged
	r.purgedChanged = false
	r.mu.Unlock()
	if !changed {
		return
	}
	for dir := range r.online {
		if err := r.valueIn(dir, sidecar.PurgedTopics).Store(r.Purges()); err != nil {
			r.o.Logger.Warn("cannot save the list of purged topics", "path", dir.Path, "error", err)
		}
	}
}
