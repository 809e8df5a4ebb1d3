// Package core assigns the records of a share-partition to members. A share-partition is one topic partition as seen by one share group
// (SharePartition in Apache Kafka, KIP-932). The package does no I/O: the owner of a Partition supplies the time, the log batches and the results of
// writes.
//
//	          Acquire                Acknowledge, Release, Expire
//	log ────▶ Available ──▶ Acquired ──▶ Acknowledged
//	              ▲            │    ╰──▶ Archived                  rejected, or delivery count limit reached
//	              ╰────────────╯    ╰──▶ Archiving ──▶ Archived    the same, through the dead-letter topic
//
// The in-flight records are those between the start offset and the end offset. Every record before the start offset is in a terminal state, and no
// record at or after the end offset has been delivered. An acknowledgement takes effect once the group's share coordinator has written it:
//
//	Acknowledge ─▶ Write ─▶ (share coordinator) ─▶ Written ─▶ response to the member
//
// Only one write is in flight at a time, and the next write includes all changes made in the meantime. Acquisitions are not persisted, so acquired
// records are redelivered after a leader change.
//
//kvorum:pure
package core
