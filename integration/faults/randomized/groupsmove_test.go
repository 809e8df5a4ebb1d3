//go:build processes

package randomized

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

// coordinatorParts is the number of partitions of __consumer_offsets in these tests.
const coordinatorParts = 4

// pair is a cluster with one Apache Kafka broker and one kvorum broker.
type pair struct {
	*cluster.Quorum
	properties   map[string]string
	apacheBroker *peer.Node
	kvorumBroker *cluster.Node
}

// startPair starts the cluster. The internal topics have replication factor 1, so each group's state is on only one broker.
func startPair(t *testing.T, properties map[string]string) *pair {
	t.Helper()
	ctx, kit := t.Context(), peer.Require(t, peer.V44)
	maps.Copy(properties, map[string]string{
		"offsets.topic.num.partitions": fmt.Sprint(coordinatorParts), "offsets.topic.replication.factor": "1",
		"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
		"transaction.state.log.num.partitions":             "4", // Either broker may create the topic, so both need this config.
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	})
	// Use a long session, so that a slow machine does not fence the Apache Kafka broker. If that broker is elected again while its coordinator is
	// loading, it replays the log on top of its current state and fails.
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: map[string]string{"broker.session.timeout.ms": "60000"}})
	p := &pair{Quorum: q, properties: properties}
	p.apacheBroker = q.Brokers(ctx, t, kit.StartDriver(t), properties, kit)[0]
	p.kvorumBroker = q.StartKvorumBrokers(ctx, t, 1, properties)[0]
	return p
}

func (p *pair) clientConfig() clientConfig {
	return clientConfig{bootstrap: []string{p.kvorumBroker.Client, p.apacheBroker.Listener}}
}

// change moves the coordinators to each broker in turn by reassignment. If KVORUM_SECURED_ROUNDS is set, it also starts a kvorum broker on the Apache
// Kafka broker's log directories, and then restarts Apache Kafka on them.
func (p *pair) change(t *testing.T, move func(to int32), verify func(where string)) {
	t.Helper()
	ctx := t.Context()
	for range number(t, "KVORUM_SECURED_ROUNDS", 1) {
		move(p.kvorumBroker.ID)
		verify("the kvorum broker")
		move(p.apacheBroker.ID)
		verify("the Apache Kafka broker")
		if os.Getenv("KVORUM_SECURED_ROUNDS") == "" {
			break
		}
		p.apacheBroker.Stop(t)
		same := p.SameBroker(t, p.apacheBroker, p.properties)
		cluster.StartReady(ctx, t, same)
		verify("a kvorum broker on Apache Kafka's directory")
		same.Kill()
		cluster.StartReady(ctx, t, p.apacheBroker)
		verify("the Apache Kafka broker back on its directory")
	}
}

// TestGroupsChangeCoordinators moves the coordinator of active classic, consumer and Streams groups from Apache Kafka to kvorum and back. The groups
// must keep making progress, no committed offset may be lost, and no epoch may decrease. It takes 40 s.
func TestGroupsChangeCoordinators(t *testing.T) {
	p := startPair(t, groupProperties())
	g := startGroups(t, 1, p.clientConfig(), unlimitedCrashes)
	epochs, changes := map[string]int32{}, 0
	p.change(t, func(to int32) { g.moveLeaders(to, "__consumer_offsets") }, func(where string) {
		changes++
		g.await("the groups make progress on "+where, g.progress())
		g.epochs(where, epochs)
	})
	g.finish()
	g.check(fmt.Sprintf("%d coordinator changes", changes))
}

// TestSharesChangeCoordinators moves an active share group from Apache Kafka to kvorum and back, together with its share state and half of the
// partitions that it consumes. The checks are the same as in TestSharesSurviveFailovers. It takes 40 s.
func TestSharesChangeCoordinators(t *testing.T) {
	p := startPair(t, shareProperties())
	s := startShares(t, 1, p.clientConfig(), deliveries)
	epoch, changes := int32(0), 0
	p.change(t, func(to int32) { s.moveLeaders(to, "__consumer_offsets", "__share_group_state", jobsTopic) }, func(where string) {
		changes++
		s.await("the share group makes progress on "+where, s.progress())
		epoch = s.epochAfter(where, epoch)
	})
	s.finish()
	s.check(fmt.Sprintf("%d coordinator changes", changes))
}

// epochAfter returns the share group's epoch and checks that it has not decreased.
func (s *shares) epochAfter(where string, before int32) (epoch int32) {
	s.t.Helper()
	s.await("the share group's epoch is known", func(ctx context.Context) error {
		resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{sharersGroup}}).RequestWith(ctx, s.adminClient)
		if err != nil {
			return err
		}
		epoch = resp.Groups[0].GroupEpoch
		return kerr.ErrorForCode(resp.Groups[0].ErrorCode)
	})
	if epoch < before {
		s.t.Errorf("the share group has epoch %d on %s, down from %d", epoch, where, before)
	}
	return epoch
}

// moveLeaders reassigns the first coordinatorParts partitions of the topics to a broker. For the internal topics, these are all partitions.
func (g *groups) moveLeaders(to int32, topics ...string) {
	g.t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	for _, topic := range topics {
		for p := range int32(coordinatorParts) {
			req.Assign(topic, p, []int32{to})
		}
	}
	g.await("the reassignment is accepted", func(ctx context.Context) error {
		resp, err := g.admin.AlterPartitionAssignments(ctx, req)
		return errors.Join(err, resp.Error())
	})
	g.await(fmt.Sprintf("broker %d leads %v", to, topics), func(ctx context.Context) error {
		all, err := g.admin.ListTopics(ctx, topics...)
		for _, topic := range topics {
			for n := range int32(coordinatorParts) {
				if p := all[topic].Partitions[n]; p.Leader != to || !slices.Equal(p.Replicas, []int32{to}) {
					err = errors.Join(err, fmt.Errorf("partition %d of %s has leader %d and replicas %v", n, topic, p.Leader, p.Replicas))
				}
			}
		}
		return err
	})
}

// epochs checks that the groups' epochs have not decreased, and updates before.
func (g *groups) epochs(where string, before map[string]int32) {
	g.t.Helper()
	note := func(group string, code int16, epoch int32) error {
		if err := kerr.ErrorForCode(code); err != nil {
			return err
		}
		if epoch < before[group] {
			g.t.Errorf("%s has epoch %d on %s, down from %d", group, epoch, where, before[group])
		}
		before[group] = epoch
		return nil
	}
	g.await("the groups' epochs are known", func(ctx context.Context) error {
		consumers, err := (&kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{workersGroup}}).RequestWith(ctx, g.adminClient)
		if err == nil {
			err = note(workersGroup, consumers.Groups[0].ErrorCode, consumers.Groups[0].Epoch)
		}
		if err != nil {
			return err
		}
		streams, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{countsGroup}}).RequestWith(ctx, g.adminClient)
		if err == nil {
			err = note(countsGroup, streams.Groups[0].ErrorCode, streams.Groups[0].Epoch)
		}
		return err
	})
}
