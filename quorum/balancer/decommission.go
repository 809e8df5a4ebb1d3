package balancer

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// maxFinishedDecommissions limits the entries that keep decommissioned brokers from registering again. The oldest is dropped first.
const maxFinishedDecommissions = 256

// Census describes the replicas that a decommission has to move.
type Census struct {
	replicas, leaderless int
	// factor is the highest replication factor on the broker and on the brokers that are already being drained. topic is a topic that has it.
	factor int
	topic  string
}

// TakeCensus returns the census that an AlterBalancer request needs, or nil if it needs none. It visits every partition, and is safe to call on any
// goroutine. A topic that is created between the census and the decision can block the decommission, but does not make it unsafe.
func TakeCensus(im *image.Image, req *protocol.DocumentRequest) *Census {
	change, err := readChange(req)
	if err != nil || change.Action != api.StartDecommission {
		return nil
	}
	var s stored
	s.readOperatorEntries(im)
	c, id := &Census{}, kafka.BrokerID(*change.Broker)
	for topic := range im.TopicsByName("") {
		for _, part := range topic.Partitions() {
			hosted := slices.Contains(part.Replicas, id)
			if hosted {
				c.replicas++
			}
			if hosted && part.Leader == kafka.NoLeader {
				c.leaderless++
			}
			if factor := len(part.Replicas) - len(part.Removing); factor > c.factor && (hosted || slices.ContainsFunc(part.Replicas, s.isDraining)) {
				c.factor, c.topic = factor, topic.Name
			}
		}
	}
	return c
}

func (b *Balancer) startDecommission(in controller.Input, id kafka.BrokerID, c *Census, result *api.Result) ([]record.Message, *errcode.Error) {
	result.Replicas, result.Bytes = c.replicas, b.replicaBytes(id, c.replicas)
	if _, started := balancerstate.Decommissions.Get(in.Image, id); started {
		return nil, nil
	}
	broker := in.Image.Broker(id)
	if broker == nil && c.replicas == 0 {
		return nil, errcode.New(errcode.BrokerIDNotRegistered, "Broker %d is not registered and has no replicas.", id)
	}
	remaining := 0
	for other := range in.Image.Brokers() {
		if other.ID != id && !b.stored.isDraining(other.ID) && !b.isLost(other.ID) {
			remaining++
		}
	}
	switch {
	case remaining < c.factor:
		return nil, errcode.New(errcode.InvalidReplicationFactor, "Topic %s has a replication factor of %d, but only %s would remain. "+
			"Add a broker, or lower the replication factor.", c.topic, c.factor, count(remaining, "broker", "brokers"))
	case remaining == 0:
		return nil, errcode.New(errcode.InvalidReplicationFactor, "No other broker would remain.")
	}
	result.Warnings = b.decommissionWarnings(in, id, c)
	d := balancerstate.Decommission{Principal: shortened(in.Caller.Principal), StartedMs: in.WallMs(), Replicas: c.replicas}
	return []record.Message{balancerstate.Decommissions.Put(id, withIdentity(d, broker))}, nil
}

// replicaBytes returns the size of a broker's replicas, if the last evaluation saw as many replicas as the broker has now.
func (b *Balancer) replicaBytes(id kafka.BrokerID, replicas int) int64 {
	if replicas == 0 {
		return 0
	}
	if b.evaluation != nil && b.evaluates() {
		for _, broker := range b.evaluation.brokers {
			if broker.ID == int32(id) && broker.Replicas == replicas {
				return broker.ReplicaBytes
			}
		}
	}
	return api.Unknown
}

func (b *Balancer) decommissionWarnings(in controller.Input, id kafka.BrokerID, c *Census) (warnings []string) {
	if c.leaderless > 0 {
		warnings = append(warnings, fmt.Sprintf("%s no leader to copy from, so the decommission cannot finish yet",
			count(c.leaderless, "partition on the broker has", "partitions on the broker have")))
	}
	if slices.Contains(in.Settings.VoterIDs, kafka.NodeID(id)) {
		warnings = append(warnings, fmt.Sprintf("node %d remains a voter of the controller quorum, so keep it running or remove it from the quorum", id))
	}
	for _, h := range b.assessment.holds {
		if c.replicas > 0 && !slices.Contains(h.Brokers, int32(id)) && h.Kind != api.HoldQuorum {
			warnings = append(warnings, "no replica moves while this applies: "+describeHold(h, in.NowMs))
		}
	}
	return warnings
}

// withIdentity records the process and the directories of a broker, unless it is not registered.
func withIdentity(d balancerstate.Decommission, broker *image.Broker) balancerstate.Decommission {
	if broker != nil {
		d.Incarnation, d.Directories = broker.IncarnationID, broker.Directories
	}
	return d
}

// finishDecommissions unregisters the drained brokers, and forgets the decommissions of IDs that are in use again.
//
// A broker that was empty in a current evaluation is still empty. The evaluation began after the decommission did, no replica is placed on the broker
// from then on, and restoring a topic on it invalidates the evaluation.
func (b *Balancer) finishDecommissions() {
	for _, e := range b.stored.decommissions.Entries {
		switch id := e.Key; {
		case e.Value.Finished():
			if b.in.Image.Broker(id) != nil && b.mayWrite() {
				b.write(string(balance.Drain), kmsg.BrokerRegistration, []record.Message{balancerstate.Decommissions.Delete(id)})
			}
		case b.evaluationIsCurrent() && b.isEmpty(id) && !b.stored.paused() && b.mayWrite():
			b.unregister(id, e.Value)
		}
	}
}

func (b *Balancer) unregister(id kafka.BrokerID, d balancerstate.Decommission) {
	broker := b.in.Image.Broker(id)
	d = withIdentity(d, broker)
	d.FinishedMs = b.in.WallMs()
	records := []record.Message{balancerstate.Decommissions.Put(id, d)}
	if broker != nil {
		records = append(records, record.Message{Record: &record.UnregisterBrokerRecord{BrokerID: id, BrokerEpoch: broker.Epoch}})
	}
	type entry = statetable.Entry[kafka.BrokerID, balancerstate.Decommission]
	finished := slices.DeleteFunc(slices.Clone(b.stored.decommissions.Entries), func(e entry) bool { return !e.Value.Finished() })
	if len(finished) >= maxFinishedDecommissions {
		oldest := slices.MinFunc(finished, func(a, b entry) int { return cmp.Compare(a.Value.FinishedMs, b.Value.FinishedMs) })
		records = append(records, balancerstate.Decommissions.Delete(oldest.Key))
	}
	if b.write(string(balance.Drain), kmsg.UnregisterBroker, records) {
		b.advancedMs = b.in.NowMs
		b.loop.Info("balancer: decommission completed, the broker is unregistered and can be stopped", "broker", id)
	}
}
