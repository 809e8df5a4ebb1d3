package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/quorum"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/protocol"
)

// quorumView is the state of the controller quorum as a broker reports it.
type quorumView struct {
	finding *Finding // nil if the quorum is healthy
	active  bool     // a controller is active, or the state is unknown
	nodes   []kmsg.DescribeQuorumResponseNode
	// lagging lists the voters that are down or behind.
	lagging []string
	// leader is the active controller, and reportsProblems is true if it serves DescribeProblems.
	leader          int32
	reportsProblems bool
	// through is the address of the broker that described the quorum if the first broker is isolated, and otherwise empty.
	through string
}

// inspectQuorum returns the state of the quorum. If it finds a problem, it checks again after a second, because a newly elected controller has not
// been contacted by the other voters yet.
func inspectQuorum(ctx context.Context, c *conn.Cluster) quorumView {
	access := c.Access
	access.Timeout = conn.ResponseTimeout
	described, err := access.QuorumThroughBrokers(ctx)
	recheck := time.Now().Add(time.Second)
	// The bootstrap broker is queried after another broker has succeeded, so that an election does not make it look isolated.
	isolated := func() bool {
		if err != nil || described.Address == c.Bootstrap {
			return false
		}
		start, timeout := time.Now(), access.PeerTimeout()
		_, _, err := conn.QuorumFrom(ctx, c.Bootstrap, false, timeout, access.ConnectOptions()...)
		// A timeout alone may only mean that the broker is slow.
		return errors.As(err, new(*failure.NoController)) && (time.Since(start) < timeout || bootstrapFenced(ctx, c, described.Address))
	}
	found, cutOff := evaluateQuorum(described.Quorum, err), isolated()
	switch {
	case found.finding == nil || denied(err):
		recheck = time.Time{}
	case err != nil && found.active && conn.WithoutQuorum(ctx, c.Bootstrap, access.ConnectOptions()...):
		return quorumView{active: true} // Apache Kafka before 2.8 does not even serve DescribeCluster.
	}
	if !recheck.IsZero() && clock.Sleep(ctx, time.Until(recheck)) {
		if err == nil {
			access.Brokers = []string{described.Address}
		}
		described, err = access.QuorumThroughBrokers(ctx)
		if !found.active {
			cutOff = isolated()
		}
		found = evaluateQuorum(described.Quorum, err)
	}
	if cutOff {
		found.through = described.Address
	}
	return found
}

// bootstrapFenced reports whether the broker at peer lists the bootstrap broker as fenced.
func bootstrapFenced(ctx context.Context, c *conn.Cluster, peer string) bool {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := conn.Send[*kmsg.DescribeClusterResponse](ctx, peer, conn.ResponseTimeout, req, c.Access.ConnectOptions()...)
	return err == nil && slices.ContainsFunc(resp.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool {
		return b.IsFenced && kafka.HostPort(b.Host, uint16(b.Port)) == c.Bootstrap
	})
}

// quorumThrough describes the quorum through a broker.
func quorumThrough(ctx context.Context, c *conn.Cluster, address string) quorumView {
	resp, _, err := conn.QuorumFrom(ctx, address, false, conn.ResponseTimeout, c.Access.ConnectOptions()...)
	return evaluateQuorum(resp, err)
}

// evaluateQuorum evaluates the outcome of DescribeQuorum. A cluster that still uses ZooKeeper has no quorum to check.
func evaluateQuorum(resp *kmsg.DescribeQuorumResponse, err error) quorumView {
	var none *failure.NoController
	if errors.As(err, &none) {
		f := &Finding{
			Of: OfControllers, Problem: "no controller is active", Partitions: []string{}, degraded: true,
			Meaning: "brokers keep serving with their last known metadata, but metadata cannot change, and partitions get no new leader if a broker fails",
			Remedy:  "start a majority of the controllers. If they are running, check their logs for a full disk, an expired certificate or a network failure",
			Advice:  []advice.Advice{{Step: advice.ShowControllers}},
			Kind:    string(problem.NoActiveController),
		}
		if none.Said != "" {
			f.Problem += " (" + none.Said + ")"
		}
		return quorumView{finding: f}
	}
	if errors.Is(err, failure.ErrOnZooKeeper) {
		return quorumView{active: true}
	}
	if err != nil {
		f := unknown(OfControllers, "no broker described the quorum", "a controller is active, down or has a problem", err)
		f.degraded = true
		return quorumView{active: true, finding: &f}
	}
	return viewOf(resp)
}

// viewOf evaluates the active controller's description of the quorum.
func viewOf(resp *kmsg.DescribeQuorumResponse) quorumView {
	status := &quorum.Status{}
	quorum.FillStatus(status, &resp.Topics[0].Partitions[0], nil, time.Now())
	found, behind := quorumView{active: true, nodes: resp.Nodes}, quorum.LaggingVoters(status, time.Now())
	found.leader, found.reportsProblems = int32(status.Leader), protocol.ServesOwnRequest(&resp.UnknownTags, protocol.KeyDescribeProblems)
	if found.lagging = behind; len(behind) == 0 {
		return found
	}
	current, margin := len(status.Voters)-len(behind), "one more failure loses the quorum"
	if spare := current - (len(status.Voters)/2 + 1); spare > 0 {
		margin = fmt.Sprintf("the quorum is lost after %d more failures", spare+1)
	} else if spare < 0 {
		margin = "that is less than a majority, so metadata changes can stall"
	}
	found.finding = &Finding{
		Of: OfControllers, Problem: quorum.DescribeLagging(behind), Partitions: []string{}, degraded: true,
		Meaning: fmt.Sprintf("controller %d is active and %d of %d controllers are up to date; %s", status.Leader, current, len(status.Voters), margin),
		Remedy:  "start the stopped controllers. If one is running, check its log and /health for a full disk or a network failure",
		Advice:  []advice.Advice{{Step: advice.ShowQuorum}},
		Kind:    string(problem.ControllerDown),
	}
	return found
}

// dedicatedControllers returns the dedicated controllers: the quorum nodes that are not among brokers.
func (v *quorumView) dedicatedControllers(brokers []cluster.BrokerInfo) []cluster.BrokerInfo {
	var others []cluster.BrokerInfo
	for _, n := range v.nodes {
		isBroker := slices.ContainsFunc(brokers, func(b cluster.BrokerInfo) bool { return b.ID == n.NodeID })
		if !isBroker && len(n.Listeners) > 0 {
			others = append(others, cluster.BrokerInfo{ID: n.NodeID, Host: n.Listeners[0].Host, Port: int32(n.Listeners[0].Port)})
		}
	}
	return others
}

// checkBrokerStates reports the brokers that are not up, and the brokers that are no longer registered but still have replicas.
func (h *Report) checkBrokerStates(brokers []cluster.BrokerInfo, topics kadm.TopicDetails) {
	leads, hosts := map[int32][]string{}, map[int32][]string{}
	widest := 0 // the highest replication factor
	up := map[int32]bool{}
	for _, b := range brokers {
		up[b.ID] = b.State == cluster.BrokerUp
	}
	for _, p := range partitionsWhere(topics, func(p kadm.PartitionDetail) bool {
		widest = max(widest, len(p.Replicas))
		return slices.ContainsFunc(p.Replicas, func(id int32) bool { return !up[id] })
	}) {
		leads[p.Leader] = append(leads[p.Leader], topicpart.Name(p.Topic, p.Partition))
		for _, r := range p.Replicas {
			hosts[r] = append(hosts[r], topicpart.Name(p.Topic, p.Partition))
		}
	}
	for _, b := range brokers {
		if b.State == cluster.BrokerUp {
			h.Brokers = append(h.Brokers, b.ID)
			delete(hosts, b.ID)
			continue
		}
		if h.Missing = append(h.Missing, b.ID); b.State == cluster.BrokerFenced {
			h.fenced = append(h.fenced, b.ID)
		}
		h.add(brokerFinding(&b, leads[b.ID], hosts[b.ID]))
		delete(hosts, b.ID)
	}
	for _, id := range slices.Sorted(maps.Keys(hosts)) {
		h.Missing = append(h.Missing, id)
		f := Finding{
			Of: OfBroker, Problem: fmt.Sprintf("broker %d has replicas but is not registered", id), Partitions: hosts[id], degraded: true,
			Meaning: "these partitions have fewer available replicas than their replication factor",
			Remedy:  "start the broker, or start another one that can take over its replicas",
			Kind:    string(problem.BrokerDown),
		}
		if widest <= len(h.Brokers) {
			f.Remedy, f.Advice = "start the broker, or reassign its replicas", []advice.Advice{{Step: advice.EmptyBroker, Broker: id}}
		}
		h.add(f)
	}
	slices.Sort(h.Missing)
}

func brokerFinding(b *cluster.BrokerInfo, leads, hosts []string) Finding {
	f := Finding{Of: OfBroker, Partitions: hosts, Meaning: fmt.Sprintf("%d partitions are under-replicated", len(hosts)),
		Remedy: "start the broker; if it is running, check its log", Kind: string(problem.BrokerDown), degraded: len(hosts) > 0}
	if len(hosts) == 1 {
		f.Meaning = "1 partition is under-replicated"
	}
	switch b.State {
	case cluster.BrokerSilent:
		f.Problem = fmt.Sprintf("broker %d is not responding at %s", b.ID, b.Address())
		if len(leads) > 0 {
			f.Partitions, f.Meaning = leads, "the partitions that it leads cannot be read or written until it recovers or the controller elects new leaders"
		}
	case cluster.BrokerFenced:
		f.Problem = fmt.Sprintf("broker %d is running but fenced", b.ID)
		f.Remedy = "wait if the broker has just started; otherwise check its log and /ready on its kvorum.metrics.listener to see what it is waiting for"
		f.Kind = string(problem.BrokerFenced)
	default:
		f.Problem = fmt.Sprintf("broker %d is down", b.ID)
	}
	if len(hosts) == 0 {
		f.Partitions, f.Meaning = []string{}, "the broker has no replicas and cannot host new ones"
		if !b.Answers() {
			f.Remedy = "start the broker, or unregister it if it is permanently removed"
			f.Advice = []advice.Advice{{Step: advice.Unregister, Broker: b.ID}}
		}
	}
	return f
}

// isolatedFinding reports that the broker at address cannot reach the active controller, although another broker can.
func isolatedFinding(address string, brokers []cluster.BrokerInfo, leader int32) Finding {
	name := "the broker at " + address
	if i := slices.IndexFunc(brokers, func(b cluster.BrokerInfo) bool { return b.Address() == address }); i >= 0 {
		name = fmt.Sprintf("broker %d", brokers[i].ID)
	}
	return Finding{
		Of: OfBroker, Problem: name + " cannot reach the active controller", Partitions: []string{}, degraded: true,
		Meaning: fmt.Sprintf("other brokers reach controller %d, which is active; this broker serves outdated metadata and cannot forward changes", leader),
		Remedy:  "check the broker's log and its network connection to the controllers; do not restart or recover the controllers",
		Kind:    string(problem.BrokerIsolated),
	}
}
