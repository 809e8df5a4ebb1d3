package cluster

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	quorum "kvorum/quorum/core"
	"kvorum/quorum/raft"
	"kvorum/quorum/raft/rafttest"
	"kvorum/quorum/raft/rules"
)

const (
	sessionMs   = 3000 // broker.session.timeout.ms
	heartbeatMs = 400
	clusterID   = "AAAAAAAAAAAAAAAAAAAAAQ"
	level       = image.MV40IV1 + 2 // 4.0-IV3: with ELR
)

// controllerNode is a simulated controller. It replaces the quorum.Controller shell around the core and includes the node's Raft replica. The Raft
// log itself is never lost.
type controllerNode struct {
	w      *World
	id     kafka.NodeID
	up     bool
	paused bool
	starts int

	core       *quorum.Core
	raft       *rafttest.Node
	inbox      []quorum.Event
	leadership *quorum.Leadership
	read       kafka.Offset
	wake       int64
	state      *quorum.State

	// refused counts the consecutive refused connections to each broker.
	refused  [fault.MaxBrokers]int
	evidence [fault.MaxBrokers]silenceEvidence
	// silentFencingAt is when this controller last decided to fence a hanging or unreachable broker.
	silentFencingAt int64
	// proven holds the time at which this controller, during its current leadership, decided that each broker is dead, or 0. deciding holds the same for
	// decisions that are not committed yet.
	proven, deciding [fault.MaxBrokers]int64
	// heartbeats holds the last heartbeat of each broker that this controller accepted during its current leadership.
	heartbeats [fault.MaxBrokers]heartbeatInfo
	// raftState is the controller's state in a dynamic quorum.
	raftState raftState
	// lost is true if the controller belongs to a quorum that a quorum recovery has replaced.
	lost bool

	// logEnds holds the log ends that brokers last reported.
	logEnds map[replicaKey]controller.LogEnd
}

// controllerRequest is an outstanding request to a controller.
type controllerRequest struct {
	from     network.Node
	instance int
	answer   func(resp kmsg.Response)
	// refused is called instead of answer if the response is an error. If it is nil, answer is called with nil.
	refused func(*errcode.Error)
	// heartbeat is the arrival time of a heartbeat request. heartbeatInfo is zero if the broker requests fencing or shutdown.
	heartbeat     int64
	heartbeatInfo heartbeatInfo
	// followsDecision is the time of the last decision that the sender is dead, when the controller took the heartbeat from its inbox.
	followsDecision int64
}

func (w *World) newController(id kafka.NodeID) *controllerNode {
	return &controllerNode{w: w, id: id, raft: w.group.Node(id), logEnds: map[replicaKey]controller.LogEnd{}}
}

func (c *controllerNode) node() network.Node {
	if c.lost {
		return network.Node(c.id) + lostController - firstController
	}
	return network.Node(c.id)
}

func (c *controllerNode) config() quorum.Config {
	features := controller.DefaultFeatures(level)
	if features[image.FeatureELRVersion] = 1; c.w.Plan.WithoutELR {
		delete(features, image.FeatureELRVersion)
	}
	balance := int64(5000)
	if c.w.Plan.Unbalanced {
		balance = 0
	}
	recovery := controller.RecoveryWhereSupported
	if c.w.Plan.KafkaElections {
		recovery = controller.RecoveryDisabled
	}
	return quorum.Config{
		Self: c.id, DirectoryID: rafttest.Directory(c.id), Incarnation: kafka.UUID{0: 7, 14: byte(c.starts), 15: byte(c.id)},
		Endpoints: []image.Endpoint{rafttest.Endpoint(c.id)},
		Voters:    rafttest.Voters(c.w.firstVoters()...),
		Bootstrap: controller.BootstrapRecords(level, features, nil),
		Settings: controller.Settings{
			ClusterID: clusterID, NodeID: c.id, SessionTimeoutMs: sessionMs, NumPartitions: 1, DefaultReplicationFactor: 3,
			DeleteTopicEnable: true, FenceOnDeath: c.w.Plan.Deaths, UncleanRecovery: recovery, UncleanRecoveryTimeoutMs: 10 * sessionMs,
			ControllerFeatures: image.SupportedFeatures(), VoterIDs: c.w.firstVoters(), HangTimeoutMs: unreachableMs,
		},
		BatchRecords: c.w.Plan.BatchRecords, Authors: c.w.Plan.Balancer.Enabled(),
		MaxIdleMs: 500, BalanceIntervalMs: balance, UncleanIntervalMs: 300_000, MaxParked: 100,
		Seed: [2]uint64{c.w.Seed, uint64(c.id)<<8 | uint64(c.starts)},
	}
}

// start starts the process with a core that has not read the log yet.
func (c *controllerNode) start() {
	c.up, c.paused = true, false
	c.starts++
	c.core = quorum.New(c.config())
	c.inbox, c.leadership, c.read, c.wake, c.state = nil, nil, 0, 0, nil
	c.raftState.begin()
	c.w.Tracef("controller %d starts", c.id)
	if q := c.w.quorum; q != nil && q.origin != nil {
		c.read = q.origin.Image.At().Offset + 1
		c.stepEvent(quorum.Loaded{Snapshot: *q.origin})
	}
}

// kill simulates kill -9. Commands that were applied but not fsynced are applied again after a restart.
func (c *controllerNode) kill() {
	c.up = false
	c.raft.Restart(max(0, c.raft.Applied()-c.w.Rand.IntN(4)))
	c.state, c.wake, c.raftState.leaderTerm = nil, 0, 0
	c.w.Tracef("controller %d is killed", c.id)
	c.w.Event("controller killed")
}

// active reports whether the node considers itself the active controller.
func (c *controllerNode) active() bool { return c.up && c.state != nil && c.state.Active }

func (w *World) activeController() *controllerNode {
	var found *controllerNode
	for _, c := range w.controllers {
		if c.active() && (found == nil || c.state.Epoch > found.state.Epoch) {
			found = c
		}
	}
	return found
}

// majority reports whether Raft can commit commands.
func (w *World) majority() bool {
	if w.quorum != nil {
		return w.quorum.canCommit()
	}
	n := 0
	for _, c := range w.controllers {
		if c.up && !c.paused && !w.isolated(c.node()) {
			n++
		}
	}
	return 2*n > controllerCount
}

// act performs one random action of the controller or the Raft group.
func (c *controllerNode) act() {
	w := c.w
	if w.quorum != nil {
		w.quorum.act(c)
	} else if leader, _ := w.group.Leader(); w.Chance(8) && w.majority() &&
		(leader == kafka.NoNode || !w.controllers[leader-firstController].up ||
			w.isolated(network.Node(leader)) || w.controllers[leader-firstController].paused) {
		w.elect()
	}
	if w.majority() {
		w.place()
	}
	if !c.up || c.paused {
		return
	}
	switch w.Rand.IntN(6) {
	case 0:
		if (w.quorum == nil || w.quorum.seesLeader(c)) && c.raft.UpdateLeadership() {
			l := c.raft.Leadership
			c.leadership = &quorum.Leadership{Term: l.Term, Self: l.Self}
		}
	case 1:
		if l := c.leadership; l != nil {
			c.leadership = nil
			c.stepEvent(*l)
		}
	case 2:
		if w.quorum != nil || !w.isolated(c.node()) {
			for k := 1 + w.Rand.IntN(4); k > 0 && c.behind() > 0; k-- {
				c.raft.Apply()
			}
			c.auditLog()
		}
	case 3:
		c.follow()
	case 4:
		c.settle()
	default:
		for k := 1 + w.Rand.IntN(6); k > 0 && len(c.inbox) > 0 && c.up; k-- {
			ev := c.inbox[0]
			c.inbox = c.inbox[1:]
			c.stepEvent(ev)
		}
	}
}

// elect makes one of the reachable controllers the Raft leader.
func (w *World) elect() {
	if w.quorum != nil {
		w.quorum.campaign(w.controllers[w.Rand.IntN(len(w.controllers))])
		return
	}
	var can []kafka.NodeID
	for _, c := range w.controllers {
		if c.up && !c.paused && !w.isolated(c.node()) {
			can = append(can, c.id)
		}
	}
	if len(can) > 0 {
		id := can[w.Rand.IntN(len(can))]
		w.Tracef("raft: %d leads term %d", id, w.group.Elect(id))
		w.Event("raft election")
	}
}

// place appends a proposal to the Raft log, usually the oldest one. A deposed leader's proposal may be lost, and any proposal may be duplicated.
func (w *World) place() {
	if len(w.proposals) == 0 {
		return
	}
	i := 0
	if w.Chance(3) {
		i = w.Rand.IntN(len(w.proposals))
	}
	p := w.proposals[i]
	leader, term := w.group.Leader()
	lost := !w.Healing && w.Chance(12) && (leader != p.Node || term != p.Term)
	if lost || w.Healing || !w.Chance(10) {
		w.proposals = append(w.proposals[:i:i], w.proposals[i+1:]...)
	}
	if lost {
		w.Event("proposal lost")
		return
	}
	o := w.group.Place(p)
	if w.quorum != nil {
		w.quorum.replicate()
	}
	if !o.Accepted {
		w.Event("append rejected by the state machine")
	} else if p.Command.Kind == rules.Claim {
		w.oracle.claimed(w, o.Epoch, p.Node)
	}
}

// follow feeds the core some batches from the controller's store.
func (c *controllerNode) follow() {
	data := c.raft.Batches(c.read)
	if len(data) == 0 {
		return
	}
	n := 0
	for v, err := range batch.All(data) {
		if err != nil {
			panic(err)
		}
		n += v.Size()
		c.read = v.EndOffset()
		if c.w.Chance(6) {
			break
		}
	}
	c.stepEvent(quorum.Committed{Batches: data[:n]})
}

// settle puts the outcome of a proposal into the inbox.
func (c *controllerNode) settle() {
	p, o, err, ok := c.raft.Settle(c.w.Chance(2))
	if !ok && !c.w.Healing && c.w.Chance(80) {
		p, ok = c.raft.Abandon()
		err = raft.ErrBusy
	}
	if !ok {
		return
	}
	accepted := err == nil && o.Accepted
	if p.Command.Kind == rules.Claim {
		c.inbox = append(c.inbox, quorum.Claimed{Term: p.Command.Term, Accepted: accepted, Epoch: o.Epoch, End: o.End})
	} else {
		c.inbox = append(c.inbox, quorum.Appended{Accepted: accepted})
	}
}

func (c *controllerNode) wakeUp() {
	if c.up && !c.paused && c.wake > 0 && c.wake <= c.w.Now {
		c.stepEvent(quorum.Tick{})
	}
}

// stepEvent passes an event to the core and carries out its effects.
func (c *controllerNode) stepEvent(ev quorum.Event) {
	c.recordEvidence(ev)
	if r, ok := ev.(quorum.Request); ok {
		c.noteHandling(c.w.requests[r.ID])
	}
	if f, ok := ev.(quorum.Fetched); ok && f.Replica >= firstController {
		c.raftState.lastContact[f.Replica-firstController] = c.w.Now
	}
	out, err := c.core.Step(c.w.Now, ev)
	if err != nil {
		c.w.Failf("MetadataLogMatching", "controller %d failed to replay the metadata log: %v", c.id, err)
	}
	if out.Claim != nil {
		c.propose(rules.Command{Kind: rules.Claim, Node: c.id, Directory: rafttest.Directory(c.id),
			Term: out.Claim.Term, Batches: out.Claim.Batch, BatchIfEmpty: out.Claim.BatchIfEmpty})
	}
	if a := out.Append; a != nil {
		c.propose(rules.Command{Kind: rules.Append, Epoch: a.Epoch, Base: a.Base, Batches: a.Batches})
	}
	c.wake = out.WakeAtMs
	if out.State != nil {
		if out.State.Active && (c.state == nil || !c.state.Active) {
			c.w.Tracef("controller %d is active in epoch %d", c.id, out.State.Epoch)
			c.w.Event("active controller")
			c.proven, c.deciding, c.heartbeats = [fault.MaxBrokers]int64{}, [fault.MaxBrokers]int64{}, [fault.MaxBrokers]heartbeatInfo{}
			c.raftState.lastContact = [manyControllers]int64{}
		}
		if !c.lost && c.state != nil && out.State.Stats.FencedOnDeath > c.state.Stats.FencedOnDeath {
			c.w.Event("fenced on proof of death")
			c.checkProof()
			c.deciding[ev.(quorum.Dialed).Broker] = c.w.Now
		}
		if !c.lost && c.state != nil && c.state.Active && out.State.Active {
			c.checkSuspicion(out.State)
			c.checkFailover(c.state, out.State)
			c.checkUnclean(c.state.Image, out.State.Image)
		}
		c.state = out.State
		if c.w.quorum != nil {
			c.w.quorum.noteVoters(out.State)
		}
		if !c.lost {
			c.w.oracle.committedImage(c.w, c.state.Image)
		}
	}
	if out.Quorum != nil {
		c.w.quorum.attempt(c, *out.Quorum)
	}
	for _, r := range out.Replies {
		c.reply(r)
	}
	for _, d := range out.Dials {
		c.dial(d)
	}
	for _, q := range out.LogQueries {
		c.query(q)
	}
	if out.Balancer != nil && c.w.balancing != nil { // in other runs, the balancer only advises and waits for its first result
		c.w.balancing.runTask(c, out.Balancer)
	}
}

func (c *controllerNode) propose(cmd rules.Command) {
	c.w.proposals = append(c.w.proposals, c.raft.Propose(cmd))
}

// callController sends a request to a controller. answer is called with nil if the controller returns an error. A controller that dies never
// responds.
func (w *World) callController(from network.Node, to *controllerNode, body kmsg.Request, respond func(kmsg.Response)) {
	instance := w.process(from).Instance
	w.Net.Send(from, to.node(), func() {
		var conn uint64
		if from >= 0 && int(from) < len(w.Brokers) {
			conn = w.connection(w.Brokers[from], to)
		}
		w.lastRequest++
		q := &controllerRequest{from: from, instance: instance, answer: respond}
		if req, ok := body.(*kmsg.BrokerHeartbeatRequest); ok {
			q.heartbeat = w.Now
			if req.WantFence || req.WantShutdown {
				to.heartbeats[from] = heartbeatInfo{} // elections no longer need to wait for its session
			} else {
				q.heartbeatInfo = heartbeatInfo{kafka.BrokerEpoch(req.BrokerEpoch), w.Now, instance}
			}
		}
		w.requests[w.lastRequest] = q
		to.inbox = append(to.inbox, quorum.Request{ID: w.lastRequest, Caller: controller.Caller{Principal: "User:sim", Host: "127.0.0.1"},
			Body: body, Connection: conn, DeadlineMs: w.Now + 2000})
	})
}

func (c *controllerNode) reply(r quorum.Reply) {
	q, ok := c.w.requests[r.ID]
	if !ok {
		return
	}
	delete(c.w.requests, r.ID)
	if hbResp, ok := r.Response.(*kmsg.BrokerHeartbeatResponse); q.heartbeat > 0 && ok && r.Err == nil && hbResp.ErrorCode == 0 {
		if max(c.proven[q.from], c.deciding[q.from]) <= q.followsDecision {
			c.proven[q.from], c.deciding[q.from] = 0, 0 // the controller has handled a heartbeat since
		}
		if hbResp.IsFenced {
			q.heartbeatInfo = heartbeatInfo{}
		}
		c.heartbeats[q.from] = q.heartbeatInfo
	}
	if c.w.process(q.from).Instance != q.instance {
		return
	}
	resp := r.Response
	if r.Err != nil && q.refused != nil {
		c.w.Net.Send(c.node(), q.from, func() { q.refused(r.Err) })
		return
	}
	if r.Err != nil {
		resp = nil
	}
	c.w.Net.Send(c.node(), q.from, func() { q.answer(resp) })
}

// isolated reports whether a controller's links to all other controllers are cut.
func (w *World) isolated(n network.Node) bool {
	for i := range controllerCount {
		if other := network.Node(firstController + i); other != n && !w.Net.IsCut(n, other) {
			return false
		}
	}
	return true
}
