package cluster

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	quorum "kvorum/quorum/core"
	"kvorum/quorum/raft/rafttest"
)

// operator adds and removes controllers one at a time, growing the quorum from one to three to five voters and shrinking it again.
type operator struct {
	q    *changingQuorum
	has  map[kafka.NodeID]bool // the voters, according to the responses
	goal int
	// pending is the change that is retried until it is known to be done. reversed is true if it undoes a change that may or may not have happened.
	pending  *voterChange
	reversed bool
	network.Call
	pauseUntil int64
}

// voterChange is a request to add or remove a controller.
type voterChange struct {
	target replica
	add    bool
}

// operatorMs is how long the operator waits for a response.
const operatorMs = 8000

// goals maps each quorum size to the next target size.
var goals = map[int]int{1: 3, 3: 5, 5: 2, 2: 1}

// act sends the pending change to the active controller.
func (o *operator) act() {
	w := o.q.w
	c := w.activeController()
	if c == nil || o.Busy(w.Now) || w.Now < o.pauseUntil {
		return
	}
	if o.pending == nil {
		o.choose()
	} else if !w.Healing && o.q.rnd.IntN(12) == 0 {
		o.pending = &voterChange{o.pending.target, !o.pending.add}
		o.reversed = true
		w.Event("quorum change reversed")
	}
	if o.pending == nil {
		return
	}
	call, want := o.BeginUntil(w.Now+operatorMs), *o.pending
	w.Tracef("controller %d receives a quorum change: voter %d, add=%t", c.id, want.target.Node, want.add)
	w.Net.Send(network.Client, c.node(), func() {
		w.lastRequest++
		w.requests[w.lastRequest] = &controllerRequest{
			from:    network.Client,
			answer:  func(kmsg.Response) { o.onResponse(call, want, c, errcode.None) },
			refused: func(err *errcode.Error) { o.onResponse(call, want, c, err.Code) },
		}
		c.inbox = append(c.inbox, quorum.Request{ID: w.lastRequest, Caller: controller.Caller{Principal: "User:sim", Host: "127.0.0.1"},
			Body: want.request(), DeadlineMs: w.Now + operatorMs*3/4})
	})
}

// choose picks the next change toward the target size.
func (o *operator) choose() {
	w := o.q.w
	if len(o.has) == o.goal {
		if w.Healing {
			return
		}
		w.Event("quorum reached its target size")
		o.goal = goals[o.goal]
		o.pauseUntil = w.Now + o.q.rnd.Int64N(1000)
	}
	c := w.controllers[o.q.rnd.IntN(manyControllers)]
	if add := len(o.has) < o.goal; o.has[c.id] != add {
		o.pending = &voterChange{c.replica(), add}
	}
}

func (x voterChange) request() kmsg.Request {
	id := clusterID
	if !x.add {
		req := kmsg.NewPtrRemoveRaftVoterRequest()
		req.ClusterID, req.VoterID, req.VoterDirectoryID = &id, int32(x.target.Node), x.target.Directory
		return req
	}
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.Version, req.ClusterID, req.VoterID, req.VoterDirectoryID = 1, &id, int32(x.target.Node), x.target.Directory
	req.AckWhenCommitted = true
	l, at := kmsg.NewAddRaftVoterRequestListener(), rafttest.Endpoint(x.target.Node)
	l.Name, l.Host, l.Port = at.Name, at.Host, at.Port
	req.Listeners = append(req.Listeners, l)
	return req
}

// onResponse handles a response. The change is retried after a retriable error or a lost response.
func (o *operator) onResponse(call uint64, want voterChange, by *controllerNode, code errcode.Code) {
	w := o.q.w
	if !o.Done(call) {
		return
	}
	o.pauseUntil = w.Now + 50
	w.Tracef("controller %d responds with %s", by.id, code)
	switch code {
	case errcode.None:
		o.q.checkResponse(want)
		o.finish(want)
	case errcode.DuplicateVoter, errcode.VoterNotFound:
		if !o.reversed {
			w.Failf("QuorumChangeResponses", "controller %d returned %s for a quorum change (voter %d, add=%t)", by.id, code, want.target.Node, want.add)
		}
		o.finish(want)
	case errcode.RequestTimedOut, errcode.NotController, errcode.NotLeaderOrFollower, errcode.PolicyViolation:
		w.Event("quorum change retried")
	default:
		w.Failf("QuorumChangeResponses", "controller %d returned %s for a quorum change (voter %d, add=%t)", by.id, code, want.target.Node, want.add)
	}
}

func (o *operator) finish(did voterChange) {
	o.pending, o.reversed = nil, false
	if did.add {
		o.has[did.target.Node] = true
	} else {
		delete(o.has, did.target.Node)
	}
	o.q.fireKill(changeAnswered, o.q.w.controllers[o.q.rnd.IntN(manyControllers)], did.target.Node)
}
