// Package tiered is the simulator's model of one tiered partition. Three brokers replicate the partition with the production logs, run the tasks of
// broker/remote/tasks, and act on the decisions of broker/replica/core in the same order of steps as package broker/replica. The controller,
// __remote_log_metadata and the bucket are models, which makes a seed much cheaper than a seed of package cluster.
//
// Each task, and each follower's bootstrap, is a coroutine that pauses whenever it calls the catalog, the bucket, the controller or another replica. Any
// fault can occur during a pause. untiering.go repeats the steps of broker/remote/replicatier, and logstart.go the steps by which broker/replica exchanges
// the proofs of broker/deletion. If you change the order of those steps, change the simulation too.
//
// The oracle checks these invariants:
//
//   - RecordsAreReadable: every in-sync replica can read each retained record from one of the tiers, with the right content.
//   - LocalCopyIsRetained: a replica deletes a retained record from its disk only if an intact segment in the bucket has it.
//   - LogStartFollowsRetention: a proof covers only records that confirmed retention, DeleteRecords or disabling tiered storage permits to delete.
//   - OnlyCommittedRecordsAreCopied: a copy ends at or below the high watermark.
//   - Lineage, ProducerState: after a restart or a bootstrap, a replica has the leader epochs and the producer state of its records.
//   - LeaderCompleteness: a clean election loses no committed record.
//   - NoOrphans: no object is written after the deletion of its segment has started.
//   - Liveness: after the faults stop, every replica has its prefix, the leader copies every sealed segment, and no defective or unfinished copy or orphan
//     object remains. retention.ms=0 then empties the bucket.
//
// Two bugs are planted in two places, because two checks guard against each. ExpireUnconfirmed ignores the confirmations before both the selection and the
// deletion. ExpireOnIncompleteCatalog does not read the catalog to its end, and then skips offsets that it shows neither as readable nor as deleted.
package tiered
