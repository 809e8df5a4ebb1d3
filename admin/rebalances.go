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

	"kvorum/broker/group/past"
	"kvorum/internal/sorting"
	"kvorum/protocol"
)

// GroupRebalance is one time that the members of a group got other partitions.
type GroupRebalance struct {
	TimeMs int64 `json:"time_ms"`
	// Epoch is the generation of a classic group, else the epoch of the assignment.
	Epoch   int32  `json:"epoch"`
	Members int    `json:"members"`
	Reason  string `json:"reason"` // for people
	// Causes are the first ones of what Reason tells, MoreCauses counts the others.
	Causes     []GroupCause `json:"causes"`
	MoreCauses int          `json:"more_causes,omitempty"`
}

// GroupCause is one thing for which a group rebalances. Kind is member_joined, member_left,
// session_timeout, rebalance_timeout, member_changed, member_asked, topics_changed,
// assignor_changed, config_changed, protocol_changed, coordinator_changed or write_failed.
type GroupCause struct {
	Kind       string `json:"kind"`
	Member     string `json:"member_id,omitempty"`
	InstanceID string `json:"instance_id,omitempty"`
	ClientID   string `json:"client_id,omitempty"`
	Host       string `json:"host,omitempty"`
	Detail     string `json:"detail,omitempty"`
}

// addRebalances adds why groups have rebalanced, which kvorum's coordinators tell; those of others
// pass over the question. Who does not answer has nothing to tell.
func (c *Cluster) addRebalances(ctx context.Context, groups []Group) {
	byCoordinator := map[int32][]string{}
	for _, g := range groups {
		byCoordinator[g.Coordinator] = append(byCoordinator[g.Coordinator], g.Name)
	}
	var asking sync.WaitGroup
	for id, names := range byCoordinator {
		asking.Go(func() {
			req := kmsg.NewPtrDescribeGroupsRequest()
			req.Groups = names
			req.UnknownTags.Set(protocol.TagRebalances, nil)
			answer, err := c.client.Broker(int(id)).Request(ctx, req)
			if err != nil {
				return
			}
			for _, d := range answer.(*kmsg.DescribeGroupsResponse).Groups {
				i := slices.IndexFunc(groups, func(g Group) bool { return g.Name == d.Group })
				if i >= 0 && groups[i].Coordinator == id { // each element is one goroutine's
					groups[i].Rebalances = rebalancesOf(&d.UnknownTags)
				}
			}
		})
	}
	asking.Wait()
}

func rebalancesOf(tags *kmsg.Tags) []GroupRebalance {
	text, ok := protocol.Tagged(tags, protocol.TagRebalances)
	var told []past.Rebalance
	if !ok || json.Unmarshal(text, &told) != nil {
		return nil
	}
	all := make([]GroupRebalance, len(told))
	for i, r := range told {
		all[i] = GroupRebalance{TimeMs: r.AtMs, Epoch: r.Epoch, Members: r.Members, Reason: r.Reason(), Causes: []GroupCause{}, MoreCauses: r.More}
		for _, c := range r.Causes {
			all[i].Causes = append(all[i].Causes, GroupCause{string(c.Why), c.Member, c.Instance, c.ClientID, c.Host, c.Detail})
		}
	}
	return all
}

// lookAtGroups warns of groups that rebalance again and again, and names who makes them. Only
// kvorum's brokers tell that.
func (h *Health) lookAtGroups(ctx context.Context, c *Cluster, brokers []BrokerInfo) {
	ctx, cancel := c.within(ctx)
	defer cancel()
	told := make([][]past.Circle, len(brokers))
	eachBroker(brokers, func(i int, b *BrokerInfo) {
		if b.State != BrokerUp {
			return // which is a finding itself
		}
		req := kmsg.NewPtrListGroupsRequest()
		req.StatesFilter = []string{"none"} // the list itself is not wanted
		req.UnknownTags.Set(protocol.TagRebalances, nil)
		answer, err := c.client.Broker(int(b.ID)).Request(ctx, req)
		if err != nil {
			return
		}
		if text, ok := protocol.Tagged(&answer.(*kmsg.ListGroupsResponse).UnknownTags, protocol.TagRebalances); ok {
			_ = json.Unmarshal(text, &told[i]) // what cannot be read is of a newer broker
		}
	})
	all := slices.Concat(told...)
	sorting.By(all, func(a, b past.Circle) int { return strings.Compare(a.Group, b.Group) })
	for _, circle := range all {
		h.Warnings = append(h.Warnings, circleFinding(&circle))
	}
}

func circleFinding(c *past.Circle) Finding {
	f := Finding{
		Of: OfGroups, Problem: fmt.Sprintf("group %s rebalances in circles", c.Group), Partitions: []string{},
		Meaning: fmt.Sprintf("%d times since %s, %d of them for %s, which %s; its members read less meanwhile, or nothing",
			c.Rebalances, time.UnixMilli(c.SinceMs).Format(time.TimeOnly), c.Blamed, c.Cause.Who(), c.Cause.Did()),
		Advice: []Advice{{Step: ShowRebalances}},
	}
	switch {
	case c.Cause.Why == past.TooSlow, c.Cause.Why == past.Left && (c.Returns || strings.Contains(c.Cause.Detail, "poll timeout")):
		f.Remedy = "it takes longer with what one poll returns than max.poll.interval.ms: raise that, or lower max.poll.records"
	case c.Cause.Why == past.TimedOut:
		f.Remedy = "its process or network stands still for longer than the session timeout, or it dies without a word and is started again: " +
			"its own log tells which. For long pauses raise session.timeout.ms, with the newer protocols the group's config"
	case c.Cause.Why == past.Changed:
		f.Remedy = "it subscribes to something else each time: keep its topics, or give each program a group of its own"
	case c.Cause.Why == past.Asked:
		f.Remedy = "it leads the group and wants to assign anew: its own log should say why"
	default:
		f.Remedy = "it joins and leaves: keep one consumer open and poll it, instead of a new one each time; if it crashes, its own log should say why"
	}
	return f
}
