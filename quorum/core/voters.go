package core

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	"kvorum/quorum/voters"
)

// Brokers and tools learn about the controllers from the voter set in the log (KRaftVoters). The voter set tracks each controller's endpoints and the
// directory ID that the Raft membership has for it. Additions and removals flow in the other direction: requests change the voter set (reconfig.go),
// and the Raft membership follows.

// voterCheckMs is the interval between checks that the voter set matches the Raft membership. The first check runs one interval after activation, so
// that any membership change committed before the claim is known by then.
const voterCheckMs = 1000

// maxVoterEndpoints limits the number of listeners per controller in the voter set, which every node stores and every change rewrites. A kvorum
// controller has at most 32, plus its Raft listener.
const maxVoterEndpoints = 100

// updateOwnEndpoints writes a new voter set if this controller's endpoints have changed, because brokers use the voter set to find controllers. It
// corresponds to UpdateVoter for the leader itself in KafkaRaftClient.
func (c *Core) updateOwnEndpoints() {
	i := c.voterAt(c.cfg.Self)
	if i < 0 {
		return
	}
	known := c.nextVoters.Voters[i].Endpoints
	changes := c.reconfig.enabled || slices.ContainsFunc(known, func(e record.VoterEndpoint) bool { return e.Name == voters.RaftListener })
	own := c.cfg.VoterEndpoints(changes)
	if slices.EqualFunc(known, own, sameEndpoint) {
		return
	}
	c.changeVoter(i, func(v *record.QuorumVoter) { v.Endpoints = own })
	c.note(false, "endpoints of controller %d differ from the voter set; writing a new voter set", c.cfg.Self)
}

// followMembership writes a new voter set for each controller that has a different directory ID in the Raft membership, which means that it was
// replaced after losing its disk. A controller that is not a Raft member is left unchanged, because its replacement is still in progress.
//
// Each change is a separate record. Brokers stop if one record changes more than one voter, that is, if it adds or removes more than one (ID,
// directory ID) pair (VoterSetHistory.addAt, VoterSet.hasOverlappingMajority).
func (c *Core) followMembership(controller.Input) (controller.Decision, bool) {
	if c.nextVoters == nil {
		return controller.Decision{}, false
	}
	for i := range c.nextVoters.Voters {
		v := c.nextVoters.Voters[i]
		directory, ok := c.members[v.VoterID]
		if !ok || directory == v.VoterDirectoryID {
			continue
		}
		c.changeVoter(i, func(v *record.QuorumVoter) { v.VoterDirectoryID = directory })
		c.note(false, "controller %d has directory %s instead of %s; writing a new voter set", v.VoterID, directory, v.VoterDirectoryID)
	}
	return controller.Decision{}, false
}

// voterAt returns the index of a controller in the latest voter set, or -1 if there is no voter set or the controller is not in it.
func (c *Core) voterAt(id kafka.NodeID) int {
	if c.nextVoters == nil {
		return -1
	}
	return slices.IndexFunc(c.nextVoters.Voters, func(v record.QuorumVoter) bool { return v.VoterID == id })
}

// changeVoter queues a voter set in which one voter is changed.
func (c *Core) changeVoter(i int, change func(*record.QuorumVoter)) {
	updated := &record.KRaftVoters{Version: c.nextVoters.Version, Voters: slices.Clone(c.nextVoters.Voters)}
	change(&updated.Voters[i])
	c.writeVoters(updated)
}

// writeVoters queues a voter set.
func (c *Core) writeVoters(updated *record.KRaftVoters) {
	c.enqueue(pendingBatch{end: c.next + 1, data: controlBatch(c.next, c.epoch, c.wallMs(), updated)})
	c.nextVoters, c.reconfig.written = updated, c.next
}

// updateVoter handles UpdateRaftVoter, with which a controller reports its current endpoints. The response does not wait for the commit.
func (c *Core) updateVoter(ev Request) {
	req := ev.Body.(*kmsg.UpdateRaftVoterRequest)
	resp := req.ResponseKind().(*kmsg.UpdateRaftVoterResponse)
	resp.CurrentLeader.LeaderID, resp.CurrentLeader.LeaderEpoch = int32(c.leader), int32(c.epoch)
	var endpoints []record.VoterEndpoint
	for _, l := range req.Listeners {
		endpoints = append(endpoints, record.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	target, versions := voters.Controller{Node: kafka.NodeID(req.VoterID), Directory: req.VoterDirectoryID}, req.KRaftVersionFeature
	i, epoch := c.voterAt(target.Node), kafka.LeaderEpoch(req.CurrentLeaderEpoch)
	code := errcode.None
	switch {
	case epoch < c.epoch:
		code = errcode.FencedLeaderEpoch
	case epoch > c.epoch:
		code = errcode.UnknownLeaderEpoch
	case c.checkVoter(target, endpoints) != nil || versions.MinSupportedVersion < 0 || versions.MinSupportedVersion > kraftVersion ||
		versions.MaxSupportedVersion < kraftVersion:
		code = errcode.InvalidRequest
	case c.end() < c.reconfig.written:
		code = errcode.RequestTimedOut
	case i < 0 || c.nextVoters.Voters[i].VoterDirectoryID != target.Directory:
		code = errcode.VoterNotFound
	case !slices.EqualFunc(c.nextVoters.Voters[i].Endpoints, endpoints, sameEndpoint):
		c.changeVoter(i, func(v *record.QuorumVoter) { v.Endpoints = endpoints })
		c.note(false, "controller %d reported new endpoints; writing a new voter set", target.Node)
	}
	resp.ErrorCode = int16(code)
	c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Response: resp})
}

// checkVoter rejects a controller that has no valid identity or that brokers could not reach.
func (c *Core) checkVoter(target voters.Controller, endpoints []record.VoterEndpoint) *errcode.Error {
	if target.Node < 0 || target.Directory.IsZero() {
		return errcode.New(errcode.InvalidRequest, "the request does not specify a valid controller ID and directory ID")
	}
	if len(endpoints) > maxVoterEndpoints {
		return errcode.New(errcode.InvalidRequest, "controller %d has %d listeners in the request, which exceeds the limit of %d",
			target.Node, len(endpoints), maxVoterEndpoints)
	}
	found, seen := false, map[string]bool{}
	for _, e := range endpoints {
		if seen[e.Name] { // some nodes would use the first entry, and others the last
			return errcode.New(errcode.InvalidRequest, "the request specifies listener %s of controller %d twice", e.Name, target.Node)
		}
		seen[e.Name] = true
		found = found || e.Name == c.cfg.Endpoints[0].Name && e.Host != "" && e.Port != 0
	}
	if !found {
		return errcode.New(errcode.InvalidRequest, "the request for controller %d has no host and port for listener %s",
			target.Node, c.cfg.Endpoints[0].Name)
	}
	return nil
}

func sameEndpoint(a, b record.VoterEndpoint) bool {
	return a.Name == b.Name && a.Host == b.Host && a.Port == b.Port
}
