// Package storage stores the log of one partition in Apache Kafka's format. Apache Kafka's tools can read kvorum's files, and either broker can start on a
// log directory that the other wrote.
//
// Requests flow from the handler through the replica to a Log. A Log is one partition. It consists of a sequence of segments, the leader epoch cache
// and the producer state. Each segment is a file of record batches with a sparse offset index, a time index and an index of aborted transactions.
//
//	00000000000000000000.log        consecutive record batches
//	00000000000000000000.index      i32 offset - base, i32 position (8 bytes per entry)
//	00000000000000000000.timeindex  i64 timestamp ms, i32 offset - base (12 bytes per entry)
//	00000000000000000000.txnindex   aborted transactions, if any (34 bytes per entry)
//	00000000000000000042.snapshot   producer state at offset 42
//	leader-epoch-checkpoint, partition.metadata
//
// Package sidecar lists the files that kvorum adds. A partition directory may contain only partition.metadata. The first segment file is created
// with the first record. Its index files are created when entries are written, or when the segment is rolled or closed.
//
// Durability: an append is a single write(2) of one or more batches to the end of the active segment. When AppendLeader returns, the batches are in
// the page cache, so they survive a process crash but not a power loss. Flush fsyncs them and advances the recovery point. The first Flush also makes
// the name of the partition directory and its topic ID durable. Indexes are derived from the segment and may lag behind it on disk. After an unclean
// shutdown, recovery reads, validates and reindexes everything past the recovery point. With flush.messages=1, package wal makes appends durable between
// flushes (see CompleteFlush).
//
// # Structure
//
// Each kind of state has one owner:
//
//	Log            The segments, the log end offset, the high watermark and the recovery point    log.go
//	partitionDir   The directory, its manifest, and the entries that are not durable yet          dir.go
//	LeaderEpochs   The leader epoch cache and its checkpoint                                      epochs.go
//	Producers      The producer state and the last stable offset                                  producers.go
//	snapshotFiles  The producer snapshots                                                         snapshot_files.go
//	Deletions      The log start offset, and the proofs of deletions and purges                   start.go
//	Tiering        Which segments are in remote storage, and which may be deleted locally         tiering.go
//	Corruptions    The corrupt ranges                                                             corruptions.go
//	Gaps           The offset up to which gaps are legal                                          gaps.go
//	derivedFiles   The recorded sizes and checksums, and the rebuilds of indexes                  checksums.go
//	loader         What is needed only while the log is opened                                    open.go
//	Owner          Background work, checkpoints and cluster metadata; in a broker, logdirs        owner.go
//
// The locks, from outermost to innermost, are Log.flushing, Log.appending, Producers.mu, and then the mutexes of the other types. Log.appending serializes all
// changes, including those that span several types.
//
// The decisions are in pure packages: recovery for a log that is being opened, tier for its state with respect to tiered storage, and broker/deletion for
// retention and proofs.
//
// Whatever these types store is an entry of the log's manifest (manifest.go).
//
// The packages under internal implement the manifest (manifest, editlog), the conversion of other programs' logs (importer), the open file cache
// (filecache), the three indexes (index), the reading of batches from a segment file (batchscan), the file names (logfile) and the selection of the records
// that survive compaction (compaction).
package storage
