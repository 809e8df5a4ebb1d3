// Package logdirs manages the log directories of a broker (log.dirs). It sits between package replica, which requests the log of each assigned
// partition, and package storage, which implements one log and reports its events through storage.Owner.
//
// Dirs owns the current log of every partition. It places, opens, flushes and removes the logs, but never modifies the segments of an open log itself. It
// also owns the files that belong to a log directory as a whole: the lock, the offset checkpoints, the clean shutdown marker, the release marks, the journal
// and the write-ahead log. All other state has an owner with its own lock, which callers reach through a field of Dirs:
//
//	Retained   the logs of deleted topics that can be restored, their holds, and the purges
//	Strays     the partition directories that the broker keeps but does not serve
//	Moves      the future logs of moves and repairs
//	Cleaner    compaction, the cleaner checkpoints, and the claims on logs that are being rewritten
//	Retention  expiry, and the permits that every deletion of records needs
//
// # Lock order
//
// A goroutine acquires locks only in this order, and never holds two locks of the same row:
//
//  1. Strays.io, or logEntry.mu, which is held while a log is opened or removed. As an exception, Moves locks a current log and then its successors.
//  2. The locks of a storage.Log.
//  3. directory.writing, which is held while a checkpoint is written.
//  4. Retained.mu, Strays.mu, Cleaner.mu or Retention.mu.
//  5. Dirs.mu.
//  6. Moves.mu or deleter.mu.
//
// The locks in rows 4 to 6 guard only memory. They are never held during file I/O, or during a call that locks a log.
package logdirs
