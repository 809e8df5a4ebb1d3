package balancer

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
)

// These limit a pinList. The oldest pins are dropped first.
const (
	maxPins             = 10_000
	maxPinnedPartitions = 1_000_000
)

// pin restricts the planning of partitions for a while. It is immutable.
type pin struct {
	partitions []statetable.Partition
	atMs       int64
	// frozen also forbids the moves off lost and decommissioned brokers, which other pins allow.
	frozen bool
	// brokers are the brokers that a departure left.
	brokers []kafka.BrokerID
}

// pinList holds pins, oldest first. Its elements are never overwritten, so a task can read a part of it off the loop.
type pinList struct {
	pins       []pin
	partitions int
}

// add appends a pin, and drops the pins that are older than lifeMs or exceed the limits.
func (l *pinList) add(p pin, lifeMs int64) {
	if len(p.partitions) > 0 {
		l.pins, l.partitions = append(l.pins, p), l.partitions+len(p.partitions)
	}
	for len(l.pins) > 0 && (l.pins[0].atMs < p.atMs-lifeMs || len(l.pins) > maxPins || l.partitions > maxPinnedPartitions) {
		l.pins, l.partitions = l.pins[1:], l.partitions-len(l.pins[0].partitions)
	}
}

// since returns the pins that were added after a time.
func (l *pinList) since(ms int64) []pin {
	if i := slices.IndexFunc(l.pins, func(p pin) bool { return p.atMs > ms }); i >= 0 {
		return l.pins[i:]
	}
	return nil
}

// ClientChanged informs the balancer of the records that a client's request has applied. The caller must then call Step.
func (b *Balancer) ClientChanged(nowMs int64, request kmsg.Key, records []record.Message) {
	b.in.NowMs = nowMs
	var reassigned []statetable.Partition
	replan := false
	for _, m := range records {
		switch r := m.Record.(type) {
		case *record.PartitionChangeRecord:
			if request == kmsg.AlterPartitionAssignments {
				reassigned = append(reassigned, statetable.Partition{Topic: r.TopicID, Partition: r.PartitionID})
			}
		case *record.PartitionRecord: // a restored topic can have replicas on a broker that is being decommissioned
			replan = replan || slices.ContainsFunc(r.Replicas, b.stored.isDraining)
		case *record.ConfigRecord:
			replan = replan || r.Name == config.BalancerExclude || r.Name == config.BalancerLeaderRacks
			b.noteThrottleChange(r)
		}
	}
	if len(reassigned) > 0 {
		b.pins.add(pin{partitions: reassigned, atMs: nowMs}, b.settings.pinMs())
	}
	if replan || len(reassigned) > 0 {
		b.invalidatePlan(b.settings.sampleMs())
	}
}

func (b *Balancer) noteThrottleChange(r *record.ConfigRecord) {
	switch r.Name {
	case balancerstate.LeaderRate, balancerstate.FollowerRate:
		b.staleRates, b.view = true, nil
	case balancerstate.LeaderReplicas, balancerstate.FollowerReplicas:
		marked := r.Value != nil && slices.ContainsFunc(strings.Split(*r.Value, ","), balancerstate.OwnsThrottledReplica)
		if marked || slices.ContainsFunc(b.stored.moves.Entries, func(m move) bool { return m.Value.Topic == r.ResourceName }) {
			b.staleTopics = append(b.staleTopics, r.ResourceName)
		}
	}
}
