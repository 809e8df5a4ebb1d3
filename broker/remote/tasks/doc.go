// Package tasks defines the steps by which a broker copies, expires and releases the segments of a tiered partition. Package core makes the decisions,
// and package remote determines when a task runs.
//
// A task is a procedure whose steps are the calls that it makes through a [Runner]. It starts no goroutine, and has no other access to a clock, to
// randomness or to the network. The simulator therefore runs the same procedures as a broker does, and pauses, fails or kills them at each step.
//
// # Assumptions
//
// Any amount of time can pass between two steps, and the process can die between them. A step that returns an error may still take effect, even later.
// The records in __remote_log_metadata are not fenced, so a deposed leader can continue a task while its successor runs another. A task stores no
// progress of its own. The catalog and the log start offset record what has been done, and the next task decides again from them.
//
// Every task of a [Partition] starts by reading the catalog to its end, and ends if the leader epoch has changed in the meantime. A leader thereby sees
// every record that was committed before its election.
//
// # Copy
//
//  1. Select the next local segment that has no remote copy.
//  2. Confirm the location of the bucket.
//  3. Borrow the segment's files, and check that the broker still leads in the same epoch. Only a follower truncates its log, so the files then match
//     the selection.
//  4. Record CopyStarted under a new segment ID.
//  5. Upload the objects. If that fails, delete the segment.
//  6. Record CopyFinished. If that fails, leave the objects, because the record may still be committed.
//  7. Delete the segment if the catalog has rejected CopyFinished. Another broker has then started to delete it, possibly before its objects existed.
//
// Step 4 precedes step 5, so the catalog lists every object that a crash leaves behind. Step 6 follows step 5, so a finished segment has all of its
// objects. A copy needs no confirmation from a controller: a deposed leader's segment carries its leader epochs, and a replica uses the segment only
// as far as those epochs match its own.
//
// # Expire
//
//  1. Select a new log start offset and the segments to delete, by the broker's own metadata and clock.
//  2. If the broker leads and retention or disabling has selected something, query the other replicas, and drop the part to which they object.
//  3. Confirm the location of the bucket.
//  4. Have a controller confirm the broker's metadata. End if the leader epoch or the topic's mode has changed.
//  5. Drop the part of the selection that is not due under the confirmed metadata, at the time that another node's clock vouches for.
//  6. If the broker leads, raise the log start offset durably.
//  7. For each superseded segment, verify the records of the segments that replace it.
//  8. Delete one batch of segments.
//
// Step 1 alone proves nothing, because the broker may be deposed, its config outdated or its clock wrong. Whatever remains after step 5 was due under
// a config that was current during step 4. A later config cannot revoke that, so the task may pause for any time from then on. Step 6 precedes step 8,
// because a crash would otherwise leave a log that starts in a deleted segment.
//
// Disabling tiered storage is the exception, because it deletes the copies of retained records, and can be revoked. Step 8 therefore only condemns
// such a segment, and a later task deletes it. That task's step 4 finds tiered storage still disabled, so any replica that later finds it enabled also
// finds the segment condemned, and retains its own copy.
//
// # Deleting a segment
//
// Copy, Expire and [Runner.Sweep] share these steps:
//
//  1. Record DeleteStarted. Replicas stop relying on the segment when they read this record.
//  2. Delete the objects.
//  3. Record DeleteFinished, which removes the segment from the catalog.
//
// A segment stays in state DeleteStarted until step 2 has succeeded, so a later task repeats an interrupted deletion. The first deletion of an
// unfinished copy omits step 3, because the bucket can still complete a request of the upload. A later task deletes the objects again, after
// [Runner.SettleTime].
//
// # Release
//
//  1. Find the remote segments that hold the local segments which local retention or a full disk has selected.
//  2. Download and verify their records, oldest first, up to the first failure.
//  3. Delete the local segments that the verified objects cover.
//
// Existing objects are not enough, because they outlast the record that starts their deletion. The current catalog is not enough either, because the
// bucket can lose objects. A replica needs both before it gives up its own copy.
//
// # Align
//
//  1. Select a remote segment whose leader epochs may describe more of the log than the replica's own epochs do.
//  2. Download its leader epochs.
//  3. Replace the replica's epochs, if that is an improvement and they have not changed since step 1.
package tasks
