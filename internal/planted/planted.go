// Package planted lists the planted bugs that the simulator must find. Each one disables a single rule at the place where the rule is implemented.
// The bugs exist only with the planted build tag, and even then only the one selected by a test is enabled. Without the tag, Is always returns false
// and the compiler removes the guarded code. The package imports no other kvorum package.
//
//kvorum:pure
package planted

// Bug identifies a planted bug.
type Bug int

// The planted bugs. Each comment describes the faulty behavior, with the related KIP or Apache Kafka issue if there is one.
const (
	None Bug = iota
	// CommitUnderMinISR advances the high watermark while the ISR is below min.insync.replicas (KIP-966's strict rule).
	CommitUnderMinISR
	// ForgetProposedISR advances the high watermark without the followers that were proposed for the ISR and may already be in it (the maximal ISR).
	ForgetProposedISR
	// ApplyISRFromResponse applies an ISR from the controller's response before the metadata image contains it.
	ApplyISRFromResponse
	// ForgetJournal makes a restarted leader forget the ISR change that it had proposed.
	ForgetJournal
	// TruncateToHighWatermark makes a follower truncate to its high watermark (KIP-101).
	TruncateToHighWatermark
	// TruncateByLeaderOnly makes a follower truncate based only on the leader's response, without checking its own leader epochs (KIP-279).
	TruncateByLeaderOnly
	// NeverTruncate makes a follower keep records that its leader does not have.
	NeverTruncate
	// IgnoreBrokerEpochs admits a restarted broker to the ISR based on fetches from before the restart (KIP-903).
	IgnoreBrokerEpochs
	// AdmitFenced admits brokers to the ISR that are fenced or in controlled shutdown.
	AdmitFenced
	// IgnorePartitionEpoch lets an ISR change overwrite a newer one.
	IgnorePartitionEpoch
	// IgnoreUncleanShutdown keeps a broker in the ISR and ELR after it lost its page cache (KIP-966's last replica standing).
	IgnoreUncleanShutdown
	// NeverClearELR keeps the ELR of a partition whose ISR is large enough to commit on its own.
	NeverClearELR
	// SameEpochAgain overwrites the start offset of a leader epoch that is already recorded (KAFKA-13790).
	SameEpochAgain
	// ForgetProducers stops followers from tracking producer state, so idempotence is lost on failover.
	ForgetProducers
	// FlushNothing advances the recovery point without an fsync.
	FlushNothing
	// TrustTail skips validating the data after the recovery point following an unclean shutdown.
	TrustTail
	// StaleControllerCommits accepts a batch from a deposed controller into the log.
	StaleControllerCommits
	// AnyTermClaims accepts a claim from the leader of an old Raft term.
	AnyTermClaims
	// ResumeAfterPowerLoss lets a broker resume its incarnation although it has lost data that was not fsynced. It includes TrustLostLog,
	// because the first follower to fetch would otherwise reveal the loss and mask the bug.
	ResumeAfterPowerLoss
	// ResumeLeaving lets a broker resume its incarnation after it requested a controlled shutdown.
	ResumeLeaving
	// ServeUnregistered lets a broker act on an image that predates its registration.
	ServeUnregistered
	// RespondBeforeCommit lets a group coordinator respond before its records are committed.
	RespondBeforeCommit
	// AnyHighWatermark lets a coordinator respond based on a high watermark that covers another leader's records.
	AnyHighWatermark
	// ReadUncommitted serves coordinator reads from the latest state instead of the committed state.
	ReadUncommitted
	// ShowInherited lets a new coordinator return offsets before it knows how much of its log is committed.
	ShowInherited
	// UnprovenCoordinator lets a broker that restarted without controllers act as coordinator before it has proven that it is the leader.
	UnprovenCoordinator
	// KeepRolledBack keeps changes in a coordinator's state after their append failed.
	KeepRolledBack
	// ForgetTombstones loads offsets that were deleted.
	ForgetTombstones
	// ForgetGenerations makes a new coordinator reset a group's generation.
	ForgetGenerations
	// AnyGenerationCommits accepts offset commits from members of an earlier generation.
	AnyGenerationCommits
	// ProofFromSilence treats a listener that does not respond as one that refuses connections.
	ProofFromSilence
	// OneRefusal treats a single refused connection as proof that a broker is dead.
	OneRefusal
	// ForgetDeferredElections makes a new controller ignore the elections that its predecessor deferred.
	ForgetDeferredElections
	// AcceptUncommittedMetadata accepts metadata from a peer beyond the peer's high watermark.
	AcceptUncommittedMetadata
	// AcceptCorruptMetadata accepts metadata from a peer without verifying its checksum.
	AcceptCorruptMetadata
	// ServeOtherCluster serves metadata to a broker of another cluster.
	ServeOtherCluster
	// ServeDivergedPeer serves metadata to a broker whose log has diverged.
	ServeDivergedPeer
	// IgnoreLeaderEpoch lets a leader respond to consumers that already know a later leader epoch (KIP-320).
	IgnoreLeaderEpoch
	// RangeByHighWatermark reports an offset as out of range if it is above a high watermark that is not yet up to date.
	RangeByHighWatermark
	// ReportStaleHighWatermark reports a high watermark that is not yet up to date as the partition's latest offset (KIP-207).
	ReportStaleHighWatermark
	// ReadUncommittedTail lets consumers read above the high watermark.
	ReadUncommittedTail
	// MarkerWithoutEpoch lets a marker end a producer's open transaction regardless of the marker's epoch.
	MarkerWithoutEpoch
	// DelayedEndTxn lets a delayed marker end the producer's next transaction (KIP-890).
	DelayedEndTxn
	// SkipMarkerConfirmation lets a marker from before transaction version 2 end whichever transaction is open in its epoch.
	SkipMarkerConfirmation
	// AnyCoordinatorEpoch accepts markers from fenced transaction coordinators.
	AnyCoordinatorEpoch
	// ShowOpenTransactions lets read_committed consumers read up to the high watermark.
	ShowOpenTransactions
	// ForgetAborted makes log recovery skip indexing aborted transactions.
	ForgetAborted
	// AllowMassFencing makes the controller fence brokers that it detects as crashed, no matter how many appear to have crashed at the same time.
	AllowMassFencing
	// TrustIndex trusts the offset index after an unclean shutdown, regardless of what happened to its log segment.
	TrustIndex
	// ForgetNextOfProducer ignores the same producer's next transaction when it computes the last stable offset for the transaction index.
	ForgetNextOfProducer
	// PrematureUncleanElection runs an unclean election although one of the partition's brokers is only presumed dead.
	PrematureUncleanElection
	// ReplaceWithOtherDirectories lets a registration with different log directories replace one that has an active session.
	ReplaceWithOtherDirectories
	// ReplaceBeforeDisconnect lets a registration replace another whose connection is still open.
	ReplaceBeforeDisconnect
	// CreateUnconfirmed creates a missing log based on an image that no controller has confirmed.
	CreateUnconfirmed
	// ObsoleteEpoch stores a new committed offset with the leader epoch of the previous one. A consumer that starts there concludes that the log was
	// truncated and resets its offset.
	ObsoleteEpoch
	// ForgetFailure lets a broker resume its incarnation although a log directory has failed in the meantime.
	ForgetFailure
	// RegistrationFirst fences a broker before its partitions have new leaders. If the controller dies in between, the partitions keep a fenced leader.
	RegistrationFirst
	// ActBeforeSync lets a broker act on metadata that it would lose if it were killed.
	ActBeforeSync
	// ForgetLeaderless treats a leaderless partition in a transaction as deleted and sends it no marker (KAFKA-20734).
	ForgetLeaderless
	// ForgetGroups sends no marker to a group whose coordinator is loading or has moved.
	ForgetGroups
	// ForgetDecisions makes a new coordinator send no markers for transactions that its predecessor decided.
	ForgetDecisions
	// RejectRepeatedMarkers makes a leader reject a marker that it has already written (KAFKA-19999).
	RejectRepeatedMarkers
	// MarkBeforeCommit sends markers before the decision is committed.
	MarkBeforeCommit
	// BumpEpochTwice uses one producer epoch to fence a producer and another to abort its transaction, without checking for epoch overflow
	// (KAFKA-19367).
	BumpEpochTwice
	// CheckProducerFirst validates the producer ID before checking whether the transaction is ending (KAFKA-18660).
	CheckProducerFirst
	// ConfuseLateCommit tells a producer whose transaction was aborted that it has no transaction, which no client can handle (KAFKA-20785).
	ConfuseLateCommit
	// AbortWithoutFencing aborts a timed-out transaction without bumping the producer's epoch.
	AbortWithoutFencing
	// VerifyNothing lets a producer write to a partition that was not added to its transaction (KIP-890).
	VerifyNothing
	// KeepGuards lets a transaction start with a verification that was granted before the previous transaction ended.
	KeepGuards
	// PromoteBeforeRecord promotes a controller to voter before it is in the voter set record.
	PromoteBeforeRecord
	// PromoteBehind promotes a controller that has not caught up, or has stopped since it did.
	PromoteBehind
	// RemoveWithoutMajority changes the voter set although the remaining voters would not form a majority.
	RemoveWithoutMajority
	// LeadAfterRemoval lets a removed controller remain leader.
	LeadAfterRemoval
	// ContinueAtTheEnd starts a recovered quorum's log at the end offset of the copy that it was built from.
	ContinueAtTheEnd
	// ReuseEpochs assigns leader epochs that brokers missing from the recovery may already have.
	ReuseEpochs
	// KeepLostInISR keeps brokers that are missing from the recovery in the ISR.
	KeepLostInISR
	// TrustTheISR moves a lost leader's partitions to a replica that was in sync with it at some earlier time.
	TrustTheISR
	// FollowAbandonedQuorum lets brokers follow the controllers of the abandoned quorum.
	FollowAbandonedQuorum
	// PromiseToAll lets a broker take part in two quorum recoveries at the same time.
	PromiseToAll
	// RejectWhileEnding immediately returns CONCURRENT_TRANSACTIONS while a transaction is ending, instead of briefly holding the request. Some clients then
	// give up.
	RejectWhileEnding
	// UnknownWhileLoading reports producer IDs as unknown while the coordinator is loading (KAFKA-18019).
	UnknownWhileLoading
	// LatePromotion promotes a controller whose addition was canceled before it became a voter.
	LatePromotion
	// ForgetChange rejects the retry of a voter change that succeeded but whose response was lost.
	ForgetChange
	// DeliverTwice delivers records to a share group member while another member holds them.
	DeliverTwice
	// AnyMemberAcknowledges accepts acknowledgments from a member that does not hold the record.
	AnyMemberAcknowledges
	// IgnoreDeliveryLimit redelivers a record regardless of the delivery count limit.
	IgnoreDeliveryLimit
	// IgnoreFailedWrites treats acknowledgments as stored although the write failed.
	IgnoreFailedWrites
	// IgnoreProbeResponses treats a broker as hung although it responds.
	IgnoreProbeResponses
	// UnreachableIsHung treats a broker as hung if its machine is unreachable.
	UnreachableIsHung
	// FollowAbortedRecovery lets brokers follow the controllers of an aborted quorum recovery.
	FollowAbortedRecovery
	// AssignUnrevoked assigns a consumer partitions that another consumer has not yet revoked.
	AssignUnrevoked
	// AssignUnrevokedTasks assigns a Kafka Streams member tasks that another member is still running.
	AssignUnrevokedTasks
	// AnyShareLeader accepts share group state from fenced partition leaders.
	AnyShareLeader
	// AnyShareState accepts share group state that predates an admin's offset reset.
	AnyShareState
	// LateShareStarts lets a delayed write move a share group's start offset backward.
	LateShareStarts
	// SnapshotOnlyUpdate writes a share state snapshot with only the latest update, omitting the earlier state.
	SnapshotOnlyUpdate
	// PruneToLatest deletes everything before the latest share state snapshot instead of the oldest one still needed.
	PruneToLatest
	// KeepLocks lets members keep records whose acquisition locks have expired.
	KeepLocks
	// ElectLastLeader elects the last known leader after a full stop without comparing the replicas' logs.
	ElectLastLeader
	// TrustLostLog lets a broker remain leader or in sync although a log is missing or shorter than its checkpoints.
	TrustLostLog
	// DeleteTruncated makes a follower delete truncated records that may have been committed instead of setting them aside.
	DeleteTruncated
	// SnapshotLastBatch restores only each producer's last batch after a restart, so that retries of earlier batches are
	// appended again.
	SnapshotLastBatch
	// LeakRejectedProducer lets a rejected transactional request leave its producer ID in the coordinator's open batch.
	LeakRejectedProducer
	// AccuseWithoutProbing reports a peer as unreachable on silence alone, so a broker that was paused accuses its healthy peers.
	AccuseWithoutProbing
	// FenceOnAccusation fences a broker that another broker reports as unreachable, although it is in contact with the controller.
	FenceOnAccusation
	// FenceWithoutWitness fences a broker that only the controller cannot reach.
	FenceWithoutWitness
	// IgnoreISRFloor lets a demotion or the removal of a slow follower leave fewer than max(2, min.insync.replicas) replicas in sync.
	IgnoreISRFloor
	// AcknowledgeWithoutLease lets a leader whose lease has expired acknowledge acks=1 records that its followers lack.
	AcknowledgeWithoutLease
	// RenewLeaseWhileBehind renews a broker's lease before the broker has applied the committed metadata.
	RenewLeaseWhileBehind
	// DeleteLocalWithoutCopy applies local retention to segments that have no remote copy.
	DeleteLocalWithoutCopy
	// DeleteLocalPastHole deletes local segments up to the highest remote offset, although the catalog has a hole below that offset.
	DeleteLocalPastHole
	// FindByOffset looks up a remote segment by offset alone, so a reader can receive the records of another history.
	FindByOffset
	// CopyUncommitted copies a segment that ends above the last stable offset.
	CopyUncommitted
	// ExpireOnIncompleteCatalog lets a leader that has not read the catalog to its end treat the absent records as deleted.
	ExpireOnIncompleteCatalog
	// ExpireUnconfirmed lets a deposed leader delete remote segments although no controller has confirmed its metadata.
	ExpireUnconfirmed
	// DeleteEarlierEpochs makes an empty replica that becomes the leader delete all remote segments, regardless of retention.
	DeleteEarlierEpochs
	// DeleteUnreplacedCopy deletes an unfinished copy whose offsets no other segment holds.
	DeleteUnreplacedCopy
	// DeleteStraddlingSegment deletes a remote segment that starts below the log start offset but ends above it.
	DeleteStraddlingSegment
	// DeleteRunningUpload deletes a copy that another broker is still uploading, which leaves orphan objects.
	DeleteRunningUpload
	// CountOverlaps counts records that are in both tiers, or in two remote segments, twice toward retention.bytes.
	CountOverlaps
	// IgnoreEarlierDeletions makes a new leader retain a log start offset whose remote segment an earlier leader has deleted.
	IgnoreEarlierDeletions
	// StartAtLocalStart makes a follower that starts after a remote segment use its local start offset as its log start offset.
	StartAtLocalStart
	// BootstrapFromOtherHistory lets a follower start after a remote segment that ends outside the leader's history.
	BootstrapFromOtherHistory
	// DeleteLocalUnverified deletes a local segment because the catalog lists a copy, without looking for the objects in the bucket.
	DeleteLocalUnverified
	// TrustDefectiveCopy counts a remote segment whose objects are missing as a copy, so that the leader never uploads its records again.
	TrustDefectiveCopy
	// DeleteBelowUnprovenStart deletes the remote segments below a log start offset that no deletion has proven.
	DeleteBelowUnprovenStart
	// ExpireRemoteWhileHeld applies remote retention to a topic whose retention is suspended.
	ExpireRemoteWhileHeld
	// DiscardBeforeFollowersCopy deletes the remote segments of a topic that is no longer tiered while an in-sync follower still lacks their records.
	DiscardBeforeFollowersCopy
	// DiscardUnannounced deletes the remote copies of retained records without condemning them first, although tiered storage may be enabled again.
	DiscardUnannounced
	// SkipOtherReplicasPrefix lets a leader that was elected after tiered storage was disabled delete the records that only other replicas have.
	SkipOtherReplicasPrefix
	// OscillateBalance makes the planner accept a move that only swaps the imbalance between two brokers, so a later plan reverses the move.
	OscillateBalance
	// DropLastInSyncReplica lets the balancer remove a partition's last in-sync replica before another replica has caught up.
	DropLastInSyncReplica
	// LeakThrottles leaves the balancer's replication throttles in place after its moves have ended.
	LeakThrottles
	// WALSkipSync acknowledges a commit of the write-ahead log without an fsync.
	WALSkipSync
	// WALSkipRelease leaves the entries of a truncated, compacted or deleted log in the write-ahead log, so that a replay overwrites other records.
	WALSkipRelease
	// WALSkipCheckpointFlush discards the entries of the write-ahead log without flushing their segments.
	WALSkipCheckpointFlush
	// WALCommitBeforeFlush advances the high watermark before the leader's own flush has completed.
	WALCommitBeforeFlush
	// IgnoreProducerBarrier retains the mirrored producers after a promotion, so that they collide with new producers that have the same IDs.
	IgnoreProducerBarrier
	// CompactProducerBarrier lets compaction remove a producer barrier, so that a new replica retains the mirrored producers.
	CompactProducerBarrier
	// IgnoreProducerReset retains the mirrored producers when the leader epoch of a producer reset begins.
	IgnoreProducerReset
	// RepeatProducerReset applies a producer reset to a snapshot that was taken after it.
	RepeatProducerReset
	// KeepSourceEpochs appends mirrored batches with the source's leader epochs.
	KeepSourceEpochs
	// LeaveTransactionsOpen seals a mirrored partition without aborting its open transactions.
	LeaveTransactionsOpen
	// TrustSourceHistory continues to mirror after a leader change without comparing the log with the source.
	TrustSourceHistory
	// ApplyStalePrefetch applies the response to a mirror's prefetch although the previous response was not appended.
	ApplyStalePrefetch
	// SkipSourceGap skips records that the source has deleted, without an operator's consent.
	SkipSourceGap
	// TruncateMirrorAgain applies an operator's truncation to records that were mirrored after it.
	TruncateMirrorAgain
	// DeleteUnconfirmed applies retention and compaction although no controller has confirmed the config.
	DeleteUnconfirmed
	// TrustOwnClock expires records by the clock of one node.
	TrustOwnClock
	// AdoptUnprovenStart makes a follower adopt any log start offset of its leader.
	AdoptUnprovenStart
	// IgnoreProofEpoch applies the proof of a deletion to the records that a later leader wrote at the same offsets.
	IgnoreProofEpoch
	// ForgetDeleteRecords makes a leader ignore a DeleteRecords request that only its followers know of.
	ForgetDeleteRecords
	// IgnorePurge lets a follower continue its log although the leader has removed tombstones or transaction markers that it never fetched.
	IgnorePurge
	// DeleteOutdatedSelection deletes the records that retention has selected although the config has changed before the confirmation.
	DeleteOutdatedSelection
	// ProveUnconfirmedDeletion lets other replicas follow a deletion that a nearly full disk has forced without a confirmation.
	ProveUnconfirmedDeletion
	// AcceptShorterDefaults makes a follower adopt retention that rests on its leader's own, shorter defaults.
	AcceptShorterDefaults
	// ForgetMissingPrefix keeps a replica from fetching a prefix again that another replica retains.
	ForgetMissingPrefix
	// DropUnprovenPrefix makes a follower that restarts at an unproven log start offset delete its records instead of setting them aside.
	DropUnprovenPrefix
	// ExpireWhileHeld applies retention to a topic whose retention is suspended.
	ExpireWhileHeld
	// CompactWhileHeld compacts a topic whose compaction is suspended.
	CompactWhileHeld
	// DeleteReassignedUnchecked deletes the log of a reassigned replica although it may be the only one with a prefix.
	DeleteReassignedUnchecked
	// RemoveStrayWithPrefix removes a stray log that has unexpired records before its leader's log start offset.
	RemoveStrayWithPrefix
	// Bugs is the number of Bug values.
	Bugs
)

var names = [Bugs]string{
	"None", "CommitUnderMinISR", "ForgetProposedISR", "ApplyISRFromResponse", "ForgetJournal", "TruncateToHighWatermark", "TruncateByLeaderOnly",
	"NeverTruncate", "IgnoreBrokerEpochs", "AdmitFenced", "IgnorePartitionEpoch", "IgnoreUncleanShutdown", "NeverClearELR", "SameEpochAgain",
	"ForgetProducers", "FlushNothing", "TrustTail", "StaleControllerCommits", "AnyTermClaims", "ResumeAfterPowerLoss", "ResumeLeaving",
	"ServeUnregistered", "RespondBeforeCommit", "AnyHighWatermark", "ReadUncommitted", "ShowInherited", "UnprovenCoordinator", "KeepRolledBack",
	"ForgetTombstones", "ForgetGenerations", "AnyGenerationCommits", "ProofFromSilence", "OneRefusal", "ForgetDeferredElections",
	"AcceptUncommittedMetadata", "AcceptCorruptMetadata", "ServeOtherCluster", "ServeDivergedPeer", "IgnoreLeaderEpoch", "RangeByHighWatermark",
	"ReportStaleHighWatermark", "ReadUncommittedTail", "MarkerWithoutEpoch", "DelayedEndTxn", "SkipMarkerConfirmation",
	"AnyCoordinatorEpoch", "ShowOpenTransactions",
	"ForgetAborted", "AllowMassFencing", "TrustIndex", "ForgetNextOfProducer", "PrematureUncleanElection", "ReplaceWithOtherDirectories",
	"ReplaceBeforeDisconnect", "CreateUnconfirmed", "ObsoleteEpoch", "ForgetFailure", "RegistrationFirst", "ActBeforeSync", "ForgetLeaderless",
	"ForgetGroups", "ForgetDecisions", "RejectRepeatedMarkers", "MarkBeforeCommit", "BumpEpochTwice", "CheckProducerFirst", "ConfuseLateCommit",
	"AbortWithoutFencing", "VerifyNothing", "KeepGuards", "PromoteBeforeRecord", "PromoteBehind", "RemoveWithoutMajority", "LeadAfterRemoval",
	"ContinueAtTheEnd", "ReuseEpochs", "KeepLostInISR", "TrustTheISR", "FollowAbandonedQuorum", "PromiseToAll", "RejectWhileEnding",
	"UnknownWhileLoading", "LatePromotion", "ForgetChange", "DeliverTwice", "AnyMemberAcknowledges", "IgnoreDeliveryLimit", "IgnoreFailedWrites",
	"IgnoreProbeResponses", "UnreachableIsHung", "FollowAbortedRecovery", "AssignUnrevoked", "AssignUnrevokedTasks", "AnyShareLeader", "AnyShareState",
	"LateShareStarts", "SnapshotOnlyUpdate", "PruneToLatest", "KeepLocks", "ElectLastLeader", "TrustLostLog", "DeleteTruncated", "SnapshotLastBatch",
	"LeakRejectedProducer", "AccuseWithoutProbing", "FenceOnAccusation", "FenceWithoutWitness", "IgnoreISRFloor", "AcknowledgeWithoutLease",
	"RenewLeaseWhileBehind", "DeleteLocalWithoutCopy", "DeleteLocalPastHole", "FindByOffset", "CopyUncommitted", "ExpireOnIncompleteCatalog",
	"ExpireUnconfirmed", "DeleteEarlierEpochs", "DeleteUnreplacedCopy", "DeleteStraddlingSegment", "DeleteRunningUpload",
	"CountOverlaps", "IgnoreEarlierDeletions", "StartAtLocalStart", "BootstrapFromOtherHistory",
	"DeleteLocalUnverified", "TrustDefectiveCopy", "DeleteBelowUnprovenStart", "ExpireRemoteWhileHeld", "DiscardBeforeFollowersCopy",
	"DiscardUnannounced", "SkipOtherReplicasPrefix",
	"OscillateBalance", "DropLastInSyncReplica", "LeakThrottles",
	"WALSkipSync", "WALSkipRelease", "WALSkipCheckpointFlush", "WALCommitBeforeFlush",
	"IgnoreProducerBarrier", "CompactProducerBarrier", "IgnoreProducerReset", "RepeatProducerReset",
	"KeepSourceEpochs", "LeaveTransactionsOpen", "TrustSourceHistory", "ApplyStalePrefetch", "SkipSourceGap",
	"TruncateMirrorAgain",
	"DeleteUnconfirmed", "TrustOwnClock", "AdoptUnprovenStart", "IgnoreProofEpoch", "ForgetDeleteRecords", "IgnorePurge",
	"DeleteOutdatedSelection", "ProveUnconfirmedDeletion", "AcceptShorterDefaults", "ForgetMissingPrefix", "DropUnprovenPrefix", "ExpireWhileHeld",
	"CompactWhileHeld", "DeleteReassignedUnchecked", "RemoveStrayWithPrefix",
}

// ReconfigBugs lists the bugs in quorum reconfiguration, which has its own simulation (quorum/voters).
var ReconfigBugs = []Bug{PromoteBeforeRecord, PromoteBehind, RemoveWithoutMajority, LeadAfterRemoval, LatePromotion, ForgetChange}

// HangBugs lists the bugs in the detection of hung brokers (quorum/core).
var HangBugs = []Bug{IgnoreProbeResponses, UnreachableIsHung}

// RecoveryBugs lists the bugs in quorum recovery, which has its own simulation (broker/quorumrecovery).
var RecoveryBugs = []Bug{ContinueAtTheEnd, ReuseEpochs, KeepLostInISR, TrustTheISR, FollowAbandonedQuorum, PromiseToAll, FollowAbortedRecovery}

// ShareBugs lists the bugs in share partitions, which have their own simulation (broker/share/core).
var ShareBugs = []Bug{DeliverTwice, AnyMemberAcknowledges, IgnoreDeliveryLimit, IgnoreFailedWrites}

// TieredBugs lists the bugs in tiered storage, which the simulator runs in integration/sim/internal/tiered.
var TieredBugs = []Bug{
	DeleteLocalWithoutCopy, DeleteLocalPastHole, FindByOffset, CopyUncommitted, ExpireOnIncompleteCatalog, ExpireUnconfirmed,
	DeleteEarlierEpochs, DeleteUnreplacedCopy, DeleteStraddlingSegment, DeleteRunningUpload, CountOverlaps, IgnoreEarlierDeletions, StartAtLocalStart,
	BootstrapFromOtherHistory, DeleteLocalUnverified, TrustDefectiveCopy, DeleteBelowUnprovenStart, ExpireRemoteWhileHeld, DiscardBeforeFollowersCopy,
	DiscardUnannounced,
	SkipOtherReplicasPrefix,
}

// WALBugs lists the bugs in group commit, which the simulator runs in plans with a write-ahead log.
var WALBugs = []Bug{WALSkipSync, WALSkipRelease, WALSkipCheckpointFlush, WALCommitBeforeFlush}

// MirrorBugs lists the bugs in mirroring, which the simulator runs in integration/sim/internal/mirrored.
var MirrorBugs = []Bug{
	IgnoreProducerBarrier, CompactProducerBarrier, IgnoreProducerReset, RepeatProducerReset,
	KeepSourceEpochs, LeaveTransactionsOpen, TrustSourceHistory, ApplyStalePrefetch, SkipSourceGap, TruncateMirrorAgain,
}

// String returns the name of the bug's constant.
func (b Bug) String() string { return names[b] }
