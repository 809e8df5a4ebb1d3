// Package tier defines the state of a replica's log with respect to tiered storage, and the description of the log that remote storage needs.
//
// Three sources tell whether a log has records in remote storage, and they can disagree:
//
//   - The topic's config can be out of date, because a broker may start from old metadata. It is only the default for a topic that the broker does not know.
//   - The mark in the manifest is durable before the first local segment is deleted, so it outlives a wrong config. A log from Apache Kafka has none.
//   - The metadata that a controller has confirmed is reliable, but is not always available.
//
// The two possible mistakes differ in cost. A tiered log that is taken for a local one starts at its first segment, and its remote records are then
// deleted. A local log that is taken for a tiered one only postpones its retention. One source therefore suffices to leave Local, and only the
// confirmed metadata can remove a mark or a presumption.
//
// The state is derived from Facts whenever it is needed, so it cannot become stale. The facts change as follows:
//
//	From                  Event                                                        To
//	Local                 The config enables tiered storage.                           Entering
//	Entering              A retention check or a deletion marks the log as tiered.     Tiered
//	Entering              The config changes back.                                     Local
//	(opening)             Only the checkpoint suggests remote records, and it is 0.    Unconfirmed
//	(opening)             The same with a positive offset (see recovery.Decide).       Presumed or Local
//	Presumed              The config enables tiered storage. The log is marked.        Tiered
//	Presumed              The metadata refutes it. The log start offset advances.      Leaving or Local
//	Tiered                The config no longer enables tiered storage.                 Unconfirmed
//	Unconfirmed           The metadata confirms that.                                  Leaving, Discarding or Stranded
//	Stranded              The config disables tiered storage explicitly.               Discarding
//	Discarding            Those configs are removed.                                   Stranded
//	Stranded              Retention or DeleteRecords deletes the remote records.       Leaving
//	Discarding            The leader deletes the remote records.                       Leaving
//	Discarding, Stranded  The replica is replaced with a copy that has the prefix.     Local
//	Leaving               A retention check removes the mark.                          Local
//	Unconfirmed or later  The config enables tiered storage again.                     Tiered
//	Leaving or later      The broker restarts, and its metadata is not confirmed yet.  Unconfirmed
//
// broker/storage/tiering.go decides presumptions and removes the mark. Any deletion or local retention check of a tiered log creates it.
//
//kvorum:pure
package tier

// State is the state of one log. In every state but Local, the log start offset does not follow the first segment, and the log applies no ordinary
// retention, because only the leader knows the ages and sizes of the remote records.
type State uint8

const (
	// Local means that nothing suggests records in remote storage.
	Local State = iota
	// Entering means that the config enables tiered storage, and the log has no mark yet. It has not deleted any segment that it still needs.
	Entering
	// Tiered means that the config enables tiered storage, and the log has a mark.
	Tiered
	// Presumed means that the log was opened without a mark, and its checkpoint is below its first segment. Either it is a tiered log from Apache Kafka
	// whose config is out of date, or ordinary retention overtook the checkpoint before a crash.
	Presumed
	// Unconfirmed means that the log has a mark, and only a config that may be out of date says that the topic is not tiered.
	Unconfirmed
	// Leaving means that the topic is not tiered, and the log has all of its records locally.
	Leaving
	// Discarding means that the operator has disabled tiered storage, and the log lacks its earliest records. The leader deletes them, unless it has them
	// locally. A follower then copies them.
	Discarding
	// Stranded is like Discarding, but no config calls for the deletion, so the remote records stay unreadable until retention expires them. Either the
	// configs were removed while the replica was offline, or the controllers have lost them.
	Stranded
)

// LacksPrefix reports whether the log starts before its local records although its topic is not tiered.
func (s State) LacksPrefix() bool { return s == Discarding || s == Stranded }

// Facts holds everything on which the state depends.
type Facts struct {
	// Enabled is true if the config enables tiered storage, whether or not this broker can reach the bucket. Disabled is true if it explicitly disables it.
	Enabled, Disabled bool
	// Marked is true if the manifest marks the log as tiered, and Prefix is true if it starts before its first segment.
	Marked, Prefix bool
	// Presumed is true from the opening of a log in that state until the metadata has decided.
	Presumed bool
	// TopicKnown is true if the metadata has the log's topic ID, so that the config is not merely the default.
	TopicKnown bool
}

// Local reports whether the state is Local, which never depends on the metadata.
func (f Facts) Local() bool { return !f.Enabled && !f.Marked && !f.Presumed }

// State returns the state that follows from the facts. confirmsUntiered reports whether up-to-date metadata shows that the topic is not tiered. It is called
// only for a log that was tiered, so the other logs pay nothing for it.
func (f Facts) State(confirmsUntiered func() bool) State {
	switch {
	case f.Local():
		return Local
	case f.Presumed:
		return Presumed
	case f.Enabled && f.Marked:
		return Tiered
	case f.Enabled:
		return Entering
	case f.Prefix && !f.TopicKnown || !confirmsUntiered():
		return Unconfirmed
	case !f.Prefix:
		return Leaving
	case f.Disabled:
		return Discarding
	}
	return Stranded
}
