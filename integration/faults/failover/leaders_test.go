//go:build processes && linux

package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// pollInterval is the time between retries, and between Metadata requests to each broker while a request is slow or failing.
	pollInterval = 40 * time.Millisecond
	// idlePollInterval is the time between Metadata requests otherwise.
	idlePollInterval = 500 * time.Millisecond
)

type partition struct {
	topic string
	index int32
}

func (p partition) String() string { return fmt.Sprint(p.topic, "-", p.index) }

type partitionStates map[partition]kmsg.MetadataResponseTopicPartition

// leaders merges the metadata of all brokers. The highest leader epoch wins, so an isolated broker cannot mislead the load. Each broker is polled
// separately, so an unresponsive broker delays nothing.
type leaders struct {
	refreshes atomic.Int64 // incremented to request new metadata

	mu     sync.Mutex
	states partitionStates
}

// watchLeaders polls the brokers until the test ends. It returns when the internal topics are known.
func (b *testbed) watchLeaders() *leaders {
	l := &leaders{states: partitionStates{}}
	for _, broker := range b.NewClient().SeedBrokers() {
		b.background(func(ctx context.Context) { l.poll(ctx, broker) })
	}
	b.await("the internal topics are in the metadata", func(context.Context, *kgo.Client) error {
		if l.count(offsetsTopic) == 0 || l.count(transactionsTopic) == 0 {
			return errors.New("a topic is missing")
		}
		return nil
	})
	return l
}

func (l *leaders) poll(ctx context.Context, broker *kgo.Broker) {
	var polled time.Time
	for served := int64(0); ctx.Err() == nil; time.Sleep(pollInterval) {
		if served == l.refreshes.Load() && time.Since(polled) < idlePollInterval {
			continue
		}
		served, polled = l.refreshes.Load(), time.Now()
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		if states, err := fetchPartitions(attempt, broker); err == nil {
			l.merge(states)
		}
		cancel()
	}
}

func fetchPartitions(ctx context.Context, broker *kgo.Broker) (partitionStates, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	states := partitionStates{}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			states[partition{*topic.Topic, p.Partition}] = p
		}
	}
	return states, nil
}

func (l *leaders) merge(states partitionStates) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, state := range states {
		old, known := l.states[p]
		if !known || state.LeaderEpoch > old.LeaderEpoch || state.LeaderEpoch == old.LeaderEpoch && state.Leader >= 0 {
			l.states[p] = state
		}
	}
}

func (l *leaders) snapshot() partitionStates {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.states)
}

// of returns the ID of a partition's leader.
func (l *leaders) of(p partition) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.states[p].Leader
}

// count returns the number of partitions of a topic.
func (l *leaders) count(topic string) (n int32) {
	for p := range l.snapshot() {
		if p.topic == topic {
			n++
		}
	}
	return n
}

// coordinatorKey is a group ID or transactional ID, with the partition whose leader coordinates it.
type coordinatorKey struct {
	name      string
	partition partition
}

// keyOn returns a key whose partition of an internal topic has the given broker as its preferred leader.
func (b *testbed) keyOn(m *machine, topic, prefix string) coordinatorKey {
	states, count := b.leaders.snapshot(), b.leaders.count(topic)
	for i := range 1000 {
		name, hash := fmt.Sprint(prefix, i), int32(0)
		for _, c := range name {
			hash = 31*hash + c // Java's String.hashCode
		}
		if p := (partition{topic, hash % count}); hash >= 0 && states[p].Replicas[0] == m.id {
			return coordinatorKey{name, p}
		}
	}
	b.t.Fatalf("broker %d is the preferred leader of no partition of %s", m.id, topic)
	return coordinatorKey{}
}
