// Package rebuild replaces the log of a replica with a copy that is built alongside it. One mechanism serves three purposes:
//
//	purpose                                       source of the records          the copy may replace the log when
//	log directory move (KIP-113)                  the log itself                 the image shows the target directory
//	repair of a log that can be opened            the leader, as a consumer      it has reached the leader's high watermark
//	repair of a log that cannot be opened         the leader, as the replica     core.RepairProgress is complete
//
// A log is repaired if it is corrupt, lacks a prefix that another replica retains, or has missed a purge or compacted values. The copy of a tiered log
// starts after a remote segment, as a new follower does. Package replica decides when a repair starts, because that involves the leadership and the ISR.
//
// The invariant is that the swap loses no record. Each record of the old log is in the copy, has been rightly deleted, or has been set aside by the
// [TruncationGuard]. Until the swap, only the old log is visible to clients and other brokers, and it keeps serving. If the disk cannot hold both, package
// replica may drop an outdated log instead.
//
// A copy makes these transitions:
//
//	from          to            when
//	none          catching up   Replica.MoveTo or Replica.OpenRepair creates the copy, or a restart finds it on disk
//	catching up   ready         Copy.CatchUp finds the condition in the table above
//	ready         swapped       Replica.Swap succeeds; the old log is then deleted
//	ready         catching up   Replica.Swap declines or fails, because the log or its role has changed, or records cannot be set aside
//	catching up   none          the move is canceled or loses its directory, or Replica.DropRepair abandons the repair
//
// Only the existence of the copy is stored. "Ready" is a statement about one attempt, so a restart or a new leader epoch returns the copy to "catching up",
// where it is first compared with its source and truncated if necessary. A replica has at most one copy (the future log in package logdirs). A moving
// replica is therefore not repaired, and a move cancels a repair.
//
// The steps of a copy, such as Replica.OpenRepair and Replica.Swap, are exported so that the tests of package replica can interleave them with the role
// changes of real partitions.
//
// The locks, from outermost to innermost, are Partition.Role, then Rebuilder.mu or the mutex of the TruncationGuard, and then the lock that
// Partition.State acquires.
package rebuild
