package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/problem"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
	"kvorum/protocol/rebalancelog"
)

// checkGroups returns warnings about groups that rebalance repeatedly and names the responsible member. Only kvorum brokers report this.
func checkGroups(ctx context.Context, c *conn.Cluster, brokers []cluster.BrokerInfo) (warnings []Finding, timedOut bool, err error) {
	late, failed := make([]bool, len(brokers)), make([]error, len(brokers))
	reported := make([][]rebalancelog.RebalanceLoop, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		if b.State != cluster.BrokerUp {
			return // checkBrokerStates reports it
		}
		req := kmsg.NewPtrListGroupsRequest()
		req.StatesFilter = []string{"none"} // only the tag is needed, not the groups
		req.UnknownTags.Set(owntag.Rebalances, nil)
		start := time.Now()
		resp, err := c.Client.Broker(int(b.ID)).Request(ctx, req)
		if err != nil {
			late[i] = time.Since(start) >= conn.ResponseTimeout // franz-go can report its own timeout as a dead connection.
			failed[i] = fmt.Errorf("broker %d: %w", b.ID, err)
			return
		}
		if text, ok := protocol.Tagged(&resp.(*kmsg.ListGroupsResponse).UnknownTags, owntag.Rebalances); ok {
			failed[i] = jsondoc.Decode(text, &reported[i])
		}
	})
	all := slices.Concat(reported...)
	slices.SortFunc(all, func(a, b rebalancelog.RebalanceLoop) int { return strings.Compare(a.Group, b.Group) })
	for _, circle := range all {
		warnings = append(warnings, rebalanceLoopFinding(&circle))
	}
	return warnings, slices.Contains(late, true), cmp.Or(failed...)
}

func rebalanceLoopFinding(c *rebalancelog.RebalanceLoop) Finding {
	f := Finding{
		Of: OfGroups, Problem: fmt.Sprintf("group %s is rebalancing repeatedly", c.Group), Partitions: []string{},
		Meaning: fmt.Sprintf("%d rebalances since %s, %d of them caused by %s, which %s; consumption slows or stops during a rebalance",
			c.Rebalances, time.UnixMilli(c.SinceMs).Format(time.TimeOnly), c.Blamed, c.Cause.MemberName(), c.Cause.Description()),
		Advice: []advice.Advice{{Step: advice.ShowRebalances}},
		Kind:   string(problem.RebalanceLoop),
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
