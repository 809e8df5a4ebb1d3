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
//	00000000000000000042.batches    the last five batches of those producers (kvorum only)
//	00000000000000000007.logstart.deleted  an empty file that records the log start offset of a tiered log (kvorum only)
//	00000000000000000007.<hex>.deletions.deleted  an empty file that records what was deleted, and why (kvorum only)
//	00000000000000000042.rolled.deleted    an empty file that records the end of a rolled segment until it is flushed (kvorum only)
//	leader-epoch-checkpoint, partition.metadata
//
// A partition directory may contain only partition.metadata. The first segment file is created with the first record. Its index files are created
// when entries are written, or when the segment is rolled or closed.
//
// Durability: an append is a single write(2) of one or more batches to the end of the active segment. When AppendLeader returns, the batches are in
// the page cache, so they survive a process crash but not a power loss. Flush fsyncs them and advances the recovery point. The first Flush also makes
// the name of the partition directory and its topic ID durable. Indexes are derived from the segment and may lag behind it on disk. After an unclean
// shutdown, recovery reads, validates and reindexes everything past the recovery point. With flush.messages=1, package wal makes appends durable between
// flushes (see CompleteFlush).
//
// # Tiered storage
//
// A tiered log has two start offsets. The records from LogStart up to LocalStart are only in remote storage, but the log retains their leader epochs
// and their producer state. Local retention advances only LocalStart, and never past CopiedEnd.
//
// # Ownership
//
// A Log starts no goroutine and knows nothing about other logs. Its owner, which in a broker is package logdirs, supplies the checkpointed offsets
// and receives events through the callbacks in Options. Only the owner uses these parts of the API:
//
//	Life cycle   Open, NewEmpty, CreateDir, ConfirmTopic, InheritProducers, Fail, Close, CloseWithoutSync, Abandon, AsStray
//	Checkpoints  FirstSegmentBase, MayBeTiered, EverTruncated, DirCreated
//	Retention    DeleteOldSegments, SelectExpired, Expire, ExpireProducers, FindExcess, PrepareShorten, Shorten, SelectedEnd, Evict, DeleteVerified
//	Compaction   DirtyRange, ExpireLaggingFetches, Compact, InactiveSegments
//	Failures     FaultOf, CorruptionOf, UnreadableTail, SuspectLoss, RestoredNs, HasSegmentFile, HasUnreadablePrefix
//
// The packages under internal implement the open file cache (filecache), the three indexes (index), the reading of batches from a segment file
// (batchscan), the file names (logfile) and the selection of the records that survive compaction (compaction).
package storage
