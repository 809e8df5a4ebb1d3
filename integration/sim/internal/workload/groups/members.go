package groups

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/network"
	"kvorum/protocol/errcode"
)

const (
	memberCount = 3
	// membersGroup is the group ID of the classic group members.
	membersGroup = "members"

	memberSessionMs   = 2000
	memberRebalanceMs = 800 // shorter than the client timeout
)

// member is a consumer in a group that uses the classic protocol. It joins, syncs, heartbeats and commits, and occasionally loses its member ID.
//
// Invariants:
//
//	OneAssignment               all members of a generation receive the same assignment
//	GenerationsRise             only a deposed coordinator returns an assignment of a generation
//	                            after an assignment of a later generation has been returned
//	FencedMembersCommitNothing  a commit that is sent after that point is never acknowledged
type member struct {
	id         string
	generation int32 // the joined generation, or 0
	former     int32 // the previous generation, or 0
	others     []kmsg.JoinGroupResponseMember
	synced     bool
	waiting    network.Call
}

// generations records the assignments that members have received.
type generations struct {
	latest      int32            // the latest generation with an assignment
	assignments map[int32]uint64 // assignment ID by generation
}

// act sends the member's next request.
func (m *member) act(w *Workload) {
	to := w.findCoordinator()
	if m.waiting.Busy(w.Now) || to == nil {
		return
	}
	switch {
	case !w.Healing && w.rnd.IntN(100) == 0:
		*m = member{waiting: m.waiting}
	case m.generation == 0:
		m.join(w, to)
	case !m.synced:
		m.sync(w, to)
	case w.Healing || w.Now/quietMs%2 == 0 || w.rnd.IntN(3) > 0:
		m.heartbeat(w, to)
	default:
		m.commit(w, to)
	}
}

// onError applies an error response to the member.
func (m *member) onError(code errcode.Code) {
	switch code {
	case errcode.UnknownMemberID, errcode.FencedInstanceID:
		*m = member{waiting: m.waiting}
	case errcode.RebalanceInProgress, errcode.IllegalGeneration:
		m.generation, m.synced, m.former = 0, false, max(m.former, m.generation)
	}
}

func (m *member) request(w *Workload, to *broker, q kmsg.Request, answered func(*groupCoordinator, kmsg.Response) func()) {
	w.callGroupCoordinator(&m.waiting, membersGroup, to, q, answered)
}

func (m *member) join(w *Workload, to *broker) {
	q := kmsg.NewPtrJoinGroupRequest()
	q.Version, q.Group, q.MemberID, q.ProtocolType = 5, membersGroup, m.id, "consumer"
	q.SessionTimeoutMillis, q.RebalanceTimeoutMillis = memberSessionMs, memberRebalanceMs
	q.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte{0, 0, 0, 0, 0, 0}}}
	m.request(w, to, q, func(_ *groupCoordinator, r kmsg.Response) func() {
		a := r.(*kmsg.JoinGroupResponse)
		return func() {
			switch code := errcode.Code(a.ErrorCode); code {
			case errcode.None:
				m.id, m.generation, m.others = a.MemberID, a.Generation, a.Members
			case errcode.MemberIDRequired:
				m.id = a.MemberID
			default:
				m.onError(code)
			}
		}
	})
}

// sync requests the assignment. The group leader supplies one, identified by a unique random number.
func (m *member) sync(w *Workload, to *broker) {
	q := kmsg.NewPtrSyncGroupRequest()
	q.Version, q.Group, q.MemberID, q.Generation = 3, membersGroup, m.id, m.generation
	drawn := binary.BigEndian.AppendUint64(nil, w.rnd.Uint64())
	for _, other := range m.others {
		q.GroupAssignment = append(q.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: other.MemberID, MemberAssignment: drawn})
	}
	latest := w.generations.latest
	m.request(w, to, q, func(from *groupCoordinator, r kmsg.Response) func() {
		a := r.(*kmsg.SyncGroupResponse)
		if a.ErrorCode == 0 {
			w.generations.assigned(w, from, q.Generation, latest, a.MemberAssignment)
		}
		return func() {
			m.synced = a.ErrorCode == 0
			m.onError(errcode.Code(a.ErrorCode))
		}
	})
}

// assigned checks an assignment that a coordinator returns. latest is the latest generation at the time of the request.
func (g *generations) assigned(w *Workload, from *groupCoordinator, generation, latest int32, assignment []byte) {
	if len(assignment) == 0 {
		// The group leader did not know this member. Its member list came from a deposed coordinator, and JoinGroup responses are not backed by a record.
		w.Event("member missing from the assignment")
		return
	}
	number := binary.BigEndian.Uint64(assignment)
	if was, ok := g.assignments[generation]; ok && was != number {
		w.Failf("OneAssignment", "broker %d (coordinator epoch %d) returned assignment %x for generation %d, but %x was returned earlier",
			from.b.ID, from.log.Epoch, number, generation, was)
	}
	if generation < latest && !from.log.Deposed() {
		w.Failf("GenerationsRise", "broker %d (coordinator epoch %d) returned an assignment for generation %d after generation %d",
			from.b.ID, from.log.Epoch, generation, latest)
	}
	w.Event("member assigned")
	g.assignments[generation] = number
	g.latest = max(g.latest, generation)
}

func (m *member) heartbeat(w *Workload, to *broker) {
	q := kmsg.NewPtrHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.Generation = 3, membersGroup, m.id, m.generation
	m.request(w, to, q, func(_ *groupCoordinator, r kmsg.Response) func() {
		return func() { m.onError(errcode.Code(r.(*kmsg.HeartbeatResponse).ErrorCode)) }
	})
}

// commit commits an offset of the group's partition, sometimes with a stale generation.
func (m *member) commit(w *Workload, to *broker) {
	q := commitRequest(membersGroup, rising, w.Now)
	q.MemberID, q.Generation = m.id, m.generation
	late := m.former > 0 && w.rnd.IntN(4) == 0
	if late {
		q.Generation = m.former
		w.Event("member committed with a stale generation")
	}
	latest := w.generations.latest
	m.request(w, to, q, func(from *groupCoordinator, r kmsg.Response) func() {
		code := errcode.Code(r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
		if code == errcode.None && q.Generation < latest {
			w.Failf("FencedMembersCommitNothing", "broker %d (coordinator epoch %d) acknowledged a commit for generation %d that was sent during generation %d",
				from.b.ID, from.log.Epoch, q.Generation, latest)
		}
		if code == errcode.None {
			w.Event("member committed")
		}
		return func() {
			if !late {
				m.onError(code)
			}
		}
	})
}

// epochOf returns the leader epoch that is committed with an offset.
func epochOf(offset int64) int32 { return int32(offset>>4) & math.MaxInt32 }

// commitRequest builds an offset commit from a client that is not a group member.
func commitRequest(group string, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	q := kmsg.NewPtrOffsetCommitRequest()
	q.Version, q.Group, q.Generation = 8, group, -1
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch = partition, offset, epochOf(offset)
	q.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: cluster.SteadyTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	return q
}

// AllJoined reports whether all members have an assignment in the same generation.
func (w *Workload) AllJoined() bool {
	for _, m := range w.members {
		if !m.synced || m.generation != w.generations.latest {
			return false
		}
	}
	return true
}
