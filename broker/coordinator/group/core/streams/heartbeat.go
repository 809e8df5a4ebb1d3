package streams

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// Response is a heartbeat response, together with the work that the broker must do before sending it.
type Response struct {
	*kmsg.StreamsGroupHeartbeatResponse
	// Create lists the missing internal topics. The broker creates them on behalf of the client and reports any failure in the response.
	Create []kmsg.CreateTopicsRequestTopic
}

// ErrorResponse returns the error response for a rejected heartbeat.
func ErrorResponse(err error) *Response {
	a := newAnswer()
	code, message := errcode.From(err)
	a.ErrorCode, a.ErrorMessage = int16(code), message
	return a
}

func newAnswer() *Response {
	a := &Response{StreamsGroupHeartbeatResponse: kmsg.NewPtrStreamsGroupHeartbeatResponse()}
	a.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	return a
}

// heartbeatStep holds the state of a heartbeat that is being processed. The heartbeat is fully validated before any record is written.
type heartbeatStep struct {
	*Group
	t *kind.Turn
	q *kmsg.StreamsGroupHeartbeatRequest

	old       *Member // sender before this heartbeat; its previous instance if replaces is set
	replaces  bool
	next      *Member // sender with the heartbeat applied
	effective *Topology
	plan      *Layout
	refreshed bool  // plan and hash were computed from the latest metadata
	hash      int64 // metadata hash of the topics that the topology requires
	reported  offsets
}

// heartbeat keeps a member alive and reconciles it with its target assignment (GroupMetadataManager.streamsGroupHeartbeat). The request has already
// passed Check.
func (g *Group) heartbeat(t *kind.Turn, q *kmsg.StreamsGroupHeartbeatRequest) *Response {
	if q.MemberEpoch < 0 {
		return g.leave(t, q)
	}
	b := &heartbeatStep{Group: g, t: t, q: q}
	if err := b.check(); err != nil {
		return ErrorResponse(err)
	}
	a := newAnswer()
	b.addStaleTopologyStatus(a)
	fresh, first := g.IsDeleted(), g.members.Len() == 0
	b.write()
	if first {
		g.startInitialDelay(t)
	}
	if why := g.assign(t); why != "" {
		a.addStatus(assignmentDelayed, "Assignment delayed due to the configured "+why+".")
	}
	m := g.reconcile(t, g.member(b.next.ID), ownedBy(q))
	g.resetSession(t, m)
	if q.ShutdownApplication && g.shutdownRequester == "" {
		g.shutdownRequester = m.ID
	}
	b.fillResponse(a, m, fresh)
	return a
}

// ValidateFirstHeartbeat returns an error if a heartbeat is not valid as the first heartbeat of a new group.
func ValidateFirstHeartbeat(t *kind.Turn, q *kmsg.StreamsGroupHeartbeatRequest) error {
	b := &heartbeatStep{Group: newGroup(t.Group), t: t, q: q}
	return b.check()
}

func (b *heartbeatStep) check() error {
	for _, check := range []func() error{b.identify, b.matchTopology, b.configureTopology, b.checkReportedTasks} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// identify finds or creates the member that sent the heartbeat.
func (b *heartbeatStep) identify() (err error) {
	if b.old, b.replaces, err = b.heartbeatMember(b.t, b.q); err != nil {
		return err
	}
	b.next = updated(b.t, b.old, b.q)
	if b.bytes-b.old.size()+b.next.size() > maxBytes && b.next.size() > b.old.size() {
		return errcode.New(errcode.GroupMaxSizeReached, "The metadata of the group's members exceeds the limit of %d bytes.", maxBytes)
	}
	return nil
}

const (
	// maxBytes limits the total size of the members' metadata. 10,000 members with 1 kB of tags each use a tenth of the limit.
	maxBytes = 100 << 20
	// maxOffsets limits the number of task offsets that a member may report. The largest applications have a few thousand tasks.
	maxOffsets = 100_000
)

// matchTopology checks the member's topology against the group's topology.
func (b *heartbeatStep) matchTopology() (err error) {
	switch b.effective = b.topology; {
	case b.q.Topology == nil && b.topology == nil:
		return errcode.New(errcode.UnknownMemberID, "The group has no topology yet. The member must rejoin.")
	case b.q.Topology == nil:
	case b.topology == nil:
		b.effective, err = readTopology(topologyValue(b.q.Topology)) // copy, so that the group does not reference the request
		return err
	case b.topology.Epoch > b.q.Topology.Epoch: // the response reports a stale topology (see addStaleTopologyStatus)
	case !same(b.topology, b.q.Topology):
		return errcode.New(errcode.InvalidRequest, "Topology updates are not supported yet.")
	}
	return nil
}

// configureTopology configures the topology against the cluster's topics if they may have changed.
func (b *heartbeatStep) configureTopology() error {
	b.plan, b.hash = b.layout, b.summary.hash
	if b.layout != nil && !b.t.Stale(b.checked, b.checkedMs) {
		return nil
	}
	b.refreshed, b.hash = true, b.t.Topics.Hash(required(b.effective))
	if b.layout != nil && b.hash == b.summary.hash {
		return nil
	}
	var err error
	b.plan, err = LayOut(b.effective, func(topic string) int32 { return partitionsOf(b.t.Topics, topic) })
	return err
}

// checkReportedTasks checks that the tasks that the member owns exist in the topology, and decodes the reported task offsets.
func (b *heartbeatStep) checkReportedTasks() (err error) {
	if b.plan.Problem == nil {
		for _, ids := range slices.Concat(b.q.ActiveTasks, b.q.StandbyTasks, b.q.WarmupTasks) {
			part := b.plan.part(ids.SubtopologyID)
			if part == nil {
				return errcode.New(errcode.InvalidRequest, "Subtopology %s does not exist in the topology.", ids.SubtopologyID)
			}
			for _, n := range ids.Partitions {
				if n < 0 || n >= part.Tasks {
					return errcode.New(errcode.InvalidRequest, "Task %d for subtopology %s is invalid. Number of tasks for this subtopology: %d", n,
						ids.SubtopologyID, part.Tasks)
				}
			}
		}
	}
	b.reported = b.offsets.Find(b.q.MemberID)
	if b.q.TaskOffsets != nil {
		b.reported.at, err = offsetsOf(b.q.TaskOffsets)
	}
	if b.q.TaskEndOffsets != nil && err == nil {
		b.reported.end, err = offsetsOf(b.q.TaskEndOffsets)
	}
	return err
}

func offsetsOf(list []kmsg.TaskOffset) (map[Task]int64, error) {
	if len(list) > maxOffsets {
		return nil, errcode.New(errcode.InvalidRequest, "The member reported offsets for %d tasks, which exceeds the limit of %d.", len(list), maxOffsets)
	}
	of := make(map[Task]int64, len(list))
	for _, o := range list {
		t := Task{Subtopology: o.SubtopologyID, Partition: o.Partition}
		if _, duplicate := of[t]; duplicate {
			return nil, errcode.New(errcode.InvalidRequest, "Task offsets contain a duplicate entry for subtopology %s and partition %d.",
				o.SubtopologyID, o.Partition)
		}
		of[t] = o.Offset
	}
	return of, nil
}

// write writes the records for whatever has changed, and bumps the group epoch if the tasks may need to be reassigned.
func (b *heartbeatStep) write() {
	t, id := b.t, b.next.ID
	if b.replaces {
		b.old = b.replace(t, b.old, id)
	}
	bump, joins := false, b.member(id) == nil
	if joins || !b.next.sameMetadata(b.old) {
		t.Write(kind.Key{Type: typeMember, Group: b.id, Part: id}, b.next.metadata())
		bump = b.q.InstanceID == nil || !b.next.sameAssignorInput(b.old)
	}
	if b.topology == nil {
		t.Write(kind.Key{Type: typeTopology, Group: b.id}, topologyValue(b.effective))
	}
	s := b.summary
	if s.hash, s.validated, s.settings = b.hash, none, b.currentSettings(t); b.plan.Problem == nil {
		s.validated = b.effective.Epoch
	}
	if bump || s.hash != b.summary.hash || s.validated != b.summary.validated || !slices.Equal(s.settings, b.summary.settings) {
		b.recordCauses(&s, joins, bump)
		s.epoch++
		t.Write(kind.Key{Type: typeGroup, Group: b.id}, s.value())
		t.Rebalanced = true
	}
	if b.refreshed {
		b.layout, b.checked, b.checkedMs = b.plan, t.Topics.Offset(), t.NowMs
	}
	if b.q.TaskOffsets != nil || b.q.TaskEndOffsets != nil {
		b.offsets.Set(id, b.reported)
	}
}

// recordCauses records the causes of an epoch bump. s is the new summary, which has not been written yet.
func (b *heartbeatStep) recordCauses(s *summary, joins, changed bool) {
	switch {
	case joins:
		b.t.AddCause(b.next.Cause(rebalancelog.Joined, ""))
	case changed:
		b.t.AddCause(b.next.Cause(rebalancelog.Changed, "process ID, topology, rack or client tags changed"))
	}
	if b.summary.hash == 0 {
		return // the group is new
	}
	if s.hash != b.summary.hash || s.validated != b.summary.validated {
		detail := b.t.Topics.DescribeChanges(b.checked, func(topic string) bool { return slices.Contains(required(b.effective), topic) })
		b.t.AddCause(rebalancelog.Cause{Why: rebalancelog.Topics, Detail: detail})
	}
	if !slices.Equal(s.settings, b.summary.settings) {
		now := make([]string, len(s.settings))
		for i, setting := range s.settings {
			now[i] = setting.Key + "=" + setting.Value
		}
		b.t.AddCause(rebalancelog.Cause{Why: rebalancelog.Setting, Detail: strings.Join(now, ", ")})
	}
}

// partitionsOf returns the number of partitions of a topic, or 0 if the topic does not exist.
func partitionsOf(topics *kind.Topics, name string) int32 {
	if topic := topics.Named(name); topic != nil {
		return int32(topic.PartitionCount())
	}
	return 0
}
