// Package metadata works on copies of the metadata log. Open reads a log or checkpoint on disk, and Fetch downloads the log of a running cluster.
// CreateBackup saves the current state. Import and Export convert between the directories of Apache Kafka and kvorum controllers, and Recovery creates a
// new quorum after a majority is lost.
//
// Package admin exports the same operations under names that are stable across releases.
package metadata
