package quorum

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/quorum/core"
	"kvorum/quorum/raft"
	"kvorum/quorum/voters"
)

// stepTimeout limits one step of a Raft membership change. The core retries a step that times out.
const stepTimeout = 5 * time.Second

// membershipChanger executes the Raft membership steps that the core requests.
type membershipChanger struct {
	workQueue[voters.Step]
	quorum raft.Quorum // nil if the membership is static
	report func(context.Context, core.QuorumChanged)
}

func newMembershipChanger(quorum raft.Quorum, report func(context.Context, core.QuorumChanged)) *membershipChanger {
	return &membershipChanger{workQueue: newWorkQueue[voters.Step](), quorum: quorum, report: report}
}

// run executes steps until ctx is done, and then waits for the step in progress.
func (d *membershipChanger) run(ctx context.Context) {
	d.each(ctx, func(step voters.Step) {
		ev := core.QuorumChanged{}
		if err := d.execute(ctx, step); err != nil {
			ev.Problem = err.Error()
		}
		d.report(ctx, ev)
	})
}

func (d *membershipChanger) execute(ctx context.Context, step voters.Step) error {
	if d.quorum == nil {
		return errors.New("this quorum does not support membership changes")
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	target := step.Controller
	switch step.Action {
	case voters.Begin:
		return d.quorum.Begin(ctx)
	case voters.Promote:
		return d.quorum.Promote(ctx, target.Node, target.Directory)
	case voters.Remove:
		return d.quorum.Remove(ctx, target.Node, target.Directory)
	case voters.HandOver:
		return d.quorum.TransferLeadership(target.Node)
	}
	return nil
}

// membership is the group membership as reported by Raft.
type membership struct {
	voting, following []raft.Member
	changes           bool
}

func (m membership) equal(o membership) bool {
	return slices.Equal(m.voting, o.voting) && slices.Equal(m.following, o.following) && m.changes == o.changes
}

// syncMembership notifies the core if the membership of the Raft group has changed. Polling on each tick is sufficient: the active controller ticks
// several times per second, and standby controllers do not use the membership.
func (c *Controller) syncMembership() error {
	now := membership{voting: c.log.Members()}
	if c.cfg.Quorum != nil {
		now.following, now.changes = c.cfg.Quorum.Observers(), c.cfg.Quorum.Changes()
	}
	if now.equal(c.members) {
		return nil
	}
	c.members = now
	ev := core.Membership{Directories: make(map[kafka.NodeID]kafka.DirectoryID, len(now.voting)), Changes: now.changes}
	for _, m := range now.voting {
		ev.Directories[m.NodeID] = m.DirectoryID
	}
	for _, m := range now.following {
		target := voters.Controller{Node: m.NodeID, Directory: m.DirectoryID}
		ev.Observers = append(ev.Observers, core.Observer{Controller: target, RaftAddress: m.RaftAddress})
	}
	return c.step(ev)
}

// reportBehind tells Raft whether this controller has more log to replay than it can process in one step. That happens after startup and after
// receiving another controller's store. The controller cannot become active until it has caught up.
func (c *Controller) reportBehind(behind bool) {
	if c.cfg.Quorum != nil && behind != c.reportedBehind {
		c.reportedBehind = behind
		c.cfg.Quorum.Behind(behind)
	}
}

// notifyRaft passes changes in the committed state to Raft: the controllers' addresses in a new voter set, and the nodes that run brokers.
func (c *Controller) notifyRaft(before, now *core.State) {
	if c.cfg.Quorum == nil {
		return
	}
	if !now.Image.SameBrokers(before.Image) {
		brokers := make(map[kafka.NodeID]bool, now.Image.BrokerCount())
		for b := range now.Image.Brokers() {
			brokers[kafka.NodeID(b.ID)] = true
		}
		c.cfg.Quorum.SetBrokerNodes(brokers)
	}
	if now.Voters == nil || now.Voters == before.Voters {
		return
	}
	addresses := map[kafka.NodeID]string{}
	for _, v := range now.Voters.Voters {
		if i := slices.IndexFunc(v.Endpoints, func(e record.VoterEndpoint) bool { return e.Name == voters.RaftListener }); i >= 0 {
			addresses[v.VoterID] = kafka.HostPort(v.Endpoints[i].Host, v.Endpoints[i].Port)
		}
	}
	c.cfg.Quorum.SetAddresses(addresses)
}

// voterUpdate returns the request that reports this controller's endpoints to the active controller (UpdateVoter in KafkaRaftClient). It returns nil
// if the voter set already has these endpoints or must not be updated.
func (c *Controller) voterUpdate(state *core.State) *kmsg.UpdateRaftVoterRequest {
	if c.cfg.Quorum == nil || !c.cfg.Quorum.Changes() || state.Voters == nil {
		return nil
	}
	cfg := &c.cfg.Core
	own := cfg.VoterEndpoints(true)
	i := slices.IndexFunc(state.Voters.Voters, func(v record.QuorumVoter) bool {
		return v.VoterID == cfg.Self && v.VoterDirectoryID == cfg.DirectoryID
	})
	same := func(a, b record.VoterEndpoint) bool { return a.Name == b.Name && a.Host == b.Host && a.Port == b.Port }
	if i < 0 || slices.EqualFunc(state.Voters.Voters[i].Endpoints, own, same) {
		return nil
	}
	req := kmsg.NewPtrUpdateRaftVoterRequest()
	req.ClusterID, req.CurrentLeaderEpoch = &c.cfg.ClusterID, int32(state.Epoch)
	req.VoterID, req.VoterDirectoryID = int32(cfg.Self), cfg.DirectoryID
	for _, e := range own {
		l := kmsg.NewUpdateRaftVoterRequestListener()
		l.Name, l.Host, l.Port = e.Name, e.Host, e.Port
		req.Listeners = append(req.Listeners, l)
	}
	req.KRaftVersionFeature.MaxSupportedVersion = 1
	return req
}
