package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/group/consumer"
	"kvorum/broker/group/kind"
	"kvorum/broker/group/share"
	"kvorum/broker/group/streams"
	"kvorum/broker/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// Config are the keys of the coordinator that decisions need.
type Config struct {
	InitialRebalanceDelayMs int32 // group.initial.rebalance.delay.ms
	MinSessionTimeoutMs     int32 // group.min.session.timeout.ms
	MaxSessionTimeoutMs     int32 // group.max.session.timeout.ms
	MaxSize                 int   // group.max.size: members of a group
	OffsetMetadataMax       int   // offset.metadata.max.bytes, which Kafka counts in UTF-16 units
	OffsetsRetentionMs      int64 // offsets.retention.minutes
	RetentionCheckMs        int64 // offsets.retention.check.interval.ms
	// Ranges are the least and the greatest value that groups may have of their own, by the key of
	// the config.
	Ranges map[string][2]int64
	// Consumer are the keys for groups of consumers.
	Consumer consumer.Rules
	// Streams are those for Streams groups.
	Streams streams.Rules
	// Share are those for share groups.
	Share share.Rules
	// Crowd is about how many members the groups have that the broker coordinates, those of classic
	// groups not counted.
	Crowd int
	// Topics are the topics of the cluster, as groups of other protocols need them.
	Topics *kind.Topics
}

// Defaults are Kafka's.
var Defaults = Config{
	InitialRebalanceDelayMs: 3000, MinSessionTimeoutMs: 6000, MaxSessionTimeoutMs: 1_800_000,
	MaxSize: 1<<31 - 1, OffsetMetadataMax: 4096, OffsetsRetentionMs: 7 * 24 * 3600 * 1000, RetentionCheckMs: 600_000,
	Consumer: consumer.Defaults, Streams: streams.Defaults, Share: share.Defaults,
}

// Env is what a decision needs from the world.
type Env struct {
	// NowMs is what timers go by: it starts as the wall clock's time, and is steady.
	NowMs  int64
	WallMs int64    // wall clock: what is written down, and aged by
	Random [16]byte // fresh for each Step; it becomes part of member ids
	Config *Config
	// MaxBatch is max.message.bytes of __consumer_offsets.
	MaxBatch int
}

// Client is who sent a request.
type Client = kind.Client

// Pace is how often members of one kind of groups come.
type Pace = kind.Pace

// Request is a request of a client for one group of this partition. Body is one
// of kmsg's ConsumerGroupHeartbeatRequest, StreamsGroupHeartbeatRequest, ShareGroupHeartbeatRequest,
// AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, JoinGroupRequest, SyncGroupRequest, HeartbeatRequest,
// LeaveGroupRequest, OffsetCommitRequest, TxnOffsetCommitRequest,
// OffsetDeleteRequest, DeleteGroupsRequest (all of whose groups are of this
// partition) and OffsetFetchRequest of one group (v8 form). Nothing of it is kept
// but its strings.
type Request struct {
	Token  core.Token
	Client Client
	Body   kmsg.Request
	Guard  kafka.Guard // that of Asked
}

// Expire asks for what has passed its retention: at most about Limit tombstones,
// beginning with the group From.
type Expire struct {
	From  string
	Limit int
}

// TopicsDeleted says that topics are gone, and the offsets that were committed for
// them with them. One that was committed for another topic of the name, by its id,
// stays.
type TopicsDeleted struct {
	Topics map[string]kafka.TopicID
	// KeepMs is for how long the offsets are kept all the same, out of sight, so that they are there when a topic is
	// given back; 0: they are not.
	KeepMs int64
}

// TopicsRestored says that topics that were deleted are there again, and what they are called.
type TopicsRestored struct{ Topics map[kafka.TopicID]string }

// Told is something that a group of another protocol is told by the shell.
type Told struct {
	Group string
	Event any
}

// The timers of a group: Of is the group, Part the member of a SessionTimer.
const (
	SessionTimer core.TimerKind = iota // a member's session, or an id's time to join
	JoinTimer                          // the end of the join phase
	SyncTimer                          // the end of the wait for SyncGroups
	expiryTimer                        // of a Core: Of is the group to begin with
)

// Effects is what a Step wants done.
type Effects struct {
	core.Effects
	Done
	// Next is where an Expire goes on; "" when it is through.
	Next string
}

// Done counts what was done: offsets that were committed, deleted and expired, rebalances of
// classic groups that came to their end, and those of others that have begun.
type Done struct {
	Commits, Deletions, Expirations, Rebalances int
	ConsumerRebalances, StreamsRebalances       int
	ShareRebalances                             int
}

// step is one decision under way.
type step struct {
	*State
	env Env
	out *Effects
}

// Step decides what an event leads to and folds it in. It is a Request, an Expire,
// TopicsDeleted, TopicsRestored, core.Loaded, which begins all sessions anew, core.Fired, or core.RolledBack.
func (s *State) Step(env Env, e core.Event) Effects {
	if r, ok := e.(Request); ok {
		return s.ask(env, r)
	}
	var out Effects
	t := step{s, env, &out}
	switch e := e.(type) {
	case core.Fired:
		t.fired(e.Timer)
	case core.RolledBack:
		t.rolledBack(e.Requests)
	case core.Loaded:
		t.loaded()
	case Expire:
		t.expire(e)
	case TopicsDeleted:
		t.topicsDeleted(e)
	case Told:
		if o := t.own(e.Group); o != nil {
			t.turn(o, Request{}, func(turn *kind.Turn) { o.Hear(turn, e.Event) })
		}
	case TopicsRestored:
		t.topicsRestored(e.Topics)
	default:
		panic(fmt.Sprintf("group: an event of type %T", e))
	}
	return out
}

// ask is Step for a Request.
func (s *State) ask(env Env, r Request) Effects {
	var out Effects
	t := step{s, env, &out}
	t.request(r)
	return out
}

func (t *step) request(r Request) {
	if t.askOther(r) {
		return
	}
	switch q := r.Body.(type) {
	case *kmsg.JoinGroupRequest:
		t.joinGroup(r, q)
	case *kmsg.SyncGroupRequest:
		t.syncGroup(r.Token, q)
	case *kmsg.HeartbeatRequest:
		a := kmsg.NewPtrHeartbeatResponse()
		a.ErrorCode = int16(t.heartbeat(q))
		t.answer(r.Token, a)
	case *kmsg.LeaveGroupRequest:
		t.answer(r.Token, t.leaveGroup(q))
	case *kmsg.OffsetCommitRequest:
		t.answer(r.Token, t.commit(q))
	case *kmsg.TxnOffsetCommitRequest:
		t.answer(r.Token, t.commitInTransaction(q, r.Guard))
	case *kmsg.OffsetDeleteRequest:
		t.answer(r.Token, t.deleteOffsets(q))
	case *kmsg.DeleteGroupsRequest:
		t.answer(r.Token, t.deleteGroups(q))
	case *kmsg.OffsetFetchRequest:
		a := kmsg.NewPtrOffsetFetchResponse()
		for i := range q.Groups {
			a.Groups = append(a.Groups, t.FetchOffsets(&q.Groups[i], q.RequireStable))
		}
		t.answer(r.Token, a)
	default:
		panic(fmt.Sprintf("group: a request of type %T", q))
	}
}

func (t *step) answer(token core.Token, r kmsg.Response) {
	t.out.Answers = append(t.out.Answers, core.Answer{Token: token, Response: r})
}

// edit is the group as this step may change it, or nil.
func (t *step) edit(id string) *group {
	g, ok := t.groups.Get(id)
	if !ok {
		return nil
	}
	g = g.copied()
	t.groups.Set(id, g)
	return g
}

// write adds a record to the batch; its offset is the next one.
func (t *step) write(r core.Record) {
	t.out.Records = append(t.out.Records, r)
	t.end++
}

// save writes what a group is now.
func (t *step) save(g *group) { t.write(g.record()) }

func (t *step) setTimer(kind core.TimerKind, g *group, member string, afterMs int32) {
	// At least 1: 0 would stop the timer.
	at := max(t.env.NowMs+int64(afterMs), 1)
	t.out.Timers = append(t.out.Timers, core.TimerChange{Timer: core.Timer{Kind: kind, Of: g.id, Part: member}, AtMs: at})
}

func (t *step) stopTimer(kind core.TimerKind, g *group, member string) {
	t.out.Timers = append(t.out.Timers, core.TimerChange{Timer: core.Timer{Kind: kind, Of: g.id, Part: member}})
}

// session begins a member's session anew.
func (t *step) session(g *group, m *member) {
	t.setTimer(SessionTimer, g, m.id, m.sessionTimeoutMs)
}

// validate checks that a request comes from a member: by its instance id where
// it has one, which another process may have taken over (KIP-345).
func (g *group) validate(memberID string, instance *string) errors.Code {
	if instance != nil {
		switch id, ok := g.static.Get(*instance); {
		case !ok:
			return errors.UnknownMemberID
		case id != memberID:
			return errors.FencedInstanceID
		}
	}
	if g.member(memberID) == nil {
		return errors.UnknownMemberID
	}
	return errors.None
}
