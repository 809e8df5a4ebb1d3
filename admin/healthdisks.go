package admin

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/protocol/errcode"
)

// checkDisks finds failed log directories and disks that are low on space. kvorum and Apache Kafka 3.3 or later report disk usage. A broker that
// does not report it, or not to this client, causes no finding. offline lists the brokers with a failed log directory.
func (c *Cluster) checkDisks(ctx context.Context, brokers []BrokerInfo) (all []Finding, offline []int32) {
	found, failed := make([][]Finding, len(brokers)), make([]bool, len(brokers))
	eachBroker(brokers, func(i int, b *BrokerInfo) {
		if b.State != BrokerUp {
			return // checkBrokerStates reports it
		}
		dirs := logDirs(ctx, b.address(), c.access.Timeout, c.access.connectOptions()...)
		if len(dirs) == 0 {
			return
		}
		limits := c.diskLimits(ctx, b)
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

// logDirs returns a node's log directories without their partitions, or nil if the request fails.
func logDirs(ctx context.Context, address string, timeout time.Duration, more ...kgo.Opt) []kmsg.DescribeLogDirsResponseDir {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // empty requests no topics; nil would request all
	resp, err := sendRequest[*kmsg.DescribeLogDirsResponse](ctx, address, timeout, req, more...)
	if err != nil || resp.ErrorCode != 0 {
		return nil
	}
	return resp.Dirs
}

// The configs for a broker's disk limits. Apache Kafka brokers do not have them and are checked against the defaults.
const minFreeKey, reserveKey = "kvorum.disk.min.free.bytes", "kvorum.disk.reserve.bytes"

func defaultLimits() map[string]string {
	values := map[string]string{}
	for _, name := range []string{minFreeKey, reserveKey} {
		if key, ok := config.Lookup(config.ScopeNode, name); ok {
			values[name] = key.Default.Text
		}
	}
	return values
}

func limitsOf(values map[string]string) diskspace.Limits {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(values[name], 10, 64) // 0 means no limit
		return n
	}
	return diskspace.Limits{MinFree: number(minFreeKey), Reserve: number(reserveKey)}
}

func (c *Cluster) diskLimits(ctx context.Context, b *BrokerInfo) diskspace.Limits {
	values := defaultLimits()
	reported := c.configsOf(ctx, b, minFreeKey, reserveKey)
	maps.DeleteFunc(reported, func(_, value string) bool { return config.HasPlaceholder(value) })
	maps.Copy(values, reported)
	return limitsOf(values)
}

// configsOf returns the named configs of a broker. Configs that the broker does not report are omitted.
func (c *Cluster) configsOf(ctx context.Context, b *BrokerInfo, names ...string) map[string]string {
	resp, err := sendRequest[*kmsg.DescribeConfigsResponse](ctx, b.address(), c.access.Timeout, brokerConfigsRequest(b.ID, names...), c.access.connectOptions()...)
	if err != nil {
		return nil
	}
	return configValues(resp)
}

func brokerConfigsRequest(broker int32, names ...string) *kmsg.DescribeConfigsRequest {
	req, r := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(broker)), names
	req.Resources = append(req.Resources, r)
	return req
}

// configValues returns the non-null config values in a response.
func configValues(resp *kmsg.DescribeConfigsResponse) map[string]string {
	values := map[string]string{}
	for _, r := range resp.Resources {
		for _, f := range r.Configs {
			if f.Value != nil {
				values[f.Name] = *f.Value
			}
		}
	}
	return values
}

// diskFinding returns the finding for one log directory, or nil if the directory is healthy.
func diskFinding(broker int32, d *kmsg.DescribeLogDirsResponseDir, limits diskspace.Limits) *Finding {
	if err := errcode.Code(d.ErrorCode).Err(); err != nil {
		return &Finding{
			Of: OfBroker, Problem: fmt.Sprintf("log directory %s of broker %d is offline", d.Dir, broker), Partitions: []string{},
			Meaning: "the replicas in this directory cannot be read or written",
			Remedy:  "check the broker's log, repair or replace the disk, and restart the broker",
		}
	}
	if d.TotalBytes <= 0 || d.UsableBytes < 0 {
		return nil
	}
	limits = limits.On(d.TotalBytes)
	if need := limits.Resume() + limits.Reserve; d.UsableBytes >= max(need, 1) {
		return nil
	}
	return &Finding{
		Of: OfBroker, Partitions: []string{},
		Problem: fmt.Sprintf("broker %d is low on disk space: %s for log directory %s", broker, freeOf(d), d.Dir),
		Meaning: "the broker rejects produce requests, or will soon, and its follower replicas fall behind",
		Remedy: "enlarge the disk or free up space: delete topics, records or other files, shorten retention, or reassign replicas; until then, move leadership " +
			"to other brokers",
		Advice: []Advice{{Step: TrimTopics}, {Step: MovePartitions}, {Step: LeadElsewhere, Broker: broker}},
	}
}

// freeOf describes the free space on a disk.
func freeOf(d *kmsg.DescribeLogDirsResponseDir) string {
	free := fmt.Sprintf("%s of %s free", diskspace.Size(d.UsableBytes), diskspace.Size(d.TotalBytes))
	if d.UsableBytes == 0 {
		free += " (or out of inodes: see `df -i`)"
	}
	return free
}
