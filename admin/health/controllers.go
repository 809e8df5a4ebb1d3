package health

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/disklimit"
	"kvorum/internal/diskspace"
)

// checkControllerDisks finds dedicated controllers that are low on disk space. It skips Apache Kafka controllers, which do not report disk usage,
// and controllers that this client cannot reach. Combined nodes are checked as brokers.
func checkControllerDisks(ctx context.Context, c *conn.Cluster, controllers []cluster.BrokerInfo) []Finding {
	found := make([]*Finding, len(controllers))
	conn.EachBroker(controllers, func(i int, b *cluster.BrokerInfo) {
		if d := conn.ControllerDisk(ctx, b.Address(), c.Access.ConnectOptions()...); d != nil {
			found[i] = controllerDiskFinding(b.ID, d, diskLimits(ctx, c, b))
		}
	})
	var all []Finding
	for _, f := range found {
		if f != nil {
			all = append(all, *f)
		}
	}
	return all
}

// controllerDiskFinding returns the finding for a controller's disk, or nil if the disk has enough space.
func controllerDiskFinding(controller int32, d *kmsg.DescribeLogDirsResponseDir, limits diskspace.Limits) *Finding {
	f := diskFinding(controller, d, limits)
	if f == nil {
		return nil
	}
	return &Finding{
		Of: OfControllers, Partitions: []string{},
		Problem: fmt.Sprintf("controller %d is low on disk space: %s for %s", controller, disklimit.DescribeFree(d), d.Dir),
		Meaning: "the controller gives up leadership and falls behind, or will soon; metadata changes require a majority of controllers that can write",
		Remedy:  "free up disk space or enlarge the disk; the controller resumes automatically",
		Runbook: "docs/operate/repair.md#controller-disk-full",
	}
}
