package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/protocol"
)

// quorumView is what a broker tells of the controllers.
type quorumView struct {
	wrong  *Finding // nil if nothing is
	active bool     // one is, or nobody can tell
	nodes  []kmsg.DescribeQuorumResponseNode
	// leader is the active controller, and reportsProblems is true if it serves DescribeProblems.
	leader          int32
	reportsProblems bool
	// through is the address of the broker that described the quorum if the first broker is isolated, and otherwise empty.
	through string
}

// lookAtQuorum finds the controllers, and what is wrong with them. It looks twice if
// something is: one that has just become active has not heard of the others yet.
func (c *Cluster) lookAtQuorum(ctx context.Context) quorumView {
	seed := c.access.Brokers[0]
	found := c.askForControllers(ctx, seed)
	if found.wrong == nil || !clock.Rest(ctx, time.Second) {
		return found
	}
	var other describedQuorum
	if !found.active {
		other, _ = c.access.quorumElsewhere(ctx)
	}
	// The first broker is asked last, so that an election in the meantime does not make it look isolated.
	if found = c.askForControllers(ctx, seed); !found.active && other.quorum != nil {
		found = viewOf(other.quorum)
		found.through = other.address
	}
	return found
}

// askForControllers asks a broker for the controllers, through the active one. What other
// answers than of the quorum mean, such as of a cluster that still runs on ZooKeeper,
// is nothing that is wrong.
func (c *Cluster) askForControllers(ctx context.Context, address string) quorumView {
	resp, _, err := quorumFrom(ctx, address, false, patience, c.access.reach()...)
	var none *NoController
	if errors.As(err, &none) {
		f := &Finding{
			Of: OfControllers, Problem: "no controller is active", Partitions: []string{},
			Meaning: "brokers serve by the last metadata that they have; nothing can be created or changed, and a broker that dies is not replaced as leader",
			Remedy:  "start a majority of the controllers, with free space on their disks",
			Advice:  []Advice{{Step: ShowControllers}},
		}
		if none.Said != "" {
			f.Problem += " (" + none.Said + ")"
		}
		return quorumView{wrong: f}
	}
	if err != nil {
		return quorumView{active: true}
	}
	return viewOf(resp)
}

// viewOf evaluates the active controller's description of the quorum.
func viewOf(resp *kmsg.DescribeQuorumResponse) quorumView {
	status := &QuorumStatus{}
	status.fill(&resp.Topics[0].Partitions[0], nil, time.Now())
	found, behind := quorumView{active: true, nodes: resp.Nodes}, status.behind(time.Now())
	found.leader, found.reportsProblems = int32(status.Leader), protocol.ServesOwnRequest(&resp.UnknownTags, protocol.KeyDescribeProblems)
	if len(behind) == 0 {
		return found
	}
	current, margin := len(status.Voters)-len(behind), "one more failure loses the quorum"
	if spare := current - (len(status.Voters)/2 + 1); spare > 0 {
		margin = fmt.Sprintf("the quorum is lost after %d more failures", spare+1)
	}
	found.wrong = &Finding{
		Of: OfControllers, Problem: "controllers are behind or gone: " + strings.Join(behind, ", "), Partitions: []string{},
		Meaning: fmt.Sprintf("controller %d is active and %d of %d controllers are up to date; %s", status.Leader, current, len(status.Voters), margin),
		Remedy:  "start the stopped controllers. If one is running, check its log and /health for a full disk or a network failure",
		Advice:  []Advice{{Step: ShowQuorum}},
	}
	return found
}

// beside are the controllers that are no brokers.
func (v *quorumView) beside(brokers []BrokerInfo) []BrokerInfo {
	var others []BrokerInfo
	for _, n := range v.nodes {
		isBroker := slices.ContainsFunc(brokers, func(b BrokerInfo) bool { return b.ID == n.NodeID })
		if !isBroker && len(n.Listeners) > 0 {
			others = append(others, BrokerInfo{ID: n.NodeID, Host: n.Listeners[0].Host, Port: int32(n.Listeners[0].Port)})
		}
	}
	return others
}

// lookAtBrokers finds the brokers that do not do their work, and those that nobody
// knows any more and that still have replicas.
func (h *Health) lookAtBrokers(brokers []BrokerInfo, topics kadm.TopicDetails) {
	leads, keeps := map[int32][]string{}, map[int32][]string{}
	widest := 0 // the highest replication factor
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			leads[p.Leader] = append(leads[p.Leader], nameOfPartition(p.Topic, p.Partition))
			widest = max(widest, len(p.Replicas))
			for _, r := range p.Replicas {
				keeps[r] = append(keeps[r], nameOfPartition(p.Topic, p.Partition))
			}
		}
	}
	for _, b := range brokers {
		if b.State == BrokerUp {
			h.Brokers = append(h.Brokers, b.ID)
			delete(keeps, b.ID)
			continue
		}
		if h.Missing = append(h.Missing, b.ID); b.State == BrokerFenced {
			h.fenced = append(h.fenced, b.ID)
		}
		h.Findings = append(h.Findings, brokerFinding(&b, leads[b.ID], keeps[b.ID]))
		delete(keeps, b.ID)
	}
	for _, id := range slices.Sorted(maps.Keys(keeps)) {
		h.Missing = append(h.Missing, id)
		f := Finding{
			Of: OfBroker, Problem: fmt.Sprintf("broker %d is not registered and has replicas", id), Partitions: keeps[id],
			Meaning: "these partitions have fewer copies than asked for",
			Remedy:  "start the broker, or start another one that can take over its replicas",
		}
		if widest <= len(h.Brokers) {
			f.Remedy, f.Advice = "start the broker, or reassign its replicas", []Advice{{Step: EmptyBroker, Broker: id}}
		}
		h.Findings = append(h.Findings, f)
	}
	slices.Sort(h.Missing)
}

func brokerFinding(b *BrokerInfo, leads, keeps []string) Finding {
	f := Finding{Of: OfBroker, Partitions: keeps, Meaning: "its partitions have fewer copies than asked for",
		Remedy: "start it; if it runs, see what its log says"}
	switch b.State {
	case BrokerSilent:
		f.Problem = fmt.Sprintf("broker %d does not answer at %s", b.ID, b.address())
		if len(leads) > 0 {
			f.Partitions, f.Meaning = leads, "what it leads can be neither written nor read until it is back, or a controller gives it another leader"
		}
	case BrokerFenced:
		f.Problem = fmt.Sprintf("broker %d runs and is fenced", b.ID)
		f.Remedy = "wait if it has just been started; else its log and /ready of its kvorum.metrics.listener say what it waits for"
	default:
		f.Problem = fmt.Sprintf("broker %d is down", b.ID)
	}
	if len(keeps) == 0 {
		f.Partitions, f.Meaning = []string{}, "it has no replicas, and can take none"
		if !b.Answers() {
			f.Remedy = "start it, or if it is gone for good, let the cluster forget it"
			f.Advice = []Advice{{Step: Unregister, Broker: b.ID}}
		}
	}
	return f
}
