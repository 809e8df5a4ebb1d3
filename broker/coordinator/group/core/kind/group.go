package kind

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

// Group is a consumer, share or streams group. It belongs to one State, which copies it before any change, so that earlier copies stay unchanged.
type Group interface {
	// Copy returns a modifiable copy in constant time. See Tree.
	Copy() Group
	// Fold applies one of the group's records. A nil value is a tombstone. Compaction removes records, so any record may come first and a tombstone may
	// refer to a key that was never seen. Fold returns an error and leaves the group unchanged if the record is corrupt or has an unknown version.
	Fold(k Key, value []byte) error
	// IsDeleted reports whether all of the group's records have been deleted.
	IsDeleted() bool
	// Keys returns the keys of all of the group's records in deletion order. The key that marks the group's existence is last.
	Keys() []Key

	// Begin is called once after the group is loaded. It sets timers and starts tasks.
	Begin(t *Turn)
	// HandleRequest handles a request. The response may be sent in this turn or a later one.
	HandleRequest(t *Turn, q kmsg.Request)
	// Fired handles the expiry of a timer that the group has set.
	Fired(t *Turn, timer logcore.Timer)
	// HandleEvent handles an external event from the shell.
	HandleEvent(t *Turn, e any)

	// Phase returns Apache Kafka's name for the group's state.
	Phase() string
	// Members returns the number of members. A group without members is Empty and may be deleted.
	Members() int
	// Subscribed reports whether any member subscribes to the topic.
	Subscribed(topic string) bool
	// UnsubscribedSince returns the wall clock time since which no member has subscribed to the topic, or 0 if that time is unknown. Offset retention starts at
	// that time or at the commit, whichever is later. The second result is false if a member subscribes to the topic or might do so.
	UnsubscribedSince(topic string) (sinceMs int64, unread bool)
	// MayCommit decides whether offsets may be committed.
	MayCommit(c *Commit) errcode.Code
	// MayFetch decides whether a member may fetch offsets. An admin client has no member ID and epoch -1.
	MayFetch(member *string, epoch int32) errcode.Code
}

// EmptyTargetTime returns the timestamp for the target assignment that a group gets when its last member leaves. The timestamp is backdated by intervalMs,
// the minimum assignment interval, so that the next member does not have to wait. It also records when the group became empty.
func (t *Turn) EmptyTargetTime(intervalMs int32) int64 { return max(t.WallMs-int64(intervalMs), 0) }

// Commit is a request to commit offsets.
type Commit struct {
	Member   string
	Instance *string
	Epoch    int32 // member epoch or generation; negative if the sender is not a member
	// Transactional is set for TxnOffsetCommit. Version is the request version.
	Transactional bool
	Version       int16
	// Partitions lists the partitions being committed. A topic without an ID no longer exists.
	Partitions []Partition
}

// Committer is a member of a group type that commits offsets. It embeds Member.
type Committer interface {
	CurrentEpoch() int32
	// IsClassic reports whether the member uses the classic protocol.
	IsClassic() bool
}

// CurrentEpoch returns the member epoch.
func (m *Member) CurrentEpoch() int32 { return m.Epoch }

// MayCommit implements Group.MayCommit (validateOffsetCommit of ConsumerGroup and StreamsGroup). A member with an older epoch may commit partitions that
// it has owned since that epoch (KIP-1251). ownedSince returns the epoch at which a member received a partition, or false if it does not own the partition.
func MayCommit[M Committer](members Tree[M], c *Commit, ownedSince func(M, Partition) (int32, bool)) errcode.Code {
	if c.Epoch < 0 && members.Len() == 0 || c.Transactional && c.Epoch == -1 && c.Member == "" && c.Instance == nil {
		return errcode.None // an admin client, or an old producer that does not identify the member
	}
	m, known := members.Get(c.Member)
	notOwned := func(p Partition) bool {
		since, ok := ownedSince(m, p)
		return !ok || c.Epoch < since
	}
	switch {
	case !known:
		return errcode.UnknownMemberID
	case !c.Transactional && c.Version < 9 && !m.IsClassic():
		return errcode.UnsupportedVersion
	case c.Epoch == m.CurrentEpoch(), c.Epoch < m.CurrentEpoch() && !slices.ContainsFunc(c.Partitions, notOwned):
		return errcode.None
	case m.IsClassic(), c.Transactional && c.Version < 6: // TxnOffsetCommit supports STALE_MEMBER_EPOCH from v6
		return errcode.IllegalGeneration
	}
	return errcode.StaleMemberEpoch
}

// MayFetch implements Group.MayFetch (validateOffsetFetch of ConsumerGroup and StreamsGroup).
func MayFetch[M Committer](members Tree[M], member *string, epoch int32) errcode.Code {
	if member == nil && epoch <= 0 {
		return errcode.None // an admin client, or a version that does not identify the member
	}
	switch m, known := members.Get(Text(member)); {
	case !known:
		return errcode.UnknownMemberID
	case m.CurrentEpoch() == epoch:
		return errcode.None
	case m.IsClassic():
		return errcode.IllegalGeneration
	}
	return errcode.StaleMemberEpoch
}
