package quorum

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// VoterChange is a plan to add one controller to the quorum or to remove one.
type VoterChange struct {
	Add         bool              `json:"add"`
	ClusterID   string            `json:"cluster_id"`
	NodeID      kafka.NodeID      `json:"node_id"`
	DirectoryID kafka.DirectoryID `json:"directory_id"`
	// Endpoints are the addresses at which brokers reach an added controller. If it is empty, kvorum controllers use the controller's registration.
	Endpoints []kafka.Endpoint `json:"-"`
	// Voters lists the voters after the change, and Current counts those that are up to date.
	Voters  []kafka.NodeID `json:"voters"`
	Current int            `json:"current"`
	// Unregisters reports whether the removed controller is also unregistered. A running controller is not, because it would register again.
	Unregisters bool `json:"unregisters,omitempty"`
	// Done is true once the change is complete.
	Done bool `json:"done"`

	nonVoter bool // already not a voter, so it only has to be unregistered
	observed bool // DirectoryID was looked up among the observers, and not given by the operator
}

// cluster returns the required cluster ID, or nil to accept any.
func (c *VoterChange) cluster() *string {
	if c.ClusterID == "" {
		return nil
	}
	return &c.ClusterID
}

const (
	// electionWait is how long PlanVoterChange waits for an election to finish and for the new active controller to hear from the other voters.
	electionWait = 10 * time.Second
	// observerWait is how long PlanVoterChange waits for a new controller to appear as an observer. A controller contacts the active controller within
	// a second of starting.
	observerWait = 3 * time.Second
	// silentAfter is how long after it last caught up a voter stops counting toward the majority that a change needs. The active controller applies the
	// same limit. A voter is reported as lagging only later, after staleAfter.
	silentAfter = 2 * time.Second
)

// PlanVoterChange plans adding or removing a controller, based on the current state of the quorum. It returns an error for a change that the quorum
// would reject.
func PlanVoterChange(ctx context.Context, a connection.Access, add bool, id kafka.NodeID) (*VoterChange, error) {
	return planAfter(ctx, a.Internal(), nil, add, id)
}

// PlanVoterChanges is like PlanVoterChange for several controllers, which are changed one after another.
func PlanVoterChanges(ctx context.Context, a connection.Access, add bool, ids []kafka.NodeID) ([]*VoterChange, error) {
	var plans []*VoterChange
	for _, id := range ids {
		plan, err := planAfter(ctx, a.Internal(), plans, add, id)
		if err != nil {
			return nil, fmt.Errorf("controller %d: %w", id, err)
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

// planAfter plans a change that follows the given earlier changes.
func planAfter(ctx context.Context, a conn.Access, before []*VoterChange, add bool, id kafka.NodeID) (*VoterChange, error) {
	for start := time.Now(); ; {
		status, err := Describe(ctx, a)
		wait := electionWait
		if err == nil {
			for _, done := range before {
				status.applyChange(done)
			}
			var plan *VoterChange
			if plan, err = status.change(add, id, time.Now()); err == nil {
				return plan, nil
			}
			wait = status.retryWindow(add, id)
		}
		if time.Since(start) >= wait || !clock.Sleep(ctx, RetryBackoff) {
			return nil, err
		}
	}
}

// applyChange updates the status as if the change had completed.
func (s *Status) applyChange(done *VoterChange) {
	is := func(r Replica) bool { return r.ID == done.NodeID }
	if at := s.observer(done.NodeID); done.Add && at >= 0 {
		s.Voters, s.Observers = append(s.Voters, s.Observers[at]), slices.DeleteFunc(s.Observers, is)
	}
	if !done.Add {
		s.Voters = slices.DeleteFunc(s.Voters, is)
	}
}

// retryWindow returns how long to wait for an obstacle to a change to clear by itself.
func (s *Status) retryWindow(add bool, id kafka.NodeID) time.Duration {
	is := func(r Replica) bool { return r.ID == id }
	switch {
	case slices.ContainsFunc(s.Voters, func(v Replica) bool { return v.ID != s.Leader && v.CaughtUpMs < 0 }), s.silentVoters(id, time.Now()) > 0:
		return electionWait
	case add && !slices.ContainsFunc(s.Voters, is) && !s.follows(id, time.Now()):
		return observerWait
	}
	return 0
}

// silentVoters counts the voters, other than except, that may have just stopped: they are not lagging yet, but have missed several fetches.
func (s *Status) silentVoters(except kafka.NodeID, now time.Time) (n int) {
	for _, v := range s.Voters {
		if age := now.Sub(time.UnixMilli(v.CaughtUpMs)); v.ID != s.Leader && v.ID != except && v.CaughtUpMs >= 0 && age > silentAfter && age < staleAfter {
			n++
		}
	}
	return n
}

// observer returns the index of an observer, or -1 if there is none. After a disk replacement, a node may be listed twice for a few minutes; the
// entry with the latest fetch is the running one.
func (s *Status) observer(id kafka.NodeID) int {
	found := -1
	for i, r := range s.Observers {
		if r.ID == id && (found < 0 || r.LastFetchMs > s.Observers[found].LastFetchMs) {
			found = i
		}
	}
	return found
}

func (s *Status) change(add bool, id kafka.NodeID, now time.Time) (*VoterChange, error) {
	voter, observer := s.voter(id), s.observer(id)
	plan := &VoterChange{Add: add, ClusterID: s.ClusterID, NodeID: id}
	behind := LaggingVoters(s, now)
	if registered := slices.Contains(s.Registered, id); registered && !add {
		plan.nonVoter = voter < 0
		plan.Unregisters = plan.nonVoter || slices.Contains(behind, fmt.Sprint(id))
	}
	switch {
	case plan.nonVoter && s.follows(id, now):
		return nil, advice.Errorf(advice.ShowQuorum, "controller %d is not a voter but is still running: stop it, then repeat the removal to unregister it", id)
	case plan.nonVoter:
	case add && voter >= 0 && slices.Contains(behind, fmt.Sprint(id)):
		return nil, fmt.Errorf("controller %d is already a voter, with directory %s, but is lagging or unreachable: start it or, if its disk is lost, replace "+
			"the controller (docs/operate/repair.md#controller-disk-failure)", id, s.Voters[voter].DirectoryID)
	case add && voter >= 0:
		return nil, fmt.Errorf("controller %d is already a voter, with directory %s", id, s.Voters[voter].DirectoryID)
	case add && !s.follows(id, now):
		return nil, advice.Errorf(advice.AddController, "controller %d is not an observer of the quorum: format it to join this cluster and start it first", id)
	case add:
		plan.DirectoryID, plan.observed = s.Observers[observer].DirectoryID, true
	case voter < 0:
		return nil, advice.Errorf(advice.ShowQuorum, "the quorum has no controller %d", id)
	case len(s.Voters) == 1:
		return nil, fmt.Errorf("controller %d is the only voter: add another controller first", id)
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
		plan.Current++ // the quorum waits for a new voter to catch up
	}
	slices.Sort(plan.Voters)
	if running := plan.Current - s.silentVoters(id, now); !plan.nonVoter && 2*running <= len(plan.Voters) {
		return nil, advice.Errorf(advice.ShowQuorum,
			"the change would leave only %d of %d controllers up to date, which is not a majority, and would block all metadata "+
				"changes: start the other controllers first", running, len(plan.Voters))
	}
	return plan, nil
}

// ChangeVoters applies a plan and returns once the quorum has changed. It retries across controller failovers until ctx ends. access.Brokers are
// controller addresses if controllers is set, and otherwise brokers, which forward the request. If a controller is removed but unregistering it fails, the
// removal stays in effect, and a new plan completes it.
func ChangeVoters(ctx context.Context, access connection.Access, plan *VoterChange, controllers bool) error {
	a := access.Internal()
	if !plan.nonVoter {
		if err := changeVoters(ctx, a, plan, controllers); err != nil {
			return err
		}
	}
	if plan.Unregisters {
		err := unregister(ctx, a, plan.NodeID, controllers)
		if err != nil && errcode.CodeOf(err) != errcode.ControllerIDNotRegistered {
			return fmt.Errorf("the controller is no longer a voter, but unregistering it failed: %w", controllerError(err))
		}
	}
	plan.Done = true
	return nil
}

func changeVoters(ctx context.Context, a conn.Access, plan *VoterChange, controllers bool) error {
	for retrying := false; ; retrying = true {
		err := sendVoterChange(ctx, a, plan, controllers)
		code := errcode.CodeOf(err)
		switch {
		case err == nil, retrying && plan.Add && code == errcode.DuplicateVoter, retrying && !plan.Add && code == errcode.VoterNotFound:
			return nil // an earlier attempt succeeded, but its response was lost
		case code == errcode.InvalidVoterKey && plan.observed: // the controller has come back with a new disk since the plan was made
			replanned, err := PlanVoterChange(ctx, a, true, plan.NodeID)
			if err != nil {
				return err
			}
			plan.DirectoryID = replanned.DirectoryID
		case code != errcode.UnknownServerError && code != errcode.NotController && code != errcode.NotLeaderOrFollower:
			return controllerError(err)
		}
		if !clock.Sleep(ctx, RetryBackoff) {
			return advice.Errorf(advice.ShowQuorum, "the change was not confirmed in time and may still take effect: start any stopped controller, "+
				"and do not stop controller %d before the same change succeeds: %w", plan.NodeID, err)
		}
	}
}

// controllerError reduces an error response to the active controller's message.
func controllerError(err error) error {
	var coded *errcode.Error
	if !errors.As(err, &coded) {
		return err
	}
	return brokererror.WithMessage(kerr.ErrorForCode(int16(coded.Code)), coded.Message)
}

// sendVoterChange requests the change. An error from the active controller carries its error code.
func sendVoterChange(ctx context.Context, a conn.Access, plan *VoterChange, controllers bool) error {
	return sendToActive(ctx, a, controllers, func(node string, timeout time.Duration) (errcode.Code, *string, error) {
		return requestVoter(ctx, a, node, plan, timeout)
	})
}

// sendToActive sends a request to the active controller, or to each broker in turn until one responds. An error from the active controller carries its
// error code.
func sendToActive(ctx context.Context, a conn.Access, controllers bool,
	request func(node string, timeout time.Duration) (errcode.Code, *string, error)) error {
	nodes := a.Brokers
	if controllers {
		_, found, err := a.DescribeQuorum(ctx, true)
		if err != nil {
			return err
		}
		active, ok := conn.AddressesOf(found)[kafka.NodeID(found.ControllerID)]
		if !ok {
			return &failure.NoController{}
		}
		nodes = []string{active}
	}
	timeout := a.Timeout
	if until, ok := ctx.Deadline(); ok {
		timeout = time.Until(until)
	}
	var failed error
	for _, node := range nodes {
		code, message, err := request(node, timeout)
		switch {
		case err != nil:
			failed = errors.Join(failed, fmt.Errorf("request to %s: %w", node, err))
		case code != errcode.None && message != nil:
			return errcode.New(code, "%s", *message)
		default:
			return code.Err()
		}
	}
	return failed
}

// removeVoterTimeout is the timeout for RemoveRaftVoter, which has no timeout field.
const removeVoterTimeout = 40 * time.Second

// requestVoter sends the request to one node.
func requestVoter(ctx context.Context, a conn.Access, node string, plan *VoterChange, timeout time.Duration) (errcode.Code, *string, error) {
	if !plan.Add {
		req := kmsg.NewPtrRemoveRaftVoterRequest()
		req.ClusterID, req.VoterID, req.VoterDirectoryID = plan.cluster(), int32(plan.NodeID), plan.DirectoryID
		more := append([]kgo.Opt{kgo.RequestTimeoutOverhead(removeVoterTimeout)}, a.ConnectOptions()...)
		resp, err := conn.Send[*kmsg.RemoveRaftVoterResponse](ctx, node, timeout, req, more...)
		if err != nil {
			return errcode.None, nil, err
		}
		return errcode.Code(resp.ErrorCode), resp.ErrorMessage, nil
	}
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.ClusterID, req.TimeoutMillis = plan.cluster(), int32(min(timeout.Milliseconds(), math.MaxInt32))
	req.VoterID, req.VoterDirectoryID = int32(plan.NodeID), plan.DirectoryID
	for _, e := range plan.Endpoints {
		l := kmsg.NewAddRaftVoterRequestListener()
		l.Name, l.Host, l.Port = e.Listener, e.Host, e.Port
		req.Listeners = append(req.Listeners, l)
	}
	resp, err := conn.Send[*kmsg.AddRaftVoterResponse](ctx, node, timeout, req, a.ConnectOptions()...)
	if err != nil {
		return errcode.None, nil, err
	}
	return errcode.Code(resp.ErrorCode), resp.ErrorMessage, nil
}

// RetryBackoff is the backoff between attempts to describe the quorum.
//
// Unstable: RetryBackoff is exported only for kvorum's own packages.
const RetryBackoff = 200 * time.Millisecond
