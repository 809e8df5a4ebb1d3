// Package planted holds the bugs that the simulator must find: each leaves out one
// rule, where the rule is. They exist only with the build tag planted, and then
// only the one that a test has chosen is on; without the tag Is is the constant
// false, and the compiler removes what it guards. A leaf.
package planted

// Bug is a rule that is left out.
type Bug int

// The bugs, by the class of reliability.md or the rule that they break.
const (
	None Bug = iota
	// CommitUnderMinISR lets the high watermark move while the ISR is too small
	// (KIP-966's strict rule).
	CommitUnderMinISR
	// ForgetProposedISR lets it move without the followers that were proposed and
	// may be in the ISR already (the maximal ISR).
	ForgetProposedISR
	// CommitByAnswer takes the controller's answer for what the image does not say
	// yet.
	CommitByAnswer
	// ForgetJournal lets a restarted leader forget whom it had proposed.
	ForgetJournal
	// CutToHighWatermark makes a follower cut off all that it does not know to be
	// committed (KIP-101).
	CutToHighWatermark
	// CutByLeaderOnly makes it go by the leader's answer alone, without a look at
	// its own epochs (KIP-279).
	CutByLeaderOnly
	// NeverCut lets a follower keep what its leader does not have.
	NeverCut
	// IgnoreBrokerEpochs counts what a broker said before it restarted, and takes it
	// into the ISR for who it was (KIP-903).
	IgnoreBrokerEpochs
	// AdmitFenced takes fenced and stopping brokers into the ISR.
	AdmitFenced
	// IgnorePartitionEpoch lets an ISR change overwrite a newer one.
	IgnorePartitionEpoch
	// UncleanStays leaves a broker that lost its page cache where it was (KIP-966's
	// last replica standing).
	UncleanStays
	// EligibleForEver keeps the ELR of a partition that commits without it.
	EligibleForEver
	// SameEpochAgain notes a leader epoch's start anew when the epoch is not new
	// (KAFKA-13790).
	SameEpochAgain
	// ForgetProducers keeps followers from learning what producers wrote: the
	// idempotence cache is lost on failover.
	ForgetProducers
	// FlushNothing moves the recovery point without an fsync.
	FlushNothing
	// TrustTail believes what an unclean stop has left behind the recovery point.
	TrustTail
	// StaleControllerCommits lets a deposed controller's batch into the log.
	StaleControllerCommits
	// AnyTermClaims lets whoever led an old term of raft lead again.
	AnyTermClaims
	// ResumeAfterPowerLoss lets a broker go on as who it was although what it had not
	// synced is lost.
	ResumeAfterPowerLoss
	// ResumeLeaving lets one go on that had asked for leave to stop.
	ResumeLeaving
	// ServeUnregistered lets one act on an image from before its registration.
	ServeUnregistered
	// AnswerUncommitted lets a group coordinator answer before what it has appended is
	// committed.
	AnswerUncommitted
	// AnyHighWatermark lets it answer by the high watermark of another leader's records.
	AnyHighWatermark
	// ReadUncommitted shows reads what it has decided last.
	ReadUncommitted
	// ShowInherited lets a new one show offsets while it does not know yet how much of
	// its log is committed.
	ShowInherited
	// UnprovenCoordinator lets one that restarted without controllers coordinate before
	// it has shown that it leads.
	UnprovenCoordinator
	// KeepRolledBack keeps in its state what could not be appended.
	KeepRolledBack
	// ForgetTombstones loads offsets that were deleted.
	ForgetTombstones
	// ForgetGenerations lets a new coordinator count a group's generations anew.
	ForgetGenerations
	// AnyGenerationCommits takes offsets from members that a rebalance has left behind.
	AnyGenerationCommits
	// ProofFromSilence takes a listener that does not answer for one that refuses.
	ProofFromSilence
	// OneRefusal takes one refusal for proof of death.
	OneRefusal
	// ForgetHeldBack lets a new controller know nothing of the elections that its
	// predecessor held back.
	ForgetHeldBack
	// TakeUncommitted takes metadata from a peer that its high watermark does not cover.
	TakeUncommitted
	// TakeDamaged takes it without a look at its checksum.
	TakeDamaged
	// GiveToStrangers answers a broker of another cluster.
	GiveToStrangers
	// GiveAnotherHistory answers one whose log this one's is no continuation of.
	GiveAnotherHistory
	// AnswerAnyEpoch lets a leader answer readers that know its successor (KIP-320).
	AnswerAnyEpoch
	// RangeByHighWatermark takes an offset above a high watermark that is not known yet for
	// one that is out of range.
	RangeByHighWatermark
	// TellEndAtOnce tells such a high watermark as the end of the partition (KIP-207).
	TellEndAtOnce
	// ReadUncommittedTail lets consumers read above the high watermark.
	ReadUncommittedTail
	// MarkerWithoutEpoch ends whatever transaction a producer has open, of whatever
	// epoch the marker is.
	MarkerWithoutEpoch
	// DelayedEndTxn lets a marker that comes late end the transaction after its own
	// (KIP-890).
	DelayedEndTxn
	// AnyCoordinatorEpoch takes the markers of coordinators that others have succeeded.
	AnyCoordinatorEpoch
	// ShowOpenTransactions lets readers of committed records read up to the high
	// watermark.
	ShowOpenTransactions
	// ForgetAborted lets recovery not index the transactions that were aborted.
	ForgetAborted
	// LoseAborted leaves the index that recovery has written to the page cache.
	LoseAborted
	// NeverSuspectItself fences on proof of death however many brokers look dead at once.
	NeverSuspectItself
	// TrustIndex believes the offset index that an unclean stop has left, whatever became
	// of the log beside it.
	TrustIndex
	// ForgetNextOfProducer leaves out, where the index of aborted transactions says what
	// is open, the next transaction of the same producer.
	ForgetNextOfProducer
	// UncleanAtOnce holds elections that may lose data although a broker of the partition
	// is only presumed dead.
	UncleanAtOnce
	// StrangerReplaces lets a registration with other directories take the place of one
	// whose session stands.
	StrangerReplaces
	// ReplaceBeforeHangUp lets one do so while the other's connection is open.
	ReplaceBeforeHangUp
	// MakeUnconfirmed makes a log where there is none, by an image that no controller has
	// confirmed.
	MakeUnconfirmed
	// ObsoleteEpoch keeps, with a newer committed offset, the leader epoch of the one
	// before: a consumer that begins there takes its log for truncated, and resets.
	ObsoleteEpoch
	// ForgetFailure lets a broker go on as who it was although a directory has failed
	// meanwhile.
	ForgetFailure
	// RegistrationFirst fences a broker before its partitions have other leaders: a
	// controller that dies in between leaves them to nobody.
	RegistrationFirst
	// ActBeforeSync lets a broker act on metadata that a kill takes back.
	ActBeforeSync
	// ForgetLeaderless takes a partition of a transaction that has no leader for one that was
	// deleted, and sends it no marker (KAFKA-20734).
	ForgetLeaderless
	// ForgetGroups sends none to groups whose coordinator is loading or elsewhere.
	ForgetGroups
	// ForgetDecisions lets a new coordinator send none of what was decided before it.
	ForgetDecisions
	// RefuseRepeatedMarkers lets leaders refuse a marker that they have written already
	// (KAFKA-19999).
	RefuseRepeatedMarkers
	// MarkBeforeCommit sends markers before the decision is committed.
	MarkBeforeCommit
	// TwoEpochsAtOnce takes one epoch for the fencing of a producer and another for the abort
	// of its transaction, without a look at how many are left (KAFKA-19367).
	TwoEpochsAtOnce
	// LookAtProducerFirst looks, while a transaction ends, at who asks and then at that
	// (KAFKA-18660).
	LookAtProducerFirst
	// ConfuseLateCommit tells a producer whose transaction was aborted meanwhile that it has
	// none, which no client understands (KAFKA-20785).
	ConfuseLateCommit
	// FenceNobody aborts transactions that take too long and leaves their producers the epoch.
	FenceNobody
	// VerifyNothing lets a producer's transaction begin in a partition that does not belong
	// to it (KIP-890).
	VerifyNothing
	// KeepGuards lets one begin by what the coordinator has said before it ended.
	KeepGuards
	// PromoteBeforeRecord gives a controller a vote that the voter set does not have.
	PromoteBeforeRecord
	// PromoteBehind gives one a vote that has not caught up, or has stopped since.
	PromoteBehind
	// RemoveWithoutMajority changes the voters though those that would be left are no majority.
	RemoveWithoutMajority
	// KeepTheLead lets a controller lead on that was removed.
	KeepTheLead
	// ContinueAtTheEnd begins a new quorum's log where the copy ends that it was made from.
	ContinueAtTheEnd
	// ReuseEpochs gives out leader epochs that brokers may have which nobody has heard.
	ReuseEpochs
	// KeepGoneInSync leaves such brokers in the ISR.
	KeepGoneInSync
	// TrustTheISR gives the partitions of a lost leader to who was in sync with it once.
	TrustTheISR
	// FollowTheLost lets brokers follow controllers that were given up.
	FollowTheLost
	// PromiseToAll lets a broker take part in two recoveries of the quorum at once.
	PromiseToAll
	// RefuseAtOnce tells who comes while a transaction ends to come again, and does not hold
	// the request for a moment: some clients give up.
	RefuseAtOnce
	// UnknownWhileLoading tells producers that nobody knows them while the coordinator is
	// loading (KAFKA-18019).
	UnknownWhileLoading
	// LatePromotion gives a controller a vote that was taken back before it had one.
	LatePromotion
	// ForgetChange refuses who asks again for a change that was made, and whose answer was lost.
	ForgetChange
	// GiveTwice gives records to a member of a share group that another one holds.
	GiveTwice
	// AnybodyAcknowledges takes acknowledgements from who does not hold the record.
	AnybodyAcknowledges
	// DeliverForEver gives out a record however often that has failed.
	DeliverForEver
	// BelieveFailedWrites takes acknowledgements as stored that were not.
	BelieveFailedWrites
	// DeafToAnswers takes a broker for hanging that answers.
	DeafToAnswers
	// SilenceIsHanging takes one for it whose machine cannot be reached.
	SilenceIsHanging
	// ForgetGivenUp lets brokers follow the controllers of a recovery that was given up.
	ForgetGivenUp
	// GiveTaken gives a consumer partitions that another one has not given up yet.
	GiveTaken
	// GiveTakenTasks gives a member of Kafka Streams tasks that another one still runs.
	GiveTakenTasks
	// AnyShareLeader lets leaders write the state of share groups that others have succeeded.
	AnyShareLeader
	// AnyShareState takes what leaders say of offsets that an admin has set anew meanwhile.
	AnyShareState
	// LateShareStarts lets a write that comes late move a share group back.
	LateShareStarts
	// SnapshotOfNews leaves out of a snapshot of that state what was known before.
	SnapshotOfNews
	// PruneToNewest deletes what is before the newest of these snapshots, not the oldest.
	PruneToNewest
	// KeepLocks leaves records with members that have held them for too long.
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
	// Bugs is their number.
	Bugs
)

var names = [...]string{"none", "commit under min ISR", "forget the proposed ISR", "commit by the answer", "forget the journal",
	"cut to the high watermark", "cut by the leader only",
	"never cut", "ignore broker epochs", "admit a fenced broker", "ignore the partition epoch", "an unclean broker stays",
	"eligible for ever", "the same epoch again", "forget producers", "flush nothing", "trust the tail", "a stale controller commits", "claims of any term",
	"resume after a power loss", "resume a leaving broker", "serve unregistered",
	"answer commits that are not committed", "answer by any high watermark", "read uncommitted offsets",
	"show offsets that a predecessor may have committed", "an unproven coordinator",
	"keep what was rolled back", "forget tombstones of offsets", "forget generations", "members of any generation commit",
	"proof from silence", "one refusal is proof", "forget elections that are held back",
	"take uncommitted metadata from a peer", "take damaged metadata from a peer", "give metadata to a stranger",
	"give metadata of another history",
	"answer any leader epoch", "out of range above the high watermark", "tell the end at once", "read above the high watermark",
	"a marker without its epoch", "a delayed end of a transaction", "markers of a fenced coordinator", "show open transactions",
	"forget aborted transactions", "lose the index of aborted transactions",
	"never suspect itself", "trust the index", "forget the next transaction of a producer",
	"unclean elections at once", "a stranger replaces a broker", "a broker is replaced before it hangs up",
	"make logs by an unconfirmed image",
	"a committed offset with an obsolete epoch", "forget that a directory has failed", "fence a broker before its partitions are moved",
	"act on metadata before it is durable",
	"forget the marker of a partition without a leader", "forget the marker of a group that is loading", "forget earlier decisions of transactions",
	"refuse repeated markers", "send markers before the decision is committed", "take two epochs at once", "look at the producer first",
	"confuse who commits too late", "abort without fencing", "verify nothing", "begin transactions by an old leave",
	"a vote before the record", "a vote for who is behind", "change voters without a majority", "lead on after the removal",
	"a new log at the end of the old one", "reuse epochs that were lost", "keep lost brokers in sync", "trust the ISR of a lost leader",
	"follow controllers that were given up", "promise something to all",
	"refuse who comes while a transaction ends", "know no producer while loading",
	"a vote for who was taken back", "forget a change whose answer was lost",
	"give a shared record twice", "anybody acknowledges", "deliver for ever", "believe failed writes of share state",
	"deaf to answers", "take silence for hanging",
	"follow a recovery that was given up",
	"give partitions that others have", "give tasks that others run",
	"late leaders write share state", "late share state", "a share group moves back", "forget share state at a snapshot",
	"prune share state that is needed", "keep expired locks",
	"elect the last leader", "trust a lost log", "delete truncated records", "restore only the last batch", "leak a rejected producer"}

// OfQuorums are the bugs of quorums that change, which have a simulation of their own
// (quorum/voters).
var OfQuorums = []Bug{PromoteBeforeRecord, PromoteBehind, RemoveWithoutMajority, KeepTheLead, LatePromotion, ForgetChange}

// OfHanging are those of brokers that stand still (quorum/core).
var OfHanging = []Bug{DeafToAnswers, SilenceIsHanging}

// OfRecoveries are those of quorums that are begun anew, which have one, too (broker/recovery).
var OfRecoveries = []Bug{ContinueAtTheEnd, ReuseEpochs, KeepGoneInSync, TrustTheISR, FollowTheLost, PromiseToAll, ForgetGivenUp}

// OfShares are those of share-partitions, likewise (broker/share/core).
var OfShares = []Bug{GiveTwice, AnybodyAcknowledges, DeliverForEver, BelieveFailedWrites}

// String is the bug's name.
func (b Bug) String() string { return names[b] }
