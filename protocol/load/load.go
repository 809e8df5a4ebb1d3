// Package load defines the JSON documents of DescribeLoad, the kvorum-specific request for a broker's disk usage, traffic and produce latency, and the
// Snapshot in which the active controller combines the responses of all brokers for the balancer.
//
//kvorum:pure
package load

import (
	"fmt"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
)

// Limits on a request and its response.
const (
	// MaxQueryPartitions limits the partitions that a query lists. A client that needs more requests all partitions.
	MaxQueryPartitions = 10_000
	// MaxQueryBytes limits the document of a request. It is enough for MaxQueryPartitions.
	MaxQueryBytes = 1 << 20
	// MaxReportBytes is the largest response that the controller reads. It is enough for about 200,000 replicas on one broker.
	MaxReportBytes = 32 << 20
	// maxReportValues limits the list elements and fields of a report, and therefore the memory that decoding it can use.
	maxReportValues = 2_000_000
)

// SmoothingMs is the time constant of the rates. It is long enough that a burst of a few seconds does not make the balancer move partitions.
const SmoothingMs = 5 * 60 * 1000

// UnknownBytes is the capacity of a log directory whose disk could not be measured.
const UnknownBytes = -1

// Key identifies a partition.
type Key struct {
	Topic     kafka.TopicID     `json:"topic"`
	Partition kafka.PartitionID `json:"partition"`
}

// Query is the document of a request. The zero Query requests only the log directories and the latency.
type Query struct {
	// All requests every replica of the broker. Otherwise, the report lists only the replicas of Partitions.
	All        bool  `json:"all,omitempty"`
	Partitions []Key `json:"partitions,omitempty"`
}

// ParseQuery decodes the document of a request and checks its limits.
func ParseQuery(document []byte) (q Query, err error) {
	if err := jsondoc.Request(MaxQueryBytes).Decode(document, &q); err != nil {
		return Query{}, err
	}
	if len(q.Partitions) > MaxQueryPartitions {
		return Query{}, fmt.Errorf("the query lists %d partitions, and the limit is %d; request all partitions instead", len(q.Partitions), MaxQueryPartitions)
	}
	return q, nil
}

// Report is the document of a response.
type Report struct {
	// Broker is the ID of the responding broker.
	Broker kafka.BrokerID `json:"broker"`
	Dirs   []Dir          `json:"dirs"`
	// Topics omits a replica whose size is unknown, such as one in an offline directory.
	Topics  []Topic `json:"topics,omitempty"`
	Latency Latency `json:"latency"`
}

// ParseReport decodes the document of a response and checks that its figures are usable.
func ParseReport(document []byte) (r Report, err error) {
	limits := jsondoc.Request(MaxReportBytes)
	limits.Elements = maxReportValues
	if err := limits.Decode(document, &r); err != nil {
		return Report{}, err
	}
	for _, t := range r.Topics {
		for _, p := range t.Replicas {
			if p.Dir < 0 || p.Dir >= len(r.Dirs) {
				return Report{}, fmt.Errorf("partition %d of topic %s is in log directory %d, but the report has %d", p.Partition, t.ID, p.Dir, len(r.Dirs))
			}
			if min(p.Bytes, p.SkippedBytes, p.ProduceRate, p.FetchRate, p.FollowerFetchRate, p.LeaderMs) < 0 || p.SkippedBytes > p.Bytes {
				return Report{}, fmt.Errorf("partition %d of topic %s has an impossible size or rate", p.Partition, t.ID)
			}
		}
	}
	return r, nil
}

// Dir describes a log directory. Directories on the same file system each report the whole file system.
type Dir struct {
	Path string `json:"path"`
	// ID is zero if the report comes from DescribeLogDirs.
	ID kafka.DirectoryID `json:"id"`
	// TotalBytes and UsableBytes are UnknownBytes if the disk could not be measured. UsableBytes is 0 if the disk has run out of inodes.
	// In a DescribeLoad response, it includes the removed replicas whose files await deletion. Otherwise, the balancer would see no effect of its moves
	// for file.delete.delay.ms, and would keep moving replicas off the disk.
	TotalBytes  int64 `json:"total_bytes"`
	UsableBytes int64 `json:"usable_bytes"`
	Offline     bool  `json:"offline,omitempty"`
	// Cordoned is true if the directory accepts no new replicas (cordoned.log.dirs).
	Cordoned bool `json:"cordoned,omitempty"`
}

// Topic lists a broker's replicas of one topic.
type Topic struct {
	ID       kafka.TopicID `json:"id"`
	Replicas []Replica     `json:"replicas"`
}

// Replica describes one replica. Rates are in bytes per second, exclude replication, and are exponentially weighted averages with the time constant
// SmoothingMs. They cover only the time that was observed, so a new partition has its full rate within seconds.
type Replica struct {
	Partition kafka.PartitionID `json:"p"`
	// Dir is an index into the broker's log directories.
	Dir int `json:"dir,omitempty"`
	// Bytes is the size of the local segments. It excludes remote storage.
	Bytes int64 `json:"bytes,omitempty"`
	// SkippedBytes is the part of Bytes that a new replica would not copy, because it starts after the last segment in remote storage.
	SkippedBytes int64 `json:"skipped,omitempty"`
	// ProduceRate and FetchRate are the rates of appends and of consumer fetches during the time in which this replica was the leader. LeaderMs is that
	// time, weighted like the rates. A former leader therefore still reports the partition's rates, with a weight that fades.
	ProduceRate int64 `json:"in,omitempty"`
	FetchRate   int64 `json:"out,omitempty"`
	LeaderMs    int64 `json:"leader_ms,omitempty"`
	// FollowerFetchRate is the rate at which consumers fetch from this replica as a follower (KIP-392). It is 0 on the leader.
	FollowerFetchRate int64 `json:"follower_out,omitempty"`
}

// Latency summarizes the time that a broker took for recent Produce requests, including the wait for the in-sync replicas. Quota delays, which follow
// the response, do not count.
type Latency struct {
	// WindowMs is the period that the figures cover. It reaches back to an earlier DescribeLoad request that is at least five seconds old, or to the
	// start of the broker.
	WindowMs int64 `json:"window_ms"`
	// Requests is the number of requests in the window. If it is 0, the percentiles are unknown.
	Requests int64 `json:"requests"`
	// The percentiles are rounded up by at most an eighth.
	P50Micros int64 `json:"p50_us"`
	P99Micros int64 `json:"p99_us"`
}
