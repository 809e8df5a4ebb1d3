package admin

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/quorum"
	"kvorum/internal/kafka"
)

// QuorumStatus is the state of the metadata quorum, as reported by the active controller. See [quorum.Status].
type QuorumStatus = quorum.Status

// QuorumReplica is a voter or an observer of the metadata log. See [quorum.Replica].
type QuorumReplica = quorum.Replica

// Quorum returns the state of the quorum from the controllers at bootstrap, a comma-separated list of HOST:PORT.
func Quorum(ctx context.Context, bootstrap string, timeout time.Duration) (*QuorumStatus, error) {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.Quorum(ctx)
}

// Quorum is like the Quorum function, but supports TLS and SASL. See [quorum.Describe].
func (a Access) Quorum(ctx context.Context) (*QuorumStatus, error) {
	return quorum.Describe(ctx, a)
}

// DescribeQuorum returns the DescribeQuorum response, which has exactly one partition, and the DescribeCluster response. bootstrap is a
// comma-separated list of HOST:PORT. The addresses are controllers if controllers is set, and otherwise brokers, which forward the request to the
// active controller. The first successful response is used.
func DescribeQuorum(ctx context.Context, bootstrap string, controllers bool, timeout time.Duration) (
	*kmsg.DescribeQuorumResponse, *kmsg.DescribeClusterResponse, error,
) {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.DescribeQuorum(ctx, controllers)
}

// UnregisterController removes a controller's registration, which requires metadata.version 4.4-IV2. See [quorum.UnregisterController].
func (a Access) UnregisterController(ctx context.Context, id kafka.NodeID, controllers bool) error {
	return quorum.UnregisterController(ctx, a, id, controllers)
}

// VoterChange is a plan to add one controller to the quorum or to remove one. See [quorum.VoterChange].
type VoterChange = quorum.VoterChange

// PlanVoterChange plans adding or removing a controller, based on the current state of the quorum. See [quorum.PlanVoterChange].
func (a Access) PlanVoterChange(ctx context.Context, add bool, id kafka.NodeID) (*VoterChange, error) {
	return quorum.PlanVoterChange(ctx, a, add, id)
}

// PlanVoterChanges is like PlanVoterChange for several controllers, which are changed one after another. See [quorum.PlanVoterChanges].
func (a Access) PlanVoterChanges(ctx context.Context, add bool, ids []kafka.NodeID) ([]*VoterChange, error) {
	return quorum.PlanVoterChanges(ctx, a, add, ids)
}

// ChangeVoters applies a plan and returns once the quorum has changed. See [quorum.ChangeVoters].
func (a Access) ChangeVoters(ctx context.Context, plan *VoterChange, controllers bool) error {
	return quorum.ChangeVoters(ctx, a, plan, controllers)
}
