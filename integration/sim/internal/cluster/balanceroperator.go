package cluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/moves"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/balancer"
	"kvorum/quorum/controller"
	quorum "kvorum/quorum/core"
)

// This file holds what an operator does in a cluster with the balancer. The operator sends each request once, and it may be lost.

// operate sends a request of the operator to the active controller, if there is one.
func (w *World) operate(clientID string, body kmsg.Request, respond func(kmsg.Response)) {
	c := w.activeController()
	if c == nil {
		return
	}
	w.Net.Send(network.Client, c.node(), func() {
		w.lastRequest++
		w.requests[w.lastRequest] = &controllerRequest{from: network.Client, answer: respond}
		c.inbox = append(c.inbox, quorum.Request{
			ID: w.lastRequest, Caller: controller.Caller{Principal: moves.Operator, ClientID: clientID, Host: "127.0.0.1"}, Body: body, DeadlineMs: w.Now + 2000,
		})
	})
}

// alter sends an AlterBalancer request. Pause and Resume ignore the broker.
func (g *balancing) alter(action balancer.Action, b *Broker) {
	g.w.Tracef("operator: %s (broker %d)", action, b.ID)
	change := balancer.Change{Action: action}
	if action != balancer.Pause && action != balancer.Resume {
		change.Broker = new(int32(b.ID))
	}
	document, err := json.Marshal(change)
	must(err)
	g.w.operate(moves.ClientID(action, b.ID), protocol.NewDocumentRequest(protocol.KeyAlterBalancer, "balancer", document), func(r kmsg.Response) {
		var result balancer.Result
		if resp, ok := r.(*protocol.DocumentResponse); ok && json.Unmarshal(resp.Document, &result) == nil && result.Changed {
			g.w.Event("balancer accepted " + string(action))
		}
	})
}

// alterUntil sends an action and returns the function that sends its opposite.
func (g *balancing) alterUntil(begin, end balancer.Action, b *Broker) func() {
	g.alter(begin, b)
	return func() { g.alter(end, b) }
}

// decommission starts to drain a broker, and in half of the cases returns the function that cancels the decommission. A run completes at most one.
func (g *balancing) decommission(b *Broker, f fault.Fault) (cancel func()) {
	if g.leaving != nil {
		b = g.leaving // an earlier request was canceled, rejected or lost
	}
	if !b.mayLeave(g.lost) {
		return nil
	}
	g.leaving = b
	if g.alter(balancer.StartDecommission, b); f.B%2 == 0 {
		return nil
	}
	return func() {
		if b.InService() {
			g.alter(balancer.CancelDecommission, b)
		}
	}
}

// alterConfigs applies one operation to configs of a resource, which are given as pairs of a name and a value.
func (g *balancing) alterConfigs(kind kmsg.ConfigResourceType, name string, op kmsg.IncrementalAlterConfigOp, pairs ...string) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for pair := range slices.Chunk(pairs, 2) {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Op: op, Value: &pair[1]})
	}
	req.Resources = append(req.Resources, r)
	g.w.operate("", req, func(kmsg.Response) {})
}

// setMode sets the balancer's configs.
func (g *balancing) setMode(mode balancer.Mode) {
	g.w.Tracef("operator: mode %s", mode)
	plan := g.w.Plan.Balancer
	g.alterConfigs(kmsg.ConfigResourceTypeBroker, "", kmsg.IncrementalAlterConfigOpSet,
		"kvorum.balancer.mode", string(mode),
		"kvorum.balancer.interval.ms", strconv.Itoa(balancerIntervalMs),
		"kvorum.balancer.broker.down.ms", strconv.Itoa(brokerDownMs),
		"kvorum.balancer.max.moves", strconv.Itoa(plan.MaxMoves),
		"kvorum.balancer.max.moves.per.broker", strconv.Itoa(plan.MaxMovesPerBroker))
}

// throttle sets a rate on a broker and throttles its replica of a partition. The operator either adds to the topic's lists or overwrites them, and in half of
// the cases returns the function that deletes all these configs, as kafka-reassign-partitions.sh --verify does.
func (g *balancing) throttle(b *Broker, name kafka.TopicPartition) (remove func()) {
	g.w.Tracef("operator: throttles %s on broker %d", name, b.ID)
	apply := func(rateOp, listOp kmsg.IncrementalAlterConfigOp) {
		rate, entry := "1000000", fmt.Sprintf("%d:%d", name.Partition, b.ID)
		g.alterConfigs(kmsg.ConfigResourceTypeBroker, fmt.Sprint(b.ID), rateOp,
			"leader.replication.throttled.rate", rate, "follower.replication.throttled.rate", rate)
		g.alterConfigs(kmsg.ConfigResourceTypeTopic, name.Topic, listOp,
			"leader.replication.throttled.replicas", entry, "follower.replication.throttled.replicas", entry)
	}
	apply(kmsg.IncrementalAlterConfigOpSet, []kmsg.IncrementalAlterConfigOp{kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpAppend}[g.rnd.IntN(2)])
	if g.rnd.IntN(2) == 0 {
		return nil
	}
	return func() { apply(kmsg.IncrementalAlterConfigOpDelete, kmsg.IncrementalAlterConfigOpDelete) }
}

// reassignRandomly replaces one replica of a partition, without changing the replication factor.
func (g *balancing) reassignRandomly(name kafka.TopicPartition) {
	replicas := moves.Target(PartitionIn(g.w.Latest(), name))
	others := slices.DeleteFunc(g.w.destinations(), func(id kafka.BrokerID) bool { return slices.Contains(replicas, id) })
	if len(others) > 0 && len(replicas) > 0 {
		replicas[g.rnd.IntN(len(replicas))] = others[g.rnd.IntN(len(others))]
		g.w.reassign(name, replicas)
	}
}

// takeOver cancels one of the balancer's moves, replaces it, or cancels it and immediately requests the same target.
func (g *balancing) takeOver(name kafka.TopicPartition) {
	switch g.rnd.IntN(3) {
	case 0:
		g.w.reassign(name, nil)
	case 1:
		g.reassignRandomly(name)
	default:
		g.w.reassign(name, nil)
		g.w.reassign(name, moves.Target(PartitionIn(g.w.Latest(), name)))
	}
}
