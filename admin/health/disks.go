package health

import (
	"context"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/disklimit"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/protocol/errcode"
)

// checkDisks finds failed log directories and disks that are low on space. kvorum and Apache Kafka 3.3 or later report disk usage. A broker that
// does not report it, or not to this client, causes no finding. offline lists the brokers with a failed log directory.
func checkDisks(ctx context.Context, c *conn.Cluster, brokers []cluster.BrokerInfo) (all []Finding, offline []int32) {
	found, failed := make([][]Finding, len(brokers)), make([]bool, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		if b.State != cluster.BrokerUp {
			return // checkBrokerStates reports it
		}
		dirs := conn.LogDirs(ctx, b.Address(), c.Access.Timeout, c.Access.ConnectOptions()...)
		if len(dirs) == 0 {
			return
		}
		limits := diskLimits(ctx, c, b)
		for j := range dirs {
			if f := diskFinding(b.ID, &dirs[j], limits); f != nil {
				found[i] = append(found[i], *f)
			}
			failed[i] = failed[i] || dirs[j].ErrorCode != 0
		}
	})
	for i, f := range found {
		if all = append(all, f...); failed[i] {
			offline = append(offline, brokers[i].ID)
		}
	}
	return all, offline
}

func diskLimits(ctx context.Context, c *conn.Cluster, b *cluster.BrokerInfo) diskspace.Limits {
	values := disklimit.Defaults()
	reported := rawconfigs.ConfigsOf(ctx, c, b.ID, b.Address(), disklimit.MinFreeKey, disklimit.ReserveKey)
	maps.DeleteFunc(reported, func(_, value string) bool { return config.HasPlaceholder(value) })
	maps.Copy(values, reported)
	return disklimit.Parse(values)
}

// diskFinding returns the finding for one log directory, or nil if the directory is healthy.
func diskFinding(broker int32, d *kmsg.DescribeLogDirsResponseDir, limits diskspace.Limits) *Finding {
	if err := errcode.Code(d.ErrorCode).Err(); err != nil {
		return &Finding{
			Of: OfBroker, Problem: fmt.Sprintf("log directory %s of broker %d is offline", d.Dir, broker), Partitions: []string{},
			Meaning: "the replicas in this directory cannot be read or written",
			Remedy:  "check the broker's log, repair or replace the disk, and restart the broker",
			Runbook: "docs/operate/repair.md#broker-disk-failure",
		}
	}
	if !disklimit.Low(d, limits) {
		return nil
	}
	return &Finding{
		Of: OfBroker, Partitions: []string{},
		Problem: fmt.Sprintf("broker %d is low on disk space: %s for log directory %s", broker, disklimit.DescribeFree(d), d.Dir),
		Meaning: "the broker rejects produce requests, or will soon, and its follower replicas fall behind",
		Remedy: "enlarge the disk or free up space: delete topics, records or other files, shorten retention, or reassign replicas; until then, move leadership " +
			"to other brokers",
		Advice:  []advice.Advice{{Step: advice.TrimTopics}, {Step: advice.MovePartitions}, {Step: advice.LeadElsewhere, Broker: broker}},
		Runbook: "docs/operate/repair.md#broker-disk-full",
	}
}
