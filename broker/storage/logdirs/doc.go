// Package logdirs manages the log directories of a broker (log.dirs). It sits between package replica, which requests the log of each assigned
// partition, and package storage, which implements one log.
//
// Dirs owns every storage.Log of the broker. It decides where a log is placed and when it is opened, flushed, compacted, moved, repaired and deleted.
// It also owns the files that belong to a log directory as a whole: the lock, the offset checkpoints, the clean shutdown marker, the partition
// inventory and the write-ahead log. It never modifies the segments of an open log itself. A log reports events to Dirs through
// storage.Owner.
package logdirs
