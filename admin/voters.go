package admin

import (
	"context"
	stderrors "errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// VoterChange adds one controller to the quorum, or removes one.
type VoterChange struct {
	Add         bool              `json:"add"`
	ClusterID   string            `json:"cluster_id"`
	NodeID      kafka.NodeID      `json:"node_id"`
	DirectoryID kafka.DirectoryID `json:"directory_id"`
	// Endpoints are where brokers find a controller that is added; empty: as it has registered
	// with kvorum's controllers.
	Endpoints []kafka.Endpoint `json:"-"`
	// Voters are the quorum's after the change, of which Current follow closely now.
	Voters  []kafka.NodeID `json:"voters"`
	Current int            `json:"current"`
	// Unregisters says that the cluster forgets a removed controller, too: one that runs would register again.
	Unregisters bool `json:"unregisters,omitempty"`
	// Done is true after the deed.
	Done bool `json:"done"`

	voteless bool // all that is left is to unregister it
	observed bool // DirectoryID was looked up among the observers, and not given by the operator
}

// cluster is the id that the quorum has to have, nil if any will do.
func (c *VoterChange) cluster() *string {
	if c.ClusterID == "" {
		return nil
	}
	return &c.ClusterID
}

const (
	// settlePatience is how long an election may take, or a new active controller may not have heard
	// of the others, before PlanVoterChange goes by that.
	settlePatience = 10 * time.Second
	// appearPatience is how long one that is to be added may not be there: who has just started tells
	// the active controller within a second.
	appearPatience = 3 * time.Second
)

// PlanVoterChange asks the quorum, and says what adding or removing a controller does. It
// refuses what the quorum would refuse.
func (a Access) PlanVoterChange(ctx context.Context, add bool, id kafka.NodeID) (*VoterChange, error) {
	return a.planAfter(ctx, nil, add, id)
}

// PlanVoterChanges is PlanVoterChange for several controllers, one after the other.
func (a Access) PlanVoterChanges(ctx context.Context, add bool, ids []kafka.NodeID) ([]*VoterChange, error) {
	var plans []*VoterChange
	for _, id := range ids {
		plan, err := a.planAfter(ctx, plans, add, id)
		if err != nil {
			return nil, fmt.Errorf("controller %d: %w", id, err)
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

// planAfter plans a change for when others are done.
func (a Access) planAfter(ctx context.Context, before []*VoterChange, add bool, id kafka.NodeID) (*VoterChange, error) {
	for began := time.Now(); ; {
		status, err := a.Quorum(ctx)
		patience := settlePatience
		if err == nil {
			for _, done := range before {
				status.foresee(done)
			}
			var plan *VoterChange
			if plan, err = status.change(add, id, time.Now()); err == nil {
				return plan, nil
			}
			patience = status.unsettled(add, id)
		}
		if time.Since(began) >= patience || !clock.Rest(ctx, askAgain) {
			return nil, err
		}
	}
}

// foresee makes of a status what it will be after a change.
func (s *QuorumStatus) foresee(done *VoterChange) {
	is := func(r QuorumReplica) bool { return r.ID == done.NodeID }
	if at := s.observer(done.NodeID); done.Add && at >= 0 {
		s.Voters, s.Observers = append(s.Voters, s.Observers[at]), slices.DeleteFunc(s.Observers, is)
	}
	if !done.Add {
		s.Voters = slices.DeleteFunc(s.Voters, is)
	}
}

// unsettled is for how long what speaks against a change may pass by itself.
func (s *QuorumStatus) unsettled(add bool, id kafka.NodeID) time.Duration {
	is := func(r QuorumReplica) bool { return r.ID == id }
	switch {
	case slices.ContainsFunc(s.Voters, func(v QuorumReplica) bool { return v.ID != s.Leader && v.CaughtUpMs < 0 }):
		return settlePatience
	case add && !slices.ContainsFunc(s.Voters, is) && !s.follows(id, time.Now()):
		return appearPatience
	}
	return 0
}

// observer is the place of an observer, -1 if there is none. One whose disk was replaced may be there twice for some minutes:
// the one that was heard of last runs.
func (s *QuorumStatus) observer(id kafka.NodeID) int {
	found := -1
	for i, r := range s.Observers {
		if r.ID == id && (found < 0 || r.LastFetchMs > s.Observers[found].LastFetchMs) {
			found = i
		}
	}
	return found
}

func (s *QuorumStatus) change(add bool, id kafka.NodeID, now time.Time) (*VoterChange, error) {
	voter, observer := s.voter(id), s.observer(id)
	plan := &VoterChange{Add: add, ClusterID: s.ClusterID, NodeID: id}
	behind := s.behind(now)
	if registered := slices.Contains(s.Registered, id); registered && !add {
		plan.voteless = voter < 0
		plan.Unregisters = plan.voteless || slices.Contains(behind, fmt.Sprint(id))
	}
	switch {
	case plan.voteless && s.follows(id, now):
		return nil, advise(ShowQuorum, "controller %d has no vote, and still runs: when it is stopped, this command unregisters it", id)
	case plan.voteless:
	case add && voter >= 0 && slices.Contains(behind, fmt.Sprint(id)):
		return nil, fmt.Errorf("controller %d is part of the quorum already, with directory %s, but is not running: start it, or if its disk is lost, "+
			"replace the controller (docs/operate/repair.md#a-controllers-disk-is-lost)", id, s.Voters[voter].DirectoryID)
	case add && voter >= 0:
		return nil, fmt.Errorf("controller %d is part of the quorum already, with directory %s", id, s.Voters[voter].DirectoryID)
	case add && !s.follows(id, now):
		return nil, advise(AddController, "no controller %d follows the quorum: it has to run first, formatted to join this cluster", id)
	case add:
		plan.DirectoryID, plan.observed = s.Observers[observer].DirectoryID, true
	case voter < 0:
		return nil, advise(ShowQuorum, "the quorum has no controller %d", id)
	case len(s.Voters) == 1:
		return nil, fmt.Errorf("controller %d is the only one: add another one first", id)
	default:
		plan.DirectoryID = s.Voters[voter].DirectoryID
	}
	for _, v := range s.Voters {
		if v.ID == id {
			continue
		}
		plan.Voters = append(plan.Voters, v.ID)
		if !slices.Contains(behind, fmt.Sprint(v.ID)) {
			plan.Current++
		}
	}
	if add {
		plan.Voters = append(plan.Voters, id)
		plan.Current++ // or the quorum waits for it
	}
	slices.Sort(plan.Voters)
	if !plan.voteless && 2*plan.Current <= len(plan.Voters) {
		return nil, advise(ShowQuorum, "after that only %d of %d controllers would be there, which is no majority, and nothing could be "+
			"changed any more; start the others first", plan.Current, len(plan.Voters))
	}
	return plan, nil
}

// ChangeVoters does what a plan says, at whichever controller is active, until ctx ends. It
// returns when the quorum has changed. The nodes of a are controllers, or else brokers, which
// ask the active controller. What a removal has done stands if its last step fails: a new plan has
// the rest.
func (a Access) ChangeVoters(ctx context.Context, plan *VoterChange, controllers bool) error {
	if !plan.voteless {
		if err := a.changeVoters(ctx, plan, controllers); err != nil {
			return err
		}
	}
	if plan.Unregisters {
		err := a.unregister(ctx, plan.NodeID, controllers)
		if err != nil && errors.CodeOf(err) != errors.ControllerIDNotRegistered {
			return fmt.Errorf("it has no vote any more, and is registered still: %w", inItsWords(err))
		}
	}
	plan.Done = true
	return nil
}

func (a Access) changeVoters(ctx context.Context, plan *VoterChange, controllers bool) error {
	for asked := false; ; asked = true {
		err := a.askForVoter(ctx, plan, controllers)
		code := errors.CodeOf(err)
		switch {
		case err == nil, asked && plan.Add && code == errors.DuplicateVoter, asked && !plan.Add && code == errors.VoterNotFound:
			return nil // an earlier question was heard, and its answer lost
		case code == errors.InvalidVoterKey && plan.observed: // the controller has come back with a new disk since the plan was made
			again, err := a.PlanVoterChange(ctx, true, plan.NodeID)
			if err != nil {
				return err
			}
			plan.DirectoryID = again.DirectoryID
		case code != errors.UnknownServerError && code != errors.NotController && code != errors.NotLeaderOrFollower:
			return inItsWords(err)
		}
		if !clock.Rest(ctx, askAgain) {
			return err
		}
	}
}

// inItsWords is an error that says what the active controller has said, and no more.
func inItsWords(err error) error {
	var told *errors.Error
	if !stderrors.As(err, &told) {
		return err
	}
	return refused(kerr.ErrorForCode(int16(told.Code)), told.Message)
}

// askForVoter asks for the change. What the active controller says has its code.
func (a Access) askForVoter(ctx context.Context, plan *VoterChange, controllers bool) error {
	return a.askActive(ctx, controllers, func(node string, timeout time.Duration) (errors.Code, *string, error) {
		return a.requestVoter(ctx, node, plan, timeout)
	})
}

// askActive asks the active controller, or each broker until one has its answer. What the active
// controller says has its code.
func (a Access) askActive(ctx context.Context, controllers bool,
	request func(node string, timeout time.Duration) (errors.Code, *string, error)) error {
	nodes := a.Brokers
	if controllers {
		_, found, err := a.DescribeQuorum(ctx, true)
		if err != nil {
			return err
		}
		active, ok := addressesOf(found)[kafka.NodeID(found.ControllerID)]
		if !ok {
			return &NoController{}
		}
		nodes = []string{active}
	}
	timeout := a.Timeout
	if until, ok := ctx.Deadline(); ok {
		timeout = time.Until(until)
	}
	var failed error
	for _, node := range nodes {
		code, said, err := request(node, timeout)
		switch {
		case err != nil:
			failed = stderrors.Join(failed, fmt.Errorf("ask %s: %w", node, err))
		case code != errors.None && said != nil:
			return errors.New(code, "%s", *said)
		default:
			return code.Err()
		}
	}
	return failed
}

// removalTime is how long the answer to a removal may take: the request has no place for a time.
const removalTime = 40 * time.Second

// requestVoter sends the request to one node.
func (a Access) requestVoter(ctx context.Context, node string, plan *VoterChange, timeout time.Duration) (errors.Code, *string, error) {
	if !plan.Add {
		req := kmsg.NewPtrRemoveRaftVoterRequest()
		req.ClusterID, req.VoterID, req.VoterDirectoryID = plan.cluster(), int32(plan.NodeID), plan.DirectoryID
		more := append([]kgo.Opt{kgo.RequestTimeoutOverhead(removalTime)}, a.reach()...)
		resp, err := ask[*kmsg.RemoveRaftVoterResponse](ctx, node, timeout, req, more...)
		if err != nil {
			return errors.None, nil, err
		}
		return errors.Code(resp.ErrorCode), resp.ErrorMessage, nil
	}
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.ClusterID, req.TimeoutMillis = plan.cluster(), int32(timeout.Milliseconds())
	req.VoterID, req.VoterDirectoryID = int32(plan.NodeID), plan.DirectoryID
	for _, e := range plan.Endpoints {
		l := kmsg.NewAddRaftVoterRequestListener()
		l.Name, l.Host, l.Port = e.Listener, e.Host, e.Port
		req.Listeners = append(req.Listeners, l)
	}
	resp, err := ask[*kmsg.AddRaftVoterResponse](ctx, node, timeout, req, a.reach()...)
	if err != nil {
		return errors.None, nil, err
	}
	return errors.Code(resp.ErrorCode), resp.ErrorMessage, nil
}
