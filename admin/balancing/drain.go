package balancing

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/admin/reassign"
)

// The functions in this file use only Apache Kafka's requests, so that a client can decommission a broker of a cluster that has no balancer.

// Drain is the work that remains until a broker has no replicas.
//
// Unstable: Drain is exported only for kvorum's own packages.
type Drain struct {
	// Listed reports whether the cluster lists the broker. Apache Kafka before 4.0 does not list fenced brokers.
	Listed bool
	// Running reports whether the broker responds.
	Running bool
	// Moving holds the reassignments in progress that remove a replica from the broker.
	Moving []reassign.Moving
	// Planned holds the reassignments for the broker's other replicas.
	Planned []reassign.Move
	// Blocked holds the reassignments in progress that keep or add a replica on the broker. Those partitions can be planned after they complete.
	Blocked []reassign.Moving
}

// Empty reports whether the broker has no replicas.
func (d *Drain) Empty() bool { return len(d.Moving)+len(d.Planned)+len(d.Blocked) == 0 }

// PlanDrain plans the reassignments that move all replicas off a broker, which may be down. It moves no other replica. It covers only the topics that
// the principal may describe.
//
// Unstable: PlanDrain is exported only for kvorum's own packages.
func PlanDrain(ctx context.Context, c connection.Cluster, broker int32) (*Drain, error) {
	d := new(Drain)
	brokers, err := cluster.Brokers(ctx, c)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(brokers, func(b cluster.BrokerInfo) bool { return b.ID == broker }); i >= 0 {
		d.Listed, d.Running = true, brokers[i].Answers()
	}
	moving, err := reassign.Moves(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, m := range moving {
		if slices.Contains(m.Removing, broker) {
			d.Moving = append(d.Moving, m)
		} else if slices.Contains(m.Replicas, broker) {
			d.Blocked = append(d.Blocked, m)
		}
	}
	if err := reassign.Measure(ctx, c, d.Moving); err != nil {
		return nil, err
	}
	wanted, err := reassign.PlanDrain(ctx, conn.Of(c), broker, moving)
	if err != nil {
		return nil, err
	}
	d.Planned, err = reassign.PlanMoves(ctx, c, wanted)
	return d, err
}

// Unregister removes the registration of a broker that the caller has found stopped and empty. Unlike cluster.Unregister, it also works for the fenced
// brokers that Apache Kafka before 4.0 does not list. It does nothing in ZooKeeper mode, where a registration ends with the broker's session.
//
// Unstable: Unregister is exported only for kvorum's own packages.
func Unregister(ctx context.Context, c connection.Cluster, broker int32) error {
	if _, _, err := conn.Of(c).Access.DescribeQuorum(ctx, false); errors.Is(err, failure.ErrOnZooKeeper) {
		return nil
	}
	err := conn.SendUnregister(ctx, conn.Of(c), broker)
	if errors.Is(err, kerr.BrokerIDNotRegistered) {
		return advice.Errorf(advice.ListBrokers, "broker %d is not registered and has no replicas", broker)
	}
	return err
}

// IsVoter reports whether the node with the given ID is a voter of the controller quorum, as a combined node is.
//
// Unstable: IsVoter is exported only for kvorum's own packages.
func IsVoter(ctx context.Context, c connection.Cluster, node int32) (bool, error) {
	quorum, _, err := conn.Of(c).Access.DescribeQuorum(ctx, false)
	if errors.Is(err, failure.ErrOnZooKeeper) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("check whether node %d is a controller: %w", node, err)
	}
	for _, v := range quorum.Topics[0].Partitions[0].CurrentVoters {
		if v.ReplicaID == node {
			return true, nil
		}
	}
	return false, nil
}
