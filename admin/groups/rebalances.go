package groups

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
	"kvorum/protocol/rebalancelog"
)

// Rebalance describes one rebalance of a group.
type Rebalance struct {
	TimeMs int64 `json:"time_ms"`
	// Epoch is the generation of a classic group, or the assignment epoch of other groups.
	Epoch   int32  `json:"epoch"`
	Members int    `json:"members"`
	Reason  string `json:"reason"` // human-readable summary
	// Causes lists the first causes of the rebalance, and MoreCauses counts the rest.
	Causes     []Cause `json:"causes"`
	MoreCauses int     `json:"more_causes,omitempty"`
}

// Cause is one cause of a rebalance. Kind is member_joined, member_left, session_timeout, rebalance_timeout, member_changed, member_asked,
// topics_changed, assignor_changed, config_changed, protocol_changed, coordinator_changed or write_failed.
type Cause struct {
	Kind       string `json:"kind"`
	Member     string `json:"member_id,omitempty"`
	InstanceID string `json:"instance_id,omitempty"`
	ClientID   string `json:"client_id,omitempty"`
	Host       string `json:"host,omitempty"`
	Detail     string `json:"detail,omitempty"`
}

// addRebalances adds each group's rebalance history. Only kvorum coordinators report it; others ignore the request tag. Failed requests are ignored.
func addRebalances(ctx context.Context, c *conn.Cluster, groups []Group) {
	byCoordinator := map[int32][]string{}
	for _, g := range groups {
		byCoordinator[g.Coordinator] = append(byCoordinator[g.Coordinator], g.Name)
	}
	var wg sync.WaitGroup
	for id, names := range byCoordinator {
		wg.Go(func() {
			req := kmsg.NewPtrDescribeGroupsRequest()
			req.Groups = names
			req.UnknownTags.Set(owntag.Rebalances, nil)
			resp, err := c.Client.Broker(int(id)).Request(ctx, req)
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

func rebalancesOf(tags *kmsg.Tags) []Rebalance {
	text, ok := protocol.Tagged(tags, owntag.Rebalances)
	var reported []rebalancelog.Rebalance
	if !ok || jsondoc.Decode(text, &reported) != nil {
		return nil
	}
	all := make([]Rebalance, len(reported))
	for i, r := range reported {
		all[i] = Rebalance{TimeMs: r.AtMs, Epoch: r.Epoch, Members: r.Members, Reason: r.Reason(), Causes: []Cause{}, MoreCauses: r.More}
		for _, c := range r.Causes {
			all[i].Causes = append(all[i].Causes, Cause{string(c.Why), c.Member, c.Instance, c.ClientID, c.Host, c.Detail})
		}
	}
	return all
}
