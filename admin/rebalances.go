package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/rebalancelog"
)

// GroupRebalance describes one rebalance of a group.
type GroupRebalance struct {
	TimeMs int64 `json:"time_ms"`
	// Epoch is the generation of a classic group, or the assignment epoch of other groups.
	Epoch   int32  `json:"epoch"`
	Members int    `json:"members"`
	Reason  string `json:"reason"` // human-readable summary
	// Causes lists the first causes of the rebalance, and MoreCauses counts the rest.
	Causes     []GroupCause `json:"causes"`
	MoreCauses int          `json:"more_causes,omitempty"`
}

// GroupCause is one cause of a rebalance. Kind is member_joined, member_left, session_timeout, rebalance_timeout, member_changed, member_asked,
// topics_changed, assignor_changed, config_changed, protocol_changed, coordinator_changed or write_failed.
type GroupCause struct {
	Kind       string `json:"kind"`
	Member     string `json:"member_id,omitempty"`
	InstanceID string `json:"instance_id,omitempty"`
	ClientID   string `json:"client_id,omitempty"`
	Host       string `json:"host,omitempty"`
	Detail     string `json:"detail,omitempty"`
}

// addRebalances adds each group's rebalance history. Only kvorum coordinators report it; others ignore the request tag. Failed requests are ignored.
func (c *Cluster) addRebalances(ctx context.Context, groups []Group) {
	byCoordinator := map[int32][]string{}
	for _, g := range groups {
		byCoordinator[g.Coordinator] = append(byCoordinator[g.Coordinator], g.Name)
	}
	var wg sync.WaitGroup
	for id, names := range byCoordinator {
		wg.Go(func() {
			req := kmsg.NewPtrDescribeGroupsRequest()
			req.Groups = names
			req.UnknownTags.Set(protocol.TagRebalances, nil)
			resp, err := c.client.Broker(int(id)).Request(ctx, req)
			if err != nil {
				return
			}
			for _, d := range resp.(*kmsg.DescribeGroupsResponse).Groups {
				i := slices.IndexFunc(groups, func(g Group) bool { return g.Name == d.Group })
				if i >= 0 && groups[i].Coordinator == id { // each element is written by only one goroutine
					groups[i].Rebalances = rebalancesOf(&d.UnknownTags)
				}
			}
		})
	}
	wg.Wait()
}

func rebalancesOf(tags *kmsg.Tags) []GroupRebalance {
	text, ok := protocol.Tagged(tags, protocol.TagRebalances)
	var reported []rebalancelog.Rebalance
	if !ok || json.Unmarshal(text, &reported) != nil {
		return nil
	}
	all := make([]GroupRebalance, len(reported))
	for i, r := range reported {
		all[i] = GroupRebalance{TimeMs: r.AtMs, Epoch: r.Epoch, Members: r.Members, Reason: r.Reason(), Causes: []GroupCause{}, MoreCauses: r.More}
		for _, c := range r.Causes {
			all[i].Causes = append(all[i].Causes, GroupCause{string(c.Why), c.Member, c.Instance, c.ClientID, c.Host, c.Detail})
		}
	}
	return all
}

// checkGroups warns about groups that rebalance repeatedly and names the responsible member. Only kvorum brokers report this.
func (h *Health) checkGroups(ctx context.Context, c *Cluster, brokers []BrokerInfo) {
	ctx, cancel := c.within(ctx)
	defer cancel()
	reported := make([][]rebalancelog.RebalanceLoop, len(brokers))
	eachBroker(brokers, func(i int, b *BrokerInfo) {
		if b.State != BrokerUp {
			return // checkBrokerStates reports it
		}
		req := kmsg.NewPtrListGroupsRequest()
		req.StatesFilter = []string{"none"} // only the tag is needed, not the groups
		req.UnknownTags.Set(protocol.TagRebalances, nil)
		resp, err := c.client.Broker(int(b.ID)).Request(ctx, req)
		if err != nil {
			return
		}
		if text, ok := protocol.Tagged(&resp.(*kmsg.ListGroupsResponse).UnknownTags, protocol.TagRebalances); ok {
			_ = json.Unmarshal(text, &reported[i]) // an unreadable report is from a newer broker
		}
	})
	all := slices.Concat(reported...)
	slices.SortFunc(all, func(a, b rebalancelog.RebalanceLoop) int { return strings.Compare(a.Group, b.Group) })
	for _, circle := range all {
		h.Warnings = append(h.Warnings, rebalanceLoopFinding(&circle))
	}
}

func rebalanceLoopFinding(c *rebalancelog.RebalanceLoop) Finding {
	f := Finding{
		Of: OfGroups, Problem: fmt.Sprintf("group %s is rebalancing repeatedly", c.Group), Partitions: []string{},
		Meaning: fmt.Sprintf("%d rebalances since %s, %d of them caused by %s, which %s; consumption slows or stops during a rebalance",
			c.Rebalances, time.UnixMilli(c.SinceMs).Format(time.TimeOnly), c.Blamed, c.Cause.MemberName(), c.Cause.Description()),
		Advice: []Advice{{Step: ShowRebalances}},
	}
	switch {
	case c.Cause.Why == rebalancelog.RebalanceTimeout, c.Cause.Why == rebalancelog.Left && (c.Returns || strings.Contains(c.Cause.Detail, "poll timeout")):
		f.Remedy = "the consumer takes longer than max.poll.interval.ms to process the records of one poll: raise max.poll.interval.ms or lower max.poll.records"
	case c.Cause.Why == rebalancelog.TimedOut:
		f.Remedy = "the consumer's process or network stalls for longer than the session timeout, or the consumer crashes and restarts: check its log. For long " +
			"pauses, raise session.timeout.ms (a group config with the newer protocols)"
	case c.Cause.Why == rebalancelog.Changed:
		f.Remedy = "the consumer keeps changing its subscription: keep its topics fixed, or give each application its own group"
	case c.Cause.Why == rebalancelog.LeaderRequested:
		f.Remedy = "the consumer is the group leader and keeps requesting a new assignment: check its log for the reason"
	default:
		f.Remedy = "the consumer keeps joining and leaving: reuse one consumer instead of creating a new one for each poll; if it crashes, check its log"
	}
	return f
}
