// Package metadata works on copies of the metadata log. Call [Open] to read a log or checkpoint on disk, [Fetch] to download the log of a running cluster,
// and [CreateBackup] to save the current state. [Import] and [Export] convert between the directories of Apache Kafka and kvorum controllers, and
// [Recovery] creates a new quorum after a majority is lost.
package metadata
