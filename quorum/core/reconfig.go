package core

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/quorum/voters"
)

// Dynamic quorum reconfiguration (KIP-853). AddRaftVoter and RemoveRaftVoter write a new voter set, and the active controller then changes the Raft
// membership step by step to match it. Package voters defines the rules. The response is sent once the Raft membership matches. From then on, a
// removed controller can be stopped and an added controller counts toward the majority.

const (
	// caughtUpWindowMs is how long a controller counts as caught up after it last fetched at the log end. Controllers fetch twice a second.
	caughtUpWindowMs = 2_000
	// rejectDelayMs is how long a transient condition may block a removal before the request is rejected. A new active controller needs some time to
	// receive fetches from the other controllers.
	rejectDelayMs = 5_000
	// stepRetryMs is the delay before retrying a step that failed or that completes asynchronously.
	stepRetryMs = 500
	// retryWindowMs is how long a client may retry a request whose response was lost in a disconnect or a controller failover. It is twice the time that
	// Apache Kafka's client waits for the response.
	retryWindowMs = 120_000
	// forwardTimeoutMs is how long a broker waits for the response to a request that it has forwarded.
	forwardTimeoutMs = 60_000
)

// reconfig is the core's quorum reconfiguration state.
type reconfig struct {
	// enabled mirrors Membership.Changes. observers are the non-voting members.
	enabled   bool
	observers []Observer
	request   *voterRequest // nil if no request is waiting
	step      *voters.Step  // the step in flight, or nil
	// written is the end offset of the latest voter set record, or 0 if none has been written in this epoch.
	written kafka.Offset
	last    votersChange
	// sinceMs is the earliest time in this epoch at which the voters may be checked. dueMs is the time of the next check.
	sinceMs, dueMs int64
}

// votersChange is the latest addition to or removal from the voter set.
type votersChange struct {
	voters.Change
	atMs int64 // when this controller learned of it
}

// voterRequest is a pending AddRaftVoter or RemoveRaftVoter request.
type voterRequest struct {
	id        uint64
	response  kmsg.Response
	add       bool
	target    voters.Controller
	endpoints []record.VoterEndpoint // endpoints of the added controller
	early     bool                   // respond as soon as the voter set is committed
	// deadlineMs is when the client stops waiting. rejectAtMs is when a transient condition starts to cause a rejection.
	deadlineMs, rejectAtMs int64
	written                kafka.Offset // end offset of the request's voter set record; 0 until it is written
	lastProblem            string       // why the last step failed
}

// changesVoters reports whether a request modifies the voter set.
func changesVoters(body kmsg.Request) bool {
	switch body.(type) {
	case *kmsg.AddRaftVoterRequest, *kmsg.RemoveRaftVoterRequest, *kmsg.UpdateRaftVoterRequest:
		return true
	}
	return false
}

// stepVoterRequest accepts or rejects a voter set request. The checks run in the same order as in KafkaRaftClient.
func (c *Core) stepVoterRequest(ev Request) {
	reject := func(err *errcode.Error) { c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Err: err}) }
	cluster, r, err := c.readVoterRequest(ev)
	switch {
	case cluster != nil && *cluster != c.cfg.Settings.ClusterID:
		reject(errcode.New(errcode.InconsistentClusterID, "cluster ID mismatch: this cluster is %q, but the request has %q", c.cfg.Settings.ClusterID, *cluster))
	case c.role != active && ev.Caller.Forwarded: // makes the broker look for the active controller
		reject(errcode.New(errcode.NotController, "%s", errcode.NotController.Message()))
	case c.role != active:
		reject(errcode.New(errcode.NotLeaderOrFollower, "this controller is not the active controller"))
	case err != nil:
		reject(err)
	case c.kraft < 1:
		reject(errcode.New(errcode.UnsupportedVersion, "quorum changes are not supported at kraft.version %d", c.kraft))
	case c.reconfig.request != nil && r != nil || c.transaction != nil:
		reject(errcode.New(errcode.RequestTimedOut, "another change is in progress; retry after it completes"))
	case r == nil:
		c.updateVoter(ev)
	default:
		c.reconfig.request = r
		c.scheduleVoterCheck()
	}
}

// newVoterRequest returns a voterRequest with only its ID, response and deadlines set. The deadline is slightly earlier than the client's, because a
// client that has timed out would never see the reason.
func (c *Core) newVoterRequest(ev Request) *voterRequest {
	wait := ev.DeadlineMs - c.now
	if ev.Caller.Forwarded {
		wait = min(wait, forwardTimeoutMs)
	}
	deadline := c.now + wait*9/10
	return &voterRequest{id: ev.ID, response: ev.Body.ResponseKind(), deadlineMs: deadline, rejectAtMs: min(deadline, c.now+rejectDelayMs)}
}

// readVoterRequest parses the request and returns the cluster ID that it specifies. For UpdateRaftVoter it returns a nil voterRequest, because that
// request is answered immediately.
func (c *Core) readVoterRequest(ev Request) (cluster *string, r *voterRequest, err *errcode.Error) {
	r = c.newVoterRequest(ev)
	switch req := ev.Body.(type) {
	case *kmsg.AddRaftVoterRequest:
		r.add, r.target = true, voters.Controller{Node: kafka.NodeID(req.VoterID), Directory: req.VoterDirectoryID}
		r.rejectAtMs = r.deadlineMs
		if r.early = req.Version >= 1 && !req.AckWhenCommitted; r.early {
			r.rejectAtMs = c.now // the sender retries, so do not block other requests
		}
		for _, l := range req.Listeners {
			r.endpoints = append(r.endpoints, record.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
		}
		if registered := c.committed().Controller(r.target.Node); registered != nil && len(req.Listeners) == 0 {
			for _, e := range registered.Endpoints { // the kvorum CLI omits listeners; use the registered ones
				r.endpoints = append(r.endpoints, record.VoterEndpoint{Name: e.Name, Host: e.Host, Port: e.Port})
			}
		}
		if err := c.checkVoter(r.target, r.endpoints); err != nil {
			return req.ClusterID, nil, err
		}
		return req.ClusterID, r, nil
	case *kmsg.RemoveRaftVoterRequest:
		r.target = voters.Controller{Node: kafka.NodeID(req.VoterID), Directory: req.VoterDirectoryID}
		if r.target.Node < 0 || r.target.Directory.IsZero() {
			return req.ClusterID, nil, errcode.New(errcode.InvalidRequest, "the request does not specify a valid controller ID and directory ID")
		}
		return req.ClusterID, r, nil
	}
	return ev.Body.(*kmsg.UpdateRaftVoterRequest).ClusterID, nil, nil
}

// stepMembership records the Raft membership. A removed voter rejoins as an observer with the same directory ID but an empty log, so the fetches from
// before it joined do not show that it has caught up.
func (c *Core) stepMembership(ev Membership) {
	for _, o := range ev.Observers {
		if p := c.replicas.positions[replicaKey{o.Node, o.Directory}]; p != nil && !slices.Contains(c.reconfig.observers, o) {
			p.LastCaughtUpMs = -1
		}
	}
	c.members, c.reconfig.observers, c.reconfig.enabled = ev.Directories, ev.Observers, ev.Changes
	c.scheduleVoterCheck()
}

// scheduleVoterCheck makes reconcileVoters run in this step, or at the earliest time allowed in this epoch.
func (c *Core) scheduleVoterCheck() { c.reconfig.dueMs = c.reconfig.sinceMs }

// reconcileVoters advances the pending request and starts the next Raft membership step.
func (c *Core) reconcileVoters() {
	x := &c.reconfig
	switch r := x.request; {
	case r != nil && c.role == follower:
		c.redirectVoterRequest(r)
	case r != nil && c.now >= r.deadlineMs:
		c.completeVoterRequest(r.timedOut())
	}
	if c.role != active || c.transaction != nil || c.members == nil || c.nextVoters == nil || c.now < x.dueMs {
		return
	}
	x.dueMs = c.now + voterCheckMs
	if x.request != nil {
		c.advanceVoterRequest(x.request, c.quorum())
	}
	if !x.enabled || x.step != nil || c.end() < x.written {
		return
	}
	c.updateOwnEndpoints()
	if c.end() >= x.written {
		c.startStep(c.quorum().Next())
	}
}

// quorum returns the input for the rules in package voters.
func (c *Core) quorum() *voters.Quorum {
	q := &voters.Quorum{
		Self: c.cfg.Self, Voting: c.members, Observers: voters.Directories{}, CaughtUp: c.isCaughtUp,
	}
	q.VoterSet = directoriesOf(c.nextVoters)
	if last := &c.reconfig.last; last.atMs > 0 && c.now < last.atMs+retryWindowMs {
		q.RecentChange = &last.Change
	}
	for _, o := range c.reconfig.observers {
		q.Observers[o.Node] = o.Directory
	}
	return q
}

// directoriesOf returns the directory ID of each controller in a voter set.
func directoriesOf(set *record.KRaftVoters) voters.Directories {
	all := voters.Directories{}
	if set != nil {
		for _, v := range set.Voters {
			all[v.VoterID] = v.VoterDirectoryID
		}
	}
	return all
}

// noteVoters records the latest committed voter set.
func (c *Core) noteVoters(set *record.KRaftVoters) {
	if change, ok := voters.Between(directoriesOf(c.voters), directoriesOf(set)); ok && c.voters != nil {
		c.reconfig.last = votersChange{change, c.now}
	}
	c.voters, c.changed = set, true
	c.cfg.Settings.VoterIDs = make([]kafka.NodeID, 0, len(set.Voters))
	for _, v := range set.Voters {
		c.cfg.Settings.VoterIDs = append(c.cfg.Settings.VoterIDs, v.VoterID)
	}
	c.scheduleVoterCheck()
}

// isCaughtUp reports whether a controller has recently fetched at the log end.
func (c *Core) isCaughtUp(target voters.Controller) bool {
	if target.Node == c.cfg.Self {
		return true
	}
	p := c.replicas.positions[replicaKey{target.Node, target.Directory}]
	return p != nil && p.LastCaughtUpMs >= 0 && c.now-p.LastCaughtUpMs <= caughtUpWindowMs
}

// advanceVoterRequest moves a request forward by one step, if possible.
func (c *Core) advanceVoterRequest(r *voterRequest, q *voters.Quorum) {
	x := &c.reconfig
	if r.written == 0 && c.end() < x.written {
		return // an earlier voter set is not committed and may still be lost
	}
	if r.written == 0 && q.Repeats(voters.Change{Controller: r.target, Added: r.add}) {
		r.written = c.end()
	}
	if r.written > 0 {
		// A step completes only when the other voters have applied it. Until then they would count votes using the old membership.
		followed := x.step == nil && (r.add && q.Added(r.target) || !r.add && q.Removed(r.target.Node))
		if c.end() >= r.written && (r.early || followed) {
			c.completeVoterRequest(nil)
		}
		return
	}
	if now, replaced := c.replacedDirectory(r.target, q); r.add && replaced {
		c.completeVoterRequest(errcode.New(errcode.InvalidVoterKey,
			"%v no longer exists: the controller has rejoined as an observer with directory %s", r.target, now))
		return
	}
	may := q.MayRemove
	if r.add {
		may = q.MayAdd
	}
	switch err := may(r.target); {
	case err != nil && (err.Code != errcode.RequestTimedOut || c.now >= r.rejectAtMs):
		c.completeVoterRequest(err)
	case err != nil:
		r.lastProblem = err.Message
	case x.step != nil: // a step of an earlier change is in flight
	case !x.enabled:
		c.startStep(voters.Step{Action: voters.Begin, Controller: r.target})
	case !r.add && q.First(r.target).Action != voters.Nothing:
		c.startStep(q.First(r.target))
	default:
		c.decideVoters(r)
	}
}

// replacedDirectory reports whether a former observer has rejoined with a different directory, and returns the new directory. The old directory would
// never catch up.
func (c *Core) replacedDirectory(target voters.Controller, q *voters.Quorum) (kafka.DirectoryID, bool) {
	now, follows := q.Observers[target.Node]
	seen := c.replicas.positions[replicaKey{target.Node, target.Directory}] != nil
	return now, follows && now != target.Directory && seen && q.CaughtUp(voters.Controller{Node: target.Node, Directory: now})
}

// decideVoters writes the voter set that results from a request.
func (c *Core) decideVoters(r *voterRequest) {
	next := &record.KRaftVoters{Version: c.nextVoters.Version, Voters: slices.Clone(c.nextVoters.Voters)}
	if !r.add {
		next.Voters = slices.DeleteFunc(next.Voters, func(v record.QuorumVoter) bool { return v.VoterID == r.target.Node })
		c.note(false, "removing %v from the quorum", r.target)
	} else {
		v := record.QuorumVoter{VoterID: r.target.Node, VoterDirectoryID: r.target.Directory, Endpoints: r.endpoints,
			KRaftVersionFeature: record.KRaftVersionRange{MinSupportedVersion: 0, MaxSupportedVersion: kraftVersion}}
		for _, o := range c.reconfig.observers {
			if o.Controller == r.target {
				v.Endpoints = withRaftEndpoint(v.Endpoints, o.RaftAddress)
			}
		}
		next.Voters = append(next.Voters, v)
		slices.SortFunc(next.Voters, func(a, b record.QuorumVoter) int { return int(a.VoterID) - int(b.VoterID) })
		c.note(false, "adding %v to the quorum", r.target)
	}
	c.writeVoters(next)
	r.written = c.next
}

// withRaftEndpoint returns endpoints with the Raft endpoint added. It goes last, because code that needs an endpoint for brokers uses the first.
func withRaftEndpoint(endpoints []record.VoterEndpoint, address string) []record.VoterEndpoint {
	at, err := config.ParseEndpoint(address)
	if err != nil || at.Host == "" || at.Port == 0 {
		return endpoints
	}
	endpoints = slices.DeleteFunc(slices.Clone(endpoints), func(e record.VoterEndpoint) bool { return e.Name == voters.RaftListener })
	return append(endpoints, record.VoterEndpoint{Name: voters.RaftListener, Host: at.Host, Port: at.Port})
}

// startStep starts a Raft membership step.
func (c *Core) startStep(step voters.Step) {
	if step.Action == voters.Nothing {
		return
	}
	c.reconfig.step, c.out.Quorum = &step, &step
}

// stepQuorumChanged handles the outcome of a membership step.
func (c *Core) stepQuorumChanged(ev QuorumChanged) {
	x := &c.reconfig
	step := x.step
	x.step = nil
	if step == nil {
		return
	}
	r := x.request
	if ev.Problem == "" {
		c.scheduleVoterCheck()
		if r != nil {
			r.lastProblem = ""
		}
	}
	if ev.Problem != "" || step.Action == voters.HandOver {
		x.dueMs = c.now + stepRetryMs
	}
	if ev.Problem == "" || c.role != active {
		return
	}
	c.note(false, "quorum change step (%s) failed for controller %d: %s", step.Action, step.Controller.Node, ev.Problem)
	switch {
	case r != nil && step.Action == voters.Begin:
		c.completeVoterRequest(errcode.New(errcode.PolicyViolation, "%s", ev.Problem))
	case r != nil:
		r.lastProblem = ev.Problem
	}
}

// timedOut returns the error for a request that has reached its deadline.
func (r *voterRequest) timedOut() *errcode.Error {
	state := "nothing was changed"
	if r.written > 0 {
		state = "the voter set was written, and the Raft membership will be updated when possible"
	}
	if r.lastProblem != "" {
		state += fmt.Sprintf(" (%s)", r.lastProblem)
	}
	return errcode.New(errcode.RequestTimedOut, "%s", state)
}

// completeVoterRequest replies to the pending request. A nil err means success.
func (c *Core) completeVoterRequest(err *errcode.Error) {
	r := c.reconfig.request
	c.reconfig.request = nil
	reply := Reply{ID: r.id, Err: err, End: r.written}
	if err == nil {
		reply.Response = r.response
	}
	c.out.Replies = append(c.out.Replies, reply)
}

// cancelVoterRequest drops a request whose client has disconnected, so that other requests can proceed. A voter set that is already written still
// takes effect.
func (c *Core) cancelVoterRequest(id uint64) {
	if r := c.reconfig.request; r != nil && r.id == id {
		c.reconfig.request = nil
	}
}

// resetVoterRequest prepares to redirect the pending request to the next active controller, which completes any change in progress. The reply is
// delayed until that controller is known: Apache Kafka's client looks for it only once, and waits for its entire timeout if no controller is active.
func (c *Core) resetVoterRequest() {
	if r := c.reconfig.request; r != nil {
		r.written, r.lastProblem, r.rejectAtMs = 0, "", min(r.deadlineMs, c.now+rejectDelayMs)
	}
}

// redirectVoterRequest fails the request with NOT_CONTROLLER once another controller is active or the wait has expired.
func (c *Core) redirectVoterRequest(r *voterRequest) {
	if c.leader != kafka.NoNode && c.leader != c.cfg.Self || c.now >= r.rejectAtMs {
		c.completeVoterRequest(errcode.New(errcode.NotController, "%s", errcode.NotController.Message()))
	}
}

// nextVoterMs returns the time at which reconcileVoters must run without an event, or 0 for never.
func (c *Core) nextVoterMs() int64 {
	x := &c.reconfig
	due := int64(0)
	if x.request != nil {
		due = x.request.deadlineMs
	}
	if x.request != nil && c.role == follower {
		due = x.request.rejectAtMs
	}
	looks := c.role == active && c.transaction == nil && c.members != nil && c.nextVoters != nil && (x.enabled || x.request != nil)
	if looks && (due == 0 || x.dueMs < due) {
		due = x.dueMs
	}
	return due
}
