// Package wal implements the write-ahead log of a log directory, which lets one fsync make the appends to many partitions durable (group commit).
//
// A storage.Log with flush.messages=1 writes each append to its segment without an fsync, and adds a copy to the WAL. An entry is physical: it consists of
// a partition directory, a segment, a file position and the bytes at that position. After a crash, Replay writes the entries back before any log is
// opened. Log recovery then finds the segments as if the kernel had written them back in time, and needs no knowledge of the WAL.
//
// The package maintains three invariants:
//
//   - A WAL file is removed or reused only after the segments that its entries refer to have been fsynced (Checkpoint).
//   - While the WAL has entries for a partition directory, its segments change only by appends. Before a truncation, a compaction, a deletion or a
//     rename, Release fsyncs the segments and durably cancels the entries.
//   - While the WAL has files, the log directory has a mark that prevents Apache Kafka from starting.
//
// The WAL is only an optimization. If it is at a limit or the disk is full, Add declines, and the log fsyncs its own segment.
//
// The package starts no long-lived goroutine and reads no clock. A commit runs on the goroutine of one of the callers that wait for it.
// docs/internals/formats/write-ahead-log.md describes the files, and docs/internals/design/0022-group-commit.md gives the reasons.
package wal
