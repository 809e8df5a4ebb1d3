package kind

import (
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
