//go:build processes

package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
	"kvorum/protocol/balancer"
)

// skewedTopic starts with all its replicas on one broker, so that the balancer has a plan throughout the upgrade.
const (
	skewedTopic      = "skewed"
	skewedPartitions = 30
)

// rollWithBalancer is like roll, with a balancer that evaluates many times during each restart. The balancer must write nothing in the default mode.
// After the upgrade, it must balance the cluster in auto mode.
func (r *releaseCluster) rollWithBalancer() {
	r.NoError(cluster.CreateAssignedTopic(r.ctx, r.producer, skewedTopic, slices.Repeat([][]int32{{r.Brokers[0].ID}}, skewedPartitions)))
	for _, n := range r.Controllers {
		// The brokers share the machine's disk, which may be fuller than the default threshold allows.
		n.AddProperties(r.t, map[string]string{"kvorum.balancer.interval.ms": "100", "kvorum.balancer.disk.threshold.percent": "99"})
	}
	r.roll()
	r.Install(cluster.Binary(r.t))
	const blame = "kvorum metadata blame /topics/" + skewedTopic
	if out := r.Must(r.ctx, blame); strings.Contains(out, balancer.Principal) {
		r.t.Errorf("the balancer moved partitions in advise mode:\n%s", out)
	}
	r.Must(r.ctx, "kvorum cluster config set kvorum.balancer.mode=auto")
	r.Await(r.ctx, blame, balancer.Principal)
	r.NoError(cluster.Until(r.ctx, waitTimeout, func(ctx context.Context) error {
		topics, err := kadm.NewClient(r.producer).ListTopics(ctx, skewedTopic)
		leaders := map[int32]int{}
		topics.EachPartition(func(p kadm.PartitionDetail) { leaders[p.Leader]++ })
		if err == nil && slices.ContainsFunc(r.Brokers, func(b *cluster.Node) bool { return leaders[b.ID] == 0 }) {
			err = fmt.Errorf("%s has %v leaders by broker", skewedTopic, leaders)
		}
		return err
	}))
}
