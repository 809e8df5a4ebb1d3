// Package catchup tests that an Apache Kafka or kvorum broker catches up from kvorum's controllers after it was offline while the metadata log grew
// or was truncated to a snapshot. It also tests that a kvorum broker starts from its own snapshot, and without any local metadata, and that
// a standby controller starts from a snapshot.
package catchup
