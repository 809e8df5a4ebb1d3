//go:build processes

package balancer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

const (
	replicationFactor = 3
	// tolerance is the accepted deviation from an even share.
	tolerance = 0.10
)

// layout is the placement of all partitions, as Metadata reports it. The tests judge the balancer by it, and not by the balancer's own figures.
type layout map[kafka.TopicPartition]kadm.PartitionDetail

func nameOf(p kadm.PartitionDetail) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: p.Topic, Partition: kafka.PartitionID(p.Partition)}
}

// readLayout always queries broker 1, so that a later layout is never older than an earlier one.
func (b *testbed) readLayout(ctx context.Context) (layout, error) {
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, b.metadata.Broker(1))
	if err != nil {
		return nil, err
	}
	l := layout{}
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			detail := kadm.PartitionDetail{Topic: *t.Topic, Partition: p.Partition, Leader: p.Leader, Replicas: p.Replicas, ISR: p.ISR}
			l[nameOf(detail)] = detail
		}
	}
	return l, nil
}

func (b *testbed) layout() (l layout) {
	b.t.Helper()
	b.await("metadata", func(ctx context.Context) (err error) {
		l, err = b.readLayout(ctx)
		return err
	})
	return l
}

// healthy returns an error unless every partition has all its replicas in sync on the given brokers, and has a leader.
func (l layout) healthy(brokers []int32) error {
	for name, p := range l {
		elsewhere := slices.ContainsFunc(p.Replicas, func(id int32) bool { return !slices.Contains(brokers, id) })
		if elsewhere || len(p.Replicas) != replicationFactor || len(p.ISR) != replicationFactor || p.Leader < 0 {
			return fmt.Errorf("%s has replicas %v, ISR %v and leader %d", name, p.Replicas, p.ISR, p.Leader)
		}
	}
	return nil
}

// sum adds up a weight over the replicas of each broker.
func (l layout) sum(weight func(p kadm.PartitionDetail, broker int32) float64) map[int32]float64 {
	sums := map[int32]float64{}
	for _, p := range l {
		for _, id := range p.Replicas {
			sums[id] += weight(p, id)
		}
	}
	return sums
}

func (l layout) replicaCounts() map[int32]float64 {
	return l.sum(func(kadm.PartitionDetail, int32) float64 { return 1 })
}

func (l layout) leaderCounts() map[int32]float64 {
	return l.sum(func(p kadm.PartitionDetail, id int32) float64 {
		if p.Leader == id {
			return 1
		}
		return 0
	})
}

func (l layout) evenCounts(brokers []int32) error {
	return errors.Join(evenAmong(brokers, "replicas", l.replicaCounts()), evenAmong(brokers, "leaders", l.leaderCounts()))
}

// evenAmong returns an error if the load of one of the brokers deviates from their mean by more than the tolerance. Less than 1 is always accepted,
// because a partition cannot be divided.
func evenAmong(brokers []int32, what string, loads map[int32]float64) error {
	mean := 0.0
	for _, id := range brokers {
		mean += loads[id] / float64(len(brokers))
	}
	for _, id := range brokers {
		if deviation := math.Abs(loads[id] - mean); deviation >= 1 && deviation > tolerance*mean+1e-9 {
			return fmt.Errorf("uneven %s: %v by broker, and the mean of brokers %v is %.1f", what, loads, brokers, mean)
		}
	}
	return nil
}

// movedSince returns an error if a partition has other replicas, or another preferred leader, than in before.
func (l layout) movedSince(before layout) error {
	for name, p := range before {
		if now := l[name].Replicas; !slices.Equal(now, p.Replicas) {
			return fmt.Errorf("%s has moved from %v to %v", name, p.Replicas, now)
		}
	}
	return nil
}
