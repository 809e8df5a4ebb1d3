package robustness

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// coordinatorParts is how many partitions __consumer_offsets has here.
const coordinatorParts = 4

// pair is a broker of Apache's and one of kvorum's, in one cluster.
type pair struct {
	*cluster.Quorum
	properties map[string]string
	theirs     *peer.Node
	ours       *cluster.Node
}

// startPair starts them. What groups have is on one of them alone.
func startPair(t *testing.T, properties map[string]string) *pair {
	t.Helper()
	ctx, kit := t.Context(), peer.Require(t, peer.V44)
	maps.Copy(properties, map[string]string{
		"offsets.topic.num.partitions": fmt.Sprint(coordinatorParts), "offsets.topic.replication.factor": "1",
		"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
		"transaction.state.log.num.partitions":             "4", // one broker makes the topic, and Apache's has to know how
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	})
	// Apache's coordinator reads its log on top of what it knows when it is elected again while it reads, and
	// fails then: a slow machine is no reason to fence it.
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: map[string]string{"broker.session.timeout.ms": "60000"}})
	p := &pair{Quorum: q, properties: properties}
	p.theirs = q.Brokers(ctx, t, kit.StartDriver(t), properties, kit)[0]
	p.ours = q.StartKvorumBrokers(ctx, t, 1, properties)[0]
	return p
}

func (p *pair) clientConfig() clientConfig {
	return clientConfig{bootstrap: []string{p.ours.Client, p.theirs.Listener}}
}

// change gives the groups to each of them in turn by reassignment, and for KVORUM_CLOSED_ROUNDS starts a
// broker of kvorum's on the directories of Apache's, too, and Apache's on them again.
func (p *pair) change(t *testing.T, move func(to int32), goOn func(where string)) {
	t.Helper()
	ctx := t.Context()
	for range number(t, "KVORUM_CLOSED_ROUNDS", 1) {
		move(p.ours.ID)
		goOn("kvorum's broker")
		move(p.theirs.ID)
		goOn("Apache's broker")
		if os.Getenv("KVORUM_CLOSED_ROUNDS") == "" {
			break
		}
		p.theirs.Stop(t)
		same := p.SameBroker(t, p.theirs, p.properties)
		same.Start(t)
		same.WaitReady(ctx, t)
		goOn("kvorum's broker on Apache's directory")
		same.Kill()
		p.theirs.Start(t)
		p.theirs.WaitReady(ctx, t)
		goOn("Apache's broker on its directory again")
	}
}

// TestGroupsChangeCoordinators moves groups of each kind but share groups, whose members work, from
// Apache's broker to kvorum's and back. The groups go on, no committed offset is lost, and no epoch goes
// back. 40 s.
func TestGroupsChangeCoordinators(t *testing.T) {
	p := startPair(t, groupProperties())
	g := startGroups(t, 1, p.clientConfig(), unlimitedCrashes)
	epochs, changes := map[string]int32{}, 0
	p.change(t, func(to int32) { g.moveLeaders(to, "__consumer_offsets") }, func(where string) {
		changes++
		g.await("the groups go on at "+where, g.progress())
		g.epochs(where, epochs)
	})
	g.finish()
	g.check(fmt.Sprintf("%d changes of the coordinator", changes))
}

// TestSharesChangeCoordinators moves a share group, whose members work, from Apache's broker to kvorum's
// and back, with the state of its deliveries and half of what it reads: see TestShares. 40 s.
func TestSharesChangeCoordinators(t *testing.T) {
	p := startPair(t, shareProperties())
	s := startShares(t, 1, p.clientConfig(), deliveries)
	epoch, changes := int32(0), 0
	p.change(t, func(to int32) { s.moveLeaders(to, "__consumer_offsets", "__share_group_state", jobsTopic) }, func(where string) {
		changes++
		s.await("the share group goes on at "+where, s.progress())
		epoch = s.epochAfter(where, epoch)
	})
	s.finish()
	s.check(fmt.Sprintf("%d changes of the coordinators", changes))
}

// epochAfter asks for the group's epoch, which does not go back.
func (s *shares) epochAfter(where string, before int32) (epoch int32) {
	s.t.Helper()
	s.await("the share group's epoch is known", func(ctx context.Context) error {
		resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{sharersGroup}}).RequestWith(ctx, s.asking)
		if err != nil {
			return err
		}
		epoch = resp.Groups[0].GroupEpoch
		return kerr.ErrorForCode(resp.Groups[0].ErrorCode)
	})
	if epoch < before {
		s.t.Errorf("the share group is in epoch %d at %s, and was in %d before", epoch, where, before)
	}
	return epoch
}

// moveLeaders gives the first partitions of topics to a broker: all that coordinators have.
func (g *groups) moveLeaders(to int32, topics ...string) {
	g.t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	for _, topic := range topics {
		for p := range int32(coordinatorParts) {
			req.Assign(topic, p, []int32{to})
		}
	}
	g.await("the reassignment is taken", func(ctx context.Context) error {
		answer, err := g.admin.AlterPartitionAssignments(ctx, req)
		return errors.Join(err, answer.Error())
	})
	g.await(fmt.Sprintf("broker %d leads %v", to, topics), func(ctx context.Context) error {
		all, err := g.admin.ListTopics(ctx, topics...)
		for _, topic := range topics {
			for n := range int32(coordinatorParts) {
				if p := all[topic].Partitions[n]; p.Leader != to || !slices.Equal(p.Replicas, []int32{to}) {
					err = errors.Join(err, fmt.Errorf("partition %d of %s is led by %d of %v", n, topic, p.Leader, p.Replicas))
				}
			}
		}
		return err
	})
}

// epochs compares the groups' epochs with those that they had.
func (g *groups) epochs(where string, before map[string]int32) {
	g.t.Helper()
	note := func(group string, code int16, epoch int32) error {
		if err := kerr.ErrorForCode(code); err != nil {
			return err
		}
		if epoch < before[group] {
			g.t.Errorf("%s is in epoch %d at %s, and was in %d before", group, epoch, where, before[group])
		}
		before[group] = epoch
		return nil
	}
	g.await("the groups' epochs are known", func(ctx context.Context) error {
		consumers, err := (&kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{workersGroup}}).RequestWith(ctx, g.asking)
		if err == nil {
			err = note(workersGroup, consumers.Groups[0].ErrorCode, consumers.Groups[0].Epoch)
		}
		if err != nil {
			return err
		}
		streams, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{countsGroup}}).RequestWith(ctx, g.asking)
		if err == nil {
			err = note(countsGroup, streams.Groups[0].ErrorCode, streams.Groups[0].Epoch)
		}
		return err
	})
}
