package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/disklimit"
	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/internal/problem"
	"kvorum/protocol/errcode"
)

// checkDisks finds failed log directories and disks that are low on space. kvorum and Apache Kafka 3.3 or later report disk usage. configs has the configs of
// each broker. offline lists the brokers with a failed log directory.
func (h *Report) checkDisks(ctx context.Context, c *conn.Cluster, brokers []cluster.BrokerInfo, configs []map[string]string) (offline []int32) {
	dirs, failed := make([][]kmsg.DescribeLogDirsResponseDir, len(brokers)), make([]error, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		if b.State == cluster.BrokerUp { // checkBrokerStates reports the others.
			dirs[i], failed[i] = conn.LogDirs(ctx, b.Address(), c.Access.Timeout, c.Access.ConnectOptions()...)
		}
	})
	for i, b := range brokers {
		for j := range dirs[i] {
			if f := diskFinding(b.ID, &dirs[i][j], diskLimits(configs[i])); f != nil {
				h.add(*f)
			}
		}
		if slices.ContainsFunc(dirs[i], func(d kmsg.DescribeLogDirsResponseDir) bool { return d.ErrorCode != 0 }) {
			offline = append(offline, b.ID)
		}
	}
	h.add(unknownOnBrokers(brokers, failed, "log directories", "a disk has failed or is low on space")...)
	return offline
}

// diskLimits returns the limits in a node's configs, and the defaults for those that it has not disclosed.
func diskLimits(configs map[string]string) diskspace.Limits {
	values := disklimit.Defaults()
	for name := range values {
		if value, ok := configs[name]; ok && !config.HasPlaceholder(value) {
			values[name] = value
		}
	}
	return disklimit.Parse(values)
}

// diskFinding returns the finding for one log directory, or nil if the directory is healthy.
func diskFinding(broker int32, d *kmsg.DescribeLogDirsResponseDir, limits diskspace.Limits) *Finding {
	if err := errcode.Code(d.ErrorCode).Err(); err != nil {
		return &Finding{
			Of: OfBroker, Problem: fmt.Sprintf("log directory %s of broker %d is offline", d.Dir, broker), Partitions: []string{},
			Meaning: "the replicas in this directory cannot be read or written",
			Remedy:  "check the broker's log, repair or replace the disk, and restart the broker",
			Kind:    string(problem.LogDirOffline),
		}
	}
	if !disklimit.Low(d, limits) {
		return nil
	}
	p := problem.BrokerLowOnSpace(broker, disklimit.DescribeFree(d), d.Dir)
	return &Finding{
		Kind: string(p.Kind), Of: OfBroker, Partitions: []string{}, Problem: p.Summary, Meaning: p.Impact, Remedy: p.Remedy, Brokers: p.Brokers,
		Advice: []advice.Advice{{Step: advice.TrimTopics}, {Step: advice.MovePartitions}, {Step: advice.LeadElsewhere, Broker: broker}},
	}
}
