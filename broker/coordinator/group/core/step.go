package core

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/broker/coordinator/group/core/share"
	"kvorum/broker/coordinator/group/core/streams"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Config holds the coordinator configs that decisions depend on.
type Config struct {
	InitialRebalanceDelayMs int32 // group.initial.rebalance.delay.ms
	MinSessionTimeoutMs     int32 // group.min.session.timeout.ms
	MaxSessionTimeoutMs     int32 // group.max.session.timeout.ms
	MaxSize                 int   // group.max.size, the maximum number of members
	OffsetMetadataMax       int   // offset.metadata.max.bytes, which Kafka counts in UTF-16 units
	OffsetsRetentionMs      int64 // offsets.retention.minutes
	RetentionCheckMs        int64 // offsets.retention.check.interval.ms
	// Ranges holds the minimum and maximum of each group-level config, by config name.
	Ranges map[string][2]int64
	// Consumer holds the configs for consumer groups.
	Consumer consumer.Rules
	// Streams holds the configs for streams groups.
	Streams streams.Rules
	// Share holds the configs for share groups.
	Share share.Rules
	// TotalMembers is the approximate number of members in all non-classic groups that the broker coordinates.
	TotalMembers int
	// Topics is the view of the cluster's topics that non-classic groups use.
	Topics *kind.Topics
	// LostTails has the recorded losses that evidence cannot reveal. LostTailsVersion counts its changes.
	LostTails        LostTails
	LostTailsVersion uint64
}

// Defaults holds Apache Kafka's default values.
var Defaults = Config{
	InitialRebalanceDelayMs: 3000, MinSessionTimeoutMs: 6000, MaxSessionTimeoutMs: 1_800_000,
	MaxSize: 1<<31 - 1, OffsetMetadataMax: 4096, OffsetsRetentionMs: 7 * 24 * 3600 * 1000, RetentionCheckMs: 600_000,
	Consumer: consumer.Defaults, Streams: streams.Defaults, Share: share.Defaults,
}

// Env holds the external inputs of a decision.
type Env struct {
	// NowMs is the time that timers use. It is monotonic and starts at the wall clock time.
	NowMs  int64
	WallMs int64    // wall clock time, used in records
	Random [16]byte // fresh for each Step; used to generate member IDs
	Config *Config
	// MaxBatch is max.message.bytes of __consumer_offsets.
	MaxBatch int
	// UnconfirmedMs and StaleMetadata are as in logcore.Env.
	UnconfirmedMs int64
	StaleMetadata bool
}

// confirmedMs returns the time by which offsets and groups expire (logcore.Env.ConfirmedMs).
func (e *Env) confirmedMs() int64 { return e.WallMs - e.UnconfirmedMs }

// Client identifies the sender of a request.
type Client = kind.Client

// HeartbeatInterval determines the heartbeat interval for one group type.
type HeartbeatInterval = kind.HeartbeatInterval

// Request is a client's request for one group of this partition. Body is one of kmsg's ConsumerGroupHeartbeatRequest, StreamsGroupHeartbeatRequest,
// ShareGroupHeartbeatRequest, AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, JoinGroupRequest, SyncGroupRequest, HeartbeatRequest,
// LeaveGroupRequest, OffsetCommitRequest, TxnOffsetCommitRequest, OffsetDeleteRequest, DeleteGroupsRequest (with groups of this partition only) and
// OffsetFetchRequest (for one group, in the v8 form). The State retains only the strings of the request.
type Request struct {
	Token  logcore.Token
	Client Client
	Body   kmsg.Request
	Guard  kafka.Guard // see ClientRequest.Guard
	// HighWatermarks accompanies an offset commit.
	HighWatermarks HighWatermarks
}

// Expire is the event that removes offsets and groups whose retention has elapsed. It starts at the group From and writes roughly Limit tombstones at
// most.
type Expire struct {
	From  string
	Limit int
}

// TopicsDeleted is the event that reports deleted topics and removes their committed offsets. An offset whose topic ID belongs to a different topic
// with the same name is not removed.
type TopicsDeleted struct {
	Topics map[string]kafka.TopicID
	// RetentionMs is how long the offsets are retained, hidden from clients, so that they can be restored with their topic. 0 disables retention.
	RetentionMs int64
}

// TopicsRestored is the event that reports restored topics and their current names.
type TopicsRestored struct{ Topics map[kafka.TopicID]string }

// GroupEvent carries an event from the shell to a non-classic group.
type GroupEvent struct {
	Group string
	Event any
}

// The timers of a classic group. Timer.Of is the group ID. For a SessionTimer, Timer.Part is the member ID.
const (
	SessionTimer   logcore.TimerKind = iota // resetSession timeout of a member or a pending member ID
	JoinTimer                               // end of the join phase
	SyncTimer                               // deadline for SyncGroup requests
	lostTailsTimer                          // next attempt to store Config.LostTails
	expiryTimer                             // used by Core; Timer.Of is the group at which expiration resumes
)

// Effects holds the actions that the caller must perform after a Step.
type Effects struct {
	logcore.Effects
	Counters
	// Next is the group at which the next Expire resumes, or "" if the pass is complete.
	Next string
}

// Counters counts committed, deleted and expired offsets, completed rebalances of classic groups, and started rebalances of the other group types.
type Counters struct {
	Commits, Deletions, Expirations, Rebalances int
	ConsumerRebalances, StreamsRebalances       int
	ShareRebalances                             int
}

// step holds the context of one decision.
type step struct {
	*State
	env Env
	out *Effects
}

// Step processes an event and folds the result into the State. The event is a Request, Expire, GroupEvent, TopicsDeleted, TopicsRestored, logcore.Fired,
// LowerOffsets, logcore.RolledBack or logcore.Loaded. logcore.Loaded restarts all sessions.
func (s *State) Step(env Env, e logcore.Event) Effects {
	if r, ok := e.(Request); ok {
		return s.stepRequest(env, r)
	}
	var out Effects
	t := step{s, env, &out}
	switch e := e.(type) {
	case logcore.Fired:
		t.fired(e.Timer)
	case logcore.RolledBack:
		t.rolledBack(e.Requests)
	case logcore.Loaded:
		t.loaded()
	case Expire:
		t.expire(e)
	case TopicsDeleted:
		t.topicsDeleted(e)
	case GroupEvent:
		t.notify(e.Group, e.Event)
	case TopicsRestored:
		t.topicsRestored(e.Topics)
	case LowerOffsets:
		t.lowerOffsets(e)
	default:
		panic(fmt.Sprintf("group: unexpected event type %T", e))
	}
	return out
}

// stepRequest implements Step for a Request.
func (s *State) stepRequest(env Env, r Request) Effects {
	var out Effects
	t := step{s, env, &out}
	t.request(r)
	return out
}

func (t *step) request(r Request) {
	if id := classicMemberGroup(r.Body); id != nil && t.consumers(*id) != nil {
		t.deliver(r, *id) // consumer groups also accept classic protocol members
		return
	}
	switch q := r.Body.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest:
		t.consumerHeartbeat(r, q)
	case *kmsg.StreamsGroupHeartbeatRequest:
		t.streamsHeartbeat(r, q)
	case *kmsg.ShareGroupHeartbeatRequest, *kmsg.AlterShareGroupOffsetsRequest, *kmsg.DeleteShareGroupOffsetsRequest:
		t.routeShare(r)
	case *kmsg.JoinGroupRequest:
		t.joinGroup(r, q)
	case *kmsg.SyncGroupRequest:
		t.syncGroup(r.Token, q)
	case *kmsg.HeartbeatRequest:
		a := kmsg.NewPtrHeartbeatResponse()
		a.ErrorCode = int16(t.heartbeat(q))
		t.respond(r.Token, a)
	case *kmsg.LeaveGroupRequest:
		t.respond(r.Token, t.leaveGroup(q))
	case *kmsg.OffsetCommitRequest:
		t.respond(r.Token, t.commit(q, r.HighWatermarks))
	case *kmsg.TxnOffsetCommitRequest:
		t.respond(r.Token, t.commitInTransaction(q, r.Guard, r.HighWatermarks))
	case *kmsg.OffsetDeleteRequest:
		t.respond(r.Token, t.deleteOffsets(q))
	case *kmsg.DeleteGroupsRequest:
		t.respond(r.Token, t.deleteGroups(q))
	case *kmsg.OffsetFetchRequest:
		t.respond(r.Token, t.OffsetFetch(q, t.env.Config.LostTails))
	default:
		panic(fmt.Sprintf("group: unexpected request type %T", q))
	}
}

// classicMemberGroup returns the group in a request of a classic protocol member, or nil. It ignores JoinGroup, which joinGroup validates first.
func classicMemberGroup(q kmsg.Request) *string {
	switch q := q.(type) {
	case *kmsg.SyncGroupRequest:
		return &q.Group
	case *kmsg.HeartbeatRequest:
		return &q.Group
	case *kmsg.LeaveGroupRequest:
		return &q.Group
	}
	return nil
}

func (t *step) respond(token logcore.Token, r kmsg.Response) {
	t.out.Replies = append(t.out.Replies, logcore.Reply{Token: token, Response: r})
}

// edit returns a modifiable copy of a group and stores it in the State. It returns nil if the group does not exist.
func (t *step) edit(id string) *group {
	g, ok := t.groups.Get(id)
	if !ok {
		return nil
	}
	g = g.copied()
	t.groups.Set(id, g)
	return g
}

// write adds a record to the batch at the next offset.
func (t *step) write(r logcore.Record) {
	t.out.Records = append(t.out.Records, r)
	t.end++
}

// save writes the group's current metadata.
func (t *step) save(g *group) { t.write(g.record()) }

func (t *step) setTimer(kind logcore.TimerKind, g *group, member string, afterMs int32) {
	// Use at least 1, because 0 would stop the timer.
	at := max(t.env.NowMs+int64(afterMs), 1)
	t.out.Timers = append(t.out.Timers, logcore.TimerChange{Timer: logcore.Timer{Kind: kind, Of: g.id, Part: member}, AtMs: at})
}

func (t *step) stopTimer(kind logcore.TimerKind, g *group, member string) {
	t.out.Timers = append(t.out.Timers, logcore.TimerChange{Timer: logcore.Timer{Kind: kind, Of: g.id, Part: member}})
}

// resetSession restarts a member's session timer.
func (t *step) resetSession(g *group, m *member) {
	t.setTimer(SessionTimer, g, m.id, m.sessionTimeoutMs)
}

// validate checks that a request comes from a member of the group. If the request has an instance ID, it also checks that another process has not
// taken over that ID (KIP-345).
func (g *group) validate(memberID string, instance *string) errcode.Code {
	if instance != nil {
		switch id, ok := g.static.Get(*instance); {
		case !ok:
			return errcode.UnknownMemberID
		case id != memberID:
			return errcode.FencedInstanceID
		}
	}
	if g.member(memberID) == nil {
		return errcode.UnknownMemberID
	}
	return errcode.None
}
