package broker

import "kvorum/broker/storage/wal"

// walMetrics describes the write-ahead log of each log directory.
var walMetrics = []metric[wal.Stats]{
	counter("kvorum_wal_commits_total", "Group commits, each of which is one fsync of the write-ahead log.",
		func(s wal.Stats) int64 { return s.Commits }, "directory"),
	counter("kvorum_wal_appends_total", "Appends that were added to the write-ahead log.", func(s wal.Stats) int64 { return s.Entries }, "directory"),
	counter("kvorum_wal_bytes_total", "Bytes of records that were added to the write-ahead log.", func(s wal.Stats) int64 { return s.Bytes }, "directory"),
	counter("kvorum_wal_declined_appends_total", "Small appends that needed an fsync of their own segment, mostly because of a limit or a full disk.",
		func(s wal.Stats) int64 { return s.Declined }, "directory"),
	gauge("kvorum_wal_pending_bytes", "Size in bytes of the entries that a restart after a crash would replay.",
		func(s wal.Stats) int64 { return s.PendingBytes }, "directory"),
}
