package health

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/disklimit"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/internal/diskspace"
	"kvorum/internal/problem"
)

// checkControllerDisks finds dedicated controllers that are low on disk space. It skips Apache Kafka controllers, which do not report disk usage,
// and controllers that this client cannot reach, which report their disks through the brokers. Combined nodes are checked as brokers.
func checkControllerDisks(ctx context.Context, c *conn.Cluster, controllers []cluster.BrokerInfo) []Finding {
	found := make([]*Finding, len(controllers))
	conn.EachBroker(controllers, func(i int, b *cluster.BrokerInfo) {
		if d := conn.ControllerDisk(ctx, b.Address(), c.Access.ConnectOptions()...); d != nil {
			configs := rawconfigs.ConfigsOf(ctx, c, b.ID, b.Address(), disklimit.MinFreeKey, disklimit.ReserveKey)
			found[i] = controllerDiskFinding(b.ID, d, diskLimits(configs))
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
	p := problem.ControllerLowOnSpace(controller, disklimit.DescribeFree(d), d.Dir)
	return &Finding{Kind: string(p.Kind), Of: OfControllers, Partitions: []string{}, Problem: p.Summary, Meaning: p.Impact, Remedy: p.Remedy, Brokers: p.Brokers}
}
