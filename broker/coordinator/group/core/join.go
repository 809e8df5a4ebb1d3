package core

import (
	"bytes"
	"encoding/hex"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

const (
	// newMemberTimeoutMs is how long a new member may wait for its first rebalance. The member has no ID to send heartbeats with, and a client that has
	// given up must not stay in the group forever (GroupCoordinatorConfig, classicGroupNewMemberJoinTimeoutMs).
	newMemberTimeoutMs = 5 * 60 * 1000
	// maxPendingMembers limits the number of pending member IDs in a group. Each pending ID lives for a session timeout that the client chooses, up to 30
	// minutes. Apache Kafka has no such limit. Real groups have at most one pending ID per member.
	maxPendingMembers = 10_000
	// maxProtocols limits the number of protocols per member, because they are compared pairwise. Real clients offer two or three.
	maxProtocols = 100
	// maxProtocolBytes limits a member's metadata for one protocol, unless Env.MaxBatch is larger. The group's record contains the metadata of the
	// selected protocol and must fit in a batch. maxGroupBytes limits the total size of all protocols of a group's members.
	maxProtocolBytes = 1 << 20
	maxGroupBytes    = 64 << 20
	// maxString is the length limit of a string in records and responses, in bytes. memberID adds idSuffixSize bytes to a prefix, so
	// maxIDPrefix is the longest instance ID or client ID that a new member can have.
	maxString    = math.MaxInt16
	idSuffixSize = 37
	maxIDPrefix  = maxString - idSuffixSize
)

// joinAttempt is a JoinGroup request that is being processed.
type joinAttempt struct {
	token     logcore.Token
	client    Client
	req       *kmsg.JoinGroupRequest
	protocols []protocol
	rebalance int32 // rebalance timeout in ms
}

func (t *step) joinGroup(r Request, q *kmsg.JoinGroupRequest) {
	token := r.Token
	j := joinAttempt{token: token, client: r.Client, req: q, rebalance: q.RebalanceTimeoutMillis}
	if q.Version < 1 {
		j.rebalance = q.SessionTimeoutMillis
	}
	for _, p := range q.Protocols[:min(len(q.Protocols), maxProtocols)] {
		j.protocols = append(j.protocols, protocol{p.Name, bytes.Clone(p.Metadata)})
	}
	exists := t.groups.Has(q.Group) && !t.isEmptyConvertible(q.Group)
	switch {
	case q.Group == "":
		t.rejectJoin(token, q.MemberID, errcode.InvalidGroupID)
	case q.SessionTimeoutMillis < t.env.Config.MinSessionTimeoutMs || q.SessionTimeoutMillis > t.env.Config.MaxSessionTimeoutMs:
		t.rejectJoin(token, q.MemberID, errcode.InvalidSessionTimeout)
	case len(q.Protocols) > maxProtocols || !t.env.withinLimits(j.protocols):
		t.rejectJoin(token, q.MemberID, errcode.InvalidRequest)
	case exists && t.consumers(q.Group) != nil:
		t.deliver(r, q.Group) // consumer groups also accept classic protocol members
	case exists && t.isModern(q.Group):
		t.rejectJoin(token, "", errcode.InconsistentGroupProtocol)
	case !exists && q.MemberID != "":
		t.rejectJoin(token, q.MemberID, errcode.UnknownMemberID)
	case q.MemberID == "" && len(j.idPrefix()) > maxIDPrefix:
		// Apache Kafka fails to serialize such a member ID, which it reports with this error.
		t.rejectJoin(token, "", errcode.UnknownServerError)
	case !exists:
		t.createGroup(&j)
	default:
		t.joinExisting(t.edit(q.Group), &j)
	}
}

// withinLimits reports whether a member's protocols are within the size limits.
func (e *Env) withinLimits(protocols []protocol) bool {
	limit := max(maxProtocolBytes, e.MaxBatch)
	return size(protocols) <= maxGroupBytes &&
		!slices.ContainsFunc(protocols, func(p protocol) bool { return len(p.metadata) > limit })
}

// createGroup creates a group for its first member. It writes a record, so that the group survives a failover. An empty non-classic group is converted
// to a classic group and keeps its offsets.
func (t *step) createGroup(j *joinAttempt) {
	g := newGroup(j.req.Group, t.env.WallMs)
	if !g.supports(j.req.ProtocolType, j.protocols) {
		t.rejectJoin(j.token, "", errcode.InconsistentGroupProtocol)
		return
	}
	t.dropModern(g.id)
	t.save(g)
	t.groups.Set(g.id, g)
	t.joinNew(g, j)
}

func (t *step) joinExisting(g *group, j *joinAttempt) {
	id := j.req.MemberID
	switch {
	case !t.accepts(g, j):
		g.remove(id)
		t.rejectJoin(j.token, "", errcode.GroupMaxSizeReached)
	case !g.supports(j.req.ProtocolType, j.protocols):
		t.rejectJoin(j.token, id, errcode.InconsistentGroupProtocol)
	case g.bytes+size(j.protocols) > maxGroupBytes:
		t.rejectJoin(j.token, id, errcode.GroupMaxSizeReached)
	case id == "":
		t.joinNew(g, j)
	case g.isPendingMember(id):
		if j.req.InstanceID != nil {
			// Only dynamic members receive pending member IDs.
			t.rejectJoin(j.token, id, errcode.UnknownMemberID)
			return
		}
		t.admit(g, j, id)
	default:
		if code := g.validate(id, j.req.InstanceID); code != errcode.None {
			t.rejectJoin(j.token, id, code)
			return
		}
		t.rejoin(g, j, g.member(id))
	}
}

// accepts enforces group.max.size. During the join phase it counts the waiting members, so that the last members to rejoin are rejected if the limit
// was lowered (GroupMetadataManager.acceptJoiningMember).
func (t *step) accepts(g *group, j *joinAttempt) bool {
	m := g.member(j.req.MemberID)
	if m == nil && j.req.InstanceID != nil { // a restarted static member replaces its previous instance
		m = g.member(g.static.Find(*j.req.InstanceID))
	}
	switch g.phase {
	case PreparingRebalance:
		return m != nil && m.join != 0 || g.waiting < t.env.Config.MaxSize
	case CompletingRebalance, Stable:
		return m != nil || g.members.Len() < t.env.Config.MaxSize
	default:
		return true
	}
}

func (g *group) isPendingMember(id string) bool { return g.pendingMembers.Has(id) }

// joinNew handles a JoinGroup without a member ID.
func (t *step) joinNew(g *group, j *joinAttempt) {
	id := memberID(j.idPrefix(), t.env.Random)
	if instance := j.req.InstanceID; instance != nil {
		if old, ok := g.static.Get(*instance); ok {
			t.replaceStatic(g, j, g.member(old), id)
		} else {
			t.admit(g, j, id)
		}
		return
	}
	if j.req.Version < 4 {
		t.admit(g, j, id)
		return
	}
	// KIP-394: the member receives an ID and must rejoin with it.
	if g.pendingMembers.Len() >= maxPendingMembers {
		t.rejectJoin(j.token, "", errcode.GroupMaxSizeReached)
		return
	}
	g.pendingMembers.Set(id, struct{}{})
	t.setTimer(SessionTimer, g, id, j.req.SessionTimeoutMillis)
	t.rejectJoin(j.token, id, errcode.MemberIDRequired)
}

// idPrefix returns the prefix of a new member's ID. This is the instance ID for a static member and the client ID otherwise.
func (j *joinAttempt) idPrefix() string {
	if j.req.InstanceID != nil {
		return *j.req.InstanceID
	}
	return j.client.ID
}

// memberID generates a member ID from prefix, a dash and a random (version 4) UUID.
func memberID(prefix string, random [16]byte) string {
	random[6] = random[6]&0x0f | 0x40
	random[8] = random[8]&0x3f | 0x80
	h := hex.EncodeToString(random[:])
	return prefix + "-" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// admit adds a new member and triggers a rebalance.
func (t *step) admit(g *group, j *joinAttempt, id string) {
	m := &member{
		id: id, instance: j.req.InstanceID, clientID: j.client.ID, clientHost: j.client.Host,
		rebalanceTimeoutMs: j.rebalance, sessionTimeoutMs: j.req.SessionTimeoutMillis,
		protocols: j.protocols, join: j.token, fresh: true,
	}
	if g.phase == PreparingRebalance && g.previous == Empty {
		g.newMemberAdded = true
	}
	if g.members.Len() == 0 {
		g.protocolType = j.req.ProtocolType
	}
	g.add(m)
	t.setTimer(SessionTimer, g, id, newMemberTimeoutMs)
	t.addCause(g.id, m.cause(rebalancelog.Joined, ""))
	t.rebalanceOrComplete(g)
}

// rejoin handles a JoinGroup from an existing member. It triggers a rebalance if the member is the leader or its protocols have changed. Otherwise it
// returns the result of the current generation.
func (t *step) rejoin(g *group, j *joinAttempt, m *member) {
	same := m.hasSameProtocols(j.protocols)
	switch {
	case g.phase == CompletingRebalance && same, g.phase == Stable && same && g.leader != m.id:
		t.respond(j.token, g.joinResponse(m, false))
	case g.phase == Empty:
		t.rejectJoin(j.token, m.id, errcode.UnknownMemberID)
	default:
		if why := g.rejoinCause(j, m, same); why != "" {
			t.addCause(g.id, m.cause(why, kind.Text(j.req.Reason)))
		}
		t.update(g, j, m)
		t.rebalanceOrComplete(g)
	}
}

// rejoinCause returns the rebalance cause that a member's JoinGroup adds, or "" if it adds none. Rejoining during the join phase is not a cause, because
// every member does so.
func (g *group) rejoinCause(j *joinAttempt, m *member, same bool) rebalancelog.Why {
	switch {
	case !same && !sameSubscription(j.protocols, m.protocols):
		return rebalancelog.Changed
	case g.phase != PreparingRebalance:
		return rebalancelog.LeaderRequested
	}
	return ""
}

// update applies a JoinGroup to a member. If an earlier JoinGroup is still pending, the client has abandoned it by reconnecting or retrying. update
// fails the earlier request so that it does not wait forever.
func (t *step) update(g *group, j *joinAttempt, m *member) *member {
	if m.join != 0 {
		t.rejectJoin(m.join, m.id, errcode.RebalanceInProgress)
	}
	return g.change(m, func(m *member) {
		m.protocols, m.join = j.protocols, j.token
		m.rebalanceTimeoutMs, m.sessionTimeoutMs = j.rebalance, j.req.SessionTimeoutMillis
	})
}

// replaceStatic replaces a static member with the process that now uses its instance ID (KIP-345). If the group is stable and its assignment is still
// valid, there is no rebalance, and a leader is told to skip the assignment (KIP-814).
func (t *step) replaceStatic(g *group, j *joinAttempt, old *member, id string) {
	if old.join != 0 {
		t.rejectJoin(old.join, old.id, errcode.FencedInstanceID)
	}
	if old.sync != 0 {
		t.rejectSync(old.sync, errcode.FencedInstanceID)
	}
	previousLeader := g.leader
	wasSyncing := g.phase == CompletingRebalance
	g.remove(old.id)
	t.stopTimer(SessionTimer, g, old.id)
	m := *old
	m.id, m.join, m.sync, m.fresh = id, 0, 0, false
	g.static.Set(*m.instance, id)
	if g.leader = previousLeader; previousLeader == old.id {
		g.leader = id
	}
	g.put(&m)
	n := t.update(g, j, &m)
	t.resetSession(g, n)
	switch {
	case g.phase == Stable:
		g.computeSubscribedTopics() // the new instance may subscribe to different topics
		if why := t.staticRejoinCause(g, old, n, previousLeader == old.id); why != nil {
			t.addCause(g.id, *why)
			t.rebalanceOrComplete(g)
			return
		}
		t.save(g)
		t.respondStatic(g, j, n, previousLeader)
	case wasSyncing:
		// The leader may already be computing an assignment for the old member ID.
		t.addCause(g.id, n.cause(rebalancelog.Joined, "static member restarted"))
		t.prepareRebalance(g)
	default:
		t.maybeCompleteJoin(g)
	}
}

// respondStatic responds to a static member that has rejoined without a rebalance.
func (t *step) respondStatic(g *group, j *joinAttempt, m *member, previousLeader string) {
	m = g.change(m, func(m *member) { m.join = 0 })
	leads := g.leader == m.id
	a := g.joinResponse(m, leads)
	if j.req.Version < 9 {
		// A client that predates KIP-814 must not believe that it is the leader, or it would compute an assignment.
		a.Members, a.SkipAssignment, a.LeaderID = nil, false, previousLeader
	}
	t.respond(j.token, a)
}

// joinResponse returns a successful JoinGroup response. The leader also receives the member list, and skip tells it not to compute an assignment.
func (g *group) joinResponse(m *member, skip bool) *kmsg.JoinGroupResponse {
	a := kmsg.NewPtrJoinGroupResponse()
	a.Generation, a.ProtocolType, a.Protocol = g.generation, &g.protocolType, g.protocol
	a.LeaderID, a.MemberID, a.SkipAssignment = g.leader, m.id, skip
	if g.leader != m.id {
		return a
	}
	for _, o := range g.all() {
		r := kmsg.NewJoinGroupResponseMember()
		r.MemberID, r.InstanceID, r.ProtocolMetadata = o.id, o.instance, o.metadata(g.protocol)
		a.Members = append(a.Members, r)
	}
	return a
}

func (t *step) rejectJoin(token logcore.Token, id string, code errcode.Code) {
	a := kmsg.NewPtrJoinGroupResponse()
	a.MemberID, a.ErrorCode = id, int16(code)
	t.respond(token, a)
}
