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
}

// lookAtQuorum finds the controllers, and what is wrong with them. It looks twice if
// something is: one that has just become active has not heard of the others yet.
func (c *Cluster) lookAtQuorum(ctx context.Context) quorumView {
	found := c.askForControllers(ctx)
	if found.wrong != nil && clock.Rest(ctx, time.Second) {
		found = c.askForControllers(ctx)
	}
	return found
}

// askForControllers asks a broker for the controllers, through the active one. What other
// answers than of the quorum mean, such as of a cluster that still runs on ZooKeeper,
// is nothing that is wrong.
func (c *Cluster) askForControllers(ctx context.Context) quorumView {
	resp, _, err := quorumFrom(ctx, c.access.Brokers[0], false, patience, c.access.reach()...)
	var none *NoController
	if errors.As(err, &none) {
		f := &Finding{
			Of: OfControllers, Problem: "no controller is active", Partitions: []string{},
			Meaning: "brokers serve by the last metadata that they have; nothing can be created or changed, and a broker that dies is not replaced as leader",
			Remedy:  "start the controllers, of which a majority has to run, with room on their disks",
			Advice:  []Advice{{Step: ShowQuorum}},
		}
		if none.Said != "" {
			f.Problem += " (" + none.Said + ")"
		}
		return quorumView{wrong: f}
	}
	if err != nil {
		return quorumView{active: true}
	}
	status := &QuorumStatus{}
	status.fill(&resp.Topics[0].Partitions[0], nil, time.Now())
	found, behind := quorumView{active: true, nodes: resp.Nodes}, status.behind(time.Now())
	found.leader, found.reportsProblems = int32(status.Leader), protocol.ServesOwnRequest(&resp.UnknownTags, protocol.KeyDescribeProblems)
	if len(behind) == 0 {
		return found
	}
	found.wrong = &Finding{
		Of: OfControllers, Problem: "controllers are behind or gone: " + strings.Join(behind, ", "), Partitions: []string{},
		Meaning: fmt.Sprintf("%d of %d follow, and without a majority none is active", len(status.Voters)-len(behind), len(status.Voters)),
		Remedy:  "start those that are gone. One that runs and stays behind may have a full disk, which its log and /health name",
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
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			leads[p.Leader] = append(leads[p.Leader], nameOfPartition(p.Topic, p.Partition))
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
		h.Missing = append(h.Missing, b.ID)
		h.Findings = append(h.Findings, brokerFinding(&b, leads[b.ID], keeps[b.ID]))
		delete(keeps, b.ID)
	}
	for _, id := range slices.Sorted(maps.Keys(keeps)) {
		h.Missing = append(h.Missing, id)
		h.Findings = append(h.Findings, Finding{
			Of: OfBroker, Problem: fmt.Sprintf("broker %d is not registered and has replicas", id), Partitions: keeps[id],
			Meaning: "these partitions have fewer copies than asked for",
			Remedy:  "start the broker, or give them other replicas",
			Advice:  []Advice{{Step: MovePartitions}},
		})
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
