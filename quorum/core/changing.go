package core

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errors"
	"kvorum/quorum/voters"
)

// The quorum changes while it runs (KIP-853): AddRaftVoter and RemoveRaftVoter become a new
// voter set, and the active controller brings raft's membership to it, step by step. Package
// voters has the rules. A request is answered when raft has followed: then a removed
// controller may be stopped, and an added one counts.

const (
	// currentMs is for how long a controller counts as there after it was at the end of the
	// log: it tells twice a second.
	currentMs = 2_000
	// refusalMs is how long something may stand in the way of a removal before it is refused:
	// a new active controller has not heard of the others at once.
	refusalMs = 5_000
	// stepAgainMs is the pause before a step that failed, or that takes its time, is taken again.
	stepAgainMs = 500
	// repeatMs is for how long a client may ask again whose first answer was lost, with its connection or
	// with the active controller: twice what Apache's waits for it.
	repeatMs = 120_000
	// brokerMs is for how long a broker waits for the answer to a request that it has sent on.
	brokerMs = 60_000
)

// changing is what the core knows of a quorum that changes.
type changing struct {
	// begun is Membership.Changes, observers are the members without a vote.
	begun     bool
	observers []Observer
	request   *voterRequest // nil: nobody waits
	step      *voters.Step  // in flight; nil: none is
	// written is the end of the log that has the newest voter set; 0 before this leadership
	// has written one.
	written kafka.Offset
	last    votersChange
	// sinceMs is when this leadership may look first, dueMs when it looks next.
	sinceMs, dueMs int64
}

// votersChange is the newest change of who is in the voter set.
type votersChange struct {
	voters.Change
	atMs int64 // when this controller learned of it
}

// voterRequest is an AddRaftVoter or a RemoveRaftVoter that is not answered.
type voterRequest struct {
	id        uint64
	response  kmsg.Response
	add       bool
	who       voters.Controller
	endpoints []record.VoterEndpoint // of who is added
	early     bool                   // it is answered when the voter set is committed
	// deadlineMs is when the client stops waiting, patienceMs when a reason to refuse counts
	// that could have passed.
	deadlineMs, patienceMs int64
	written                kafka.Offset // the end of the log that has its voter set; 0 before
	why                    string       // the last step failed
}

// changesVoters reports whether a request is about the voter set.
func changesVoters(body kmsg.Request) bool {
	switch body.(type) {
	case *kmsg.AddRaftVoterRequest, *kmsg.RemoveRaftVoterRequest, *kmsg.UpdateRaftVoterRequest:
		return true
	}
	return false
}

// stepVoterRequest takes or refuses a request about the voter set, in the order of
// KafkaRaftClient's checks.
func (c *Core) stepVoterRequest(ev Request) {
	refuse := func(err *errors.Error) { c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Err: err}) }
	cluster, r, err := c.readVoterRequest(ev)
	switch {
	case cluster != nil && *cluster != c.cfg.Settings.ClusterID:
		refuse(errors.New(errors.InconsistentClusterID, "the cluster id is %q here, and not %q", c.cfg.Settings.ClusterID, *cluster))
	case c.role != active && ev.Caller.Forwarded: // the broker looks for the active one
		refuse(errors.New(errors.NotController, "%s", errors.NotController.Message()))
	case c.role != active:
		refuse(errors.New(errors.NotLeaderOrFollower, "this controller is not the active one"))
	case err != nil:
		refuse(err)
	case c.kraft < 1:
		refuse(errors.New(errors.UnsupportedVersion, "the quorum cannot change at kraft.version %d", c.kraft))
	case c.changing.request != nil && r != nil || c.transaction != nil:
		refuse(errors.New(errors.RequestTimedOut, "another change is under way: try again when it is done"))
	case r == nil:
		c.updateVoter(ev)
	default:
		c.changing.request = r
		c.lookAtVoters()
	}
}

// newVoterRequest is a request of which only the times are known. Clients give up when their time is
// over, and would never learn why: the answer comes before.
func (c *Core) newVoterRequest(ev Request) *voterRequest {
	wait := ev.DeadlineMs - c.now
	if ev.Caller.Forwarded {
		wait = min(wait, brokerMs)
	}
	deadline := c.now + wait*9/10
	return &voterRequest{id: ev.ID, response: ev.Body.ResponseKind(), deadlineMs: deadline, patienceMs: min(deadline, c.now+refusalMs)}
}

// readVoterRequest reads the request, and the cluster id that it names; an update is no
// voterRequest, because it is answered at once.
func (c *Core) readVoterRequest(ev Request) (cluster *string, r *voterRequest, err *errors.Error) {
	r = c.newVoterRequest(ev)
	switch req := ev.Body.(type) {
	case *kmsg.AddRaftVoterRequest:
		r.add, r.who = true, voters.Controller{Node: kafka.NodeID(req.VoterID), Directory: req.VoterDirectoryID}
		r.patienceMs = r.deadlineMs
		if r.early = req.Version >= 1 && !req.AckWhenCommitted; r.early {
			r.patienceMs = c.now // it asks again, and keeps nobody else waiting
		}
		for _, l := range req.Listeners {
			r.endpoints = append(r.endpoints, record.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
		}
		if registered := c.committed().Controller(r.who.Node); registered != nil && len(req.Listeners) == 0 {
			for _, e := range registered.Endpoints { // kvorum's own command leaves them to us
				r.endpoints = append(r.endpoints, record.VoterEndpoint{Name: e.Name, Host: e.Host, Port: e.Port})
			}
		}
		if err := c.checkVoter(r.who, r.endpoints); err != nil {
			return req.ClusterID, nil, err
		}
		return req.ClusterID, r, nil
	case *kmsg.RemoveRaftVoterRequest:
		r.who = voters.Controller{Node: kafka.NodeID(req.VoterID), Directory: req.VoterDirectoryID}
		if r.who.Node < 0 || r.who.Directory.IsZero() {
			return req.ClusterID, nil, errors.New(errors.InvalidRequest, "the request names no controller, or not its directory id")
		}
		return req.ClusterID, r, nil
	}
	return ev.Body.(*kmsg.UpdateRaftVoterRequest).ClusterID, nil, nil
}

// lookAtVoters has followVoters look in this step, or as soon as this leadership may.
func (c *Core) lookAtVoters() { c.changing.dueMs = c.changing.sinceMs }

// followVoters goes on with the request that waits, and takes the next step of raft's
// membership.
func (c *Core) followVoters() {
	x := &c.changing
	switch r := x.request; {
	case r != nil && c.role == follower:
		c.sendOn(r)
	case r != nil && c.now >= r.deadlineMs:
		c.answerVoterRequest(r.timedOut())
	}
	if c.role != active || c.transaction != nil || c.members == nil || c.nextVoters == nil || c.now < x.dueMs {
		return
	}
	x.dueMs = c.now + voterCheckMs
	if x.request != nil {
		c.pursue(x.request, c.quorum())
	}
	if !x.begun || x.step != nil || c.end() < x.written {
		return
	}
	c.updateOwnEndpoints()
	if c.end() >= x.written {
		c.take(c.quorum().Next())
	}
}

// quorum is what the rules of package voters look at.
func (c *Core) quorum() *voters.Quorum {
	q := &voters.Quorum{
		Self: c.cfg.Self, Voting: c.members, Following: voters.Directories{}, Current: c.isCurrent,
	}
	q.Named = directoriesOf(c.nextVoters)
	if last := &c.changing.last; last.atMs > 0 && c.now < last.atMs+repeatMs {
		q.Earlier = &last.Change
	}
	for _, o := range c.changing.observers {
		q.Following[o.Node] = o.Directory
	}
	return q
}

// directoriesOf are the controllers of a voter set.
func directoriesOf(set *record.KRaftVoters) voters.Directories {
	all := voters.Directories{}
	if set != nil {
		for _, v := range set.Voters {
			all[v.VoterID] = v.VoterDirectoryID
		}
	}
	return all
}

// noteVoters takes the newest committed voter set.
func (c *Core) noteVoters(set *record.KRaftVoters) {
	if change, ok := voters.Between(directoriesOf(c.voters), directoriesOf(set)); ok && c.voters != nil {
		c.changing.last = votersChange{change, c.now}
	}
	c.voters, c.changed = set, true
	c.cfg.Settings.VoterIDs = make([]kafka.NodeID, 0, len(set.Voters))
	for _, v := range set.Voters {
		c.cfg.Settings.VoterIDs = append(c.cfg.Settings.VoterIDs, v.VoterID)
	}
	c.lookAtVoters()
}

// isCurrent reports whether a controller has just been at the end of the log.
func (c *Core) isCurrent(who voters.Controller) bool {
	if who.Node == c.cfg.Self {
		return true
	}
	p := c.replicas.positions[replicaKey{who.Node, who.Directory}]
	return p != nil && p.LastCaughtUpMs >= 0 && c.now-p.LastCaughtUpMs <= currentMs
}

// pursue brings a request one step on, if it can.
func (c *Core) pursue(r *voterRequest, q *voters.Quorum) {
	x := &c.changing
	if r.written == 0 && c.end() < x.written {
		return // an earlier voter set, which may still come to nothing
	}
	if r.written == 0 && q.Repeats(voters.Change{Controller: r.who, Added: r.add}) {
		r.written = c.end()
	}
	if r.written > 0 {
		// A step ends when the other voters have applied it. Until then they would count votes by the old membership.
		followed := x.step == nil && (r.add && q.Added(r.who) || !r.add && q.Removed(r.who.Node))
		if c.end() >= r.written && (r.early || followed) {
			c.answerVoterRequest(nil)
		}
		return
	}
	if now, replaced := c.replacedDirectory(r.who, q); r.add && replaced {
		c.answerVoterRequest(errors.New(errors.InvalidVoterKey, "%v is gone: the controller now follows with directory %s", r.who, now))
		return
	}
	may, except := q.MayRemove, r.who
	if r.add {
		may, except = q.MayAdd, voters.Controller{Node: kafka.NoNode}
	}
	switch err := may(r.who); {
	case err != nil && (err.Code != errors.RequestTimedOut || c.now >= r.patienceMs):
		c.answerVoterRequest(err)
	case err != nil:
		r.why = err.Message
	case x.step != nil: // of an earlier change
	case !x.begun:
		c.take(voters.Step{Action: voters.Begin, Controller: except})
	case !r.add && q.First(r.who).Action != voters.Nothing:
		c.take(q.First(r.who))
	default:
		c.decideVoters(r)
	}
}

// replacedDirectory reports whether a controller that followed earlier has come back with another directory, which it
// returns. Waiting for the old directory to catch up would never end.
func (c *Core) replacedDirectory(who voters.Controller, q *voters.Quorum) (kafka.DirectoryID, bool) {
	now, follows := q.Following[who.Node]
	seen := c.replicas.positions[replicaKey{who.Node, who.Directory}] != nil
	return now, follows && now != who.Directory && seen && q.Current(voters.Controller{Node: who.Node, Directory: now})
}

// decideVoters writes the voter set that a request asks for.
func (c *Core) decideVoters(r *voterRequest) {
	next := &record.KRaftVoters{Version: c.nextVoters.Version, Voters: slices.Clone(c.nextVoters.Voters)}
	if !r.add {
		next.Voters = slices.DeleteFunc(next.Voters, func(v record.QuorumVoter) bool { return v.VoterID == r.who.Node })
		c.note(false, "%v is removed from the quorum", r.who)
	} else {
		v := record.QuorumVoter{VoterID: r.who.Node, VoterDirectoryID: r.who.Directory, Endpoints: r.endpoints,
			KRaftVersionFeature: record.KRaftVersionRange{MinSupportedVersion: 0, MaxSupportedVersion: kraftVersion}}
		for _, o := range c.changing.observers {
			if o.Controller == r.who {
				v.Endpoints = withRaft(v.Endpoints, o.RaftAddress)
			}
		}
		next.Voters = append(next.Voters, v)
		slices.SortFunc(next.Voters, func(a, b record.QuorumVoter) int { return int(a.VoterID) - int(b.VoterID) })
		c.note(false, "%v is added to the quorum", r.who)
	}
	c.writeVoters(next)
	r.written = c.next
}

// withRaft are endpoints with that of raft, last: whoever wants one for brokers takes the first.
func withRaft(endpoints []record.VoterEndpoint, address string) []record.VoterEndpoint {
	at, err := config.ParseEndpoint(address)
	if err != nil || at.Host == "" || at.Port == 0 {
		return endpoints
	}
	endpoints = slices.DeleteFunc(slices.Clone(endpoints), func(e record.VoterEndpoint) bool { return e.Name == voters.RaftListener })
	return append(endpoints, record.VoterEndpoint{Name: voters.RaftListener, Host: at.Host, Port: at.Port})
}

// take begins a step of raft's membership.
func (c *Core) take(step voters.Step) {
	if step.Action == voters.Nothing {
		return
	}
	c.changing.step, c.out.Quorum = &step, &step
}

// stepQuorumChanged learns what became of a step.
func (c *Core) stepQuorumChanged(ev QuorumChanged) {
	x := &c.changing
	step := x.step
	x.step = nil
	if step == nil {
		return
	}
	r := x.request
	if ev.Problem == "" {
		c.lookAtVoters()
		if r != nil {
			r.why = ""
		}
	}
	if ev.Problem != "" || step.Action == voters.HandOver {
		x.dueMs = c.now + stepAgainMs
	}
	if ev.Problem == "" || c.role != active {
		return
	}
	c.note(false, "to %s controller %d has failed: %s", step.Action, step.Controller.Node, ev.Problem)
	switch {
	case r != nil && step.Action == voters.Begin:
		c.answerVoterRequest(errors.New(errors.PolicyViolation, "%s", ev.Problem))
	case r != nil:
		r.why = ev.Problem
	}
}

// timedOut is the answer to a client whose time is over.
func (r *voterRequest) timedOut() *errors.Error {
	state := "nothing was changed"
	if r.written > 0 {
		state = "the voter set was written, and raft follows it when it can"
	}
	if r.why != "" {
		state += fmt.Sprintf(" (%s)", r.why)
	}
	return errors.New(errors.RequestTimedOut, "%s", state)
}

// answerVoterRequest answers the request that waits; nil says that all is done.
func (c *Core) answerVoterRequest(err *errors.Error) {
	r := c.changing.request
	c.changing.request = nil
	reply := Reply{ID: r.id, Err: err, End: r.written}
	if err == nil {
		reply.Response = r.response
	}
	c.out.Replies = append(c.out.Replies, reply)
}

// cancelVoterRequest forgets a request whose client is gone, so that others may ask. What is written
// already is done.
func (c *Core) cancelVoterRequest(id uint64) {
	if r := c.changing.request; r != nil && r.id == id {
		c.changing.request = nil
	}
}

// dropVoterRequest sends who waits to the next active controller, which goes on with what was begun. That
// is said when it is known who that is: Apache's client asks once, and where nobody is active it waits
// until its time is over.
func (c *Core) dropVoterRequest() {
	if r := c.changing.request; r != nil {
		r.written, r.why, r.patienceMs = 0, "", min(r.deadlineMs, c.now+refusalMs)
	}
}

// sendOn answers such a request.
func (c *Core) sendOn(r *voterRequest) {
	if c.leader != kafka.NoNode && c.leader != c.cfg.Self || c.now >= r.patienceMs {
		c.answerVoterRequest(errors.New(errors.NotController, "%s", errors.NotController.Message()))
	}
}

// nextVoterMs is when followVoters has something to do without an event, 0 for never.
func (c *Core) nextVoterMs() int64 {
	x := &c.changing
	due := int64(0)
	if x.request != nil {
		due = x.request.deadlineMs
	}
	if x.request != nil && c.role == follower {
		due = x.request.patienceMs
	}
	looks := c.role == active && c.transaction == nil && c.members != nil && c.nextVoters != nil && (x.begun || x.request != nil)
	if looks && (due == 0 || x.dueMs < due) {
		due = x.dueMs
	}
	return due
}
