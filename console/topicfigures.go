package console

import (
	"cmp"
	"math"
	"strconv"
	"strings"

	"kvorum/admin/topics"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

const cleanupPolicyKey, retentionMsKey, retentionBytesKey = "cleanup.policy", "retention.ms", "retention.bytes"

const (
	recordsNote = "Records is the end offset minus the start offset. It also counts transaction markers, aborted records and records that compaction " +
		"has removed, so a consumer of a transactional or compacted topic receives fewer."
	figuresNote = recordsNote + " Size is the disk space of all replicas, without tiered storage. A dash means that a broker is unavailable, or that you " +
		"lack DESCRIBE on the cluster (size) or DESCRIBE_CONFIGS on the topic."
)

// topicFigures holds the key figures of a topic, which the list and the topic's own page share.
type topicFigures struct {
	// Records is the sum of the partitions' offset ranges, or -1 if no leader reported one.
	Records           int64 `json:"records"`
	RecordsIncomplete bool  `json:"records_incomplete,omitempty"`
	// Bytes is the total size of all replicas, or -1 if no broker reported it.
	Bytes           int64 `json:"bytes"`
	BytesIncomplete bool  `json:"bytes_incomplete,omitempty"`
	// The effective configs are nil if they are unknown. A retention of -1 is unlimited.
	CleanupPolicy  *string `json:"cleanup_policy"`
	RetentionMs    *int64  `json:"retention_ms"`
	RetentionBytes *int64  `json:"retention_bytes"`
}

func (f *topicFigures) countRecords(partitions []topics.Partition) {
	f.Records = -1
	for i := range partitions {
		if p := &partitions[i]; p.Start != nil && p.End != nil {
			f.Records = max(f.Records, 0) + max(*p.End-*p.Start, 0)
		} else {
			f.RecordsIncomplete = true
		}
	}
}

func (f *topicFigures) sumSizes(partitions []topics.Partition, reported []topics.ReplicaSize) {
	f.Bytes = -1
	for _, r := range reported {
		f.Bytes = max(f.Bytes, 0) + r.Bytes
	}
	replicas := 0
	for i := range partitions {
		replicas += len(partitions[i].Replicas)
	}
	f.BytesIncomplete = len(reported) < replicas
}

func (f *topicFigures) setRetention(configs map[string]string) {
	number := func(key string) *int64 {
		if n, err := strconv.ParseInt(strings.TrimSpace(configs[key]), 10, 64); err == nil {
			return &n
		}
		return nil
	}
	if policy, known := configs[cleanupPolicyKey]; known {
		f.CleanupPolicy = &policy
	}
	f.RetentionMs, f.RetentionBytes = number(retentionMsKey), number(retentionBytesKey)
}

// policy returns the cleanup policy for display.
func (f *topicFigures) policy() string {
	if f.CleanupPolicy == nil {
		return "-"
	}
	return cmp.Or(*f.CleanupPolicy, "none")
}

// deletes reports whether the retention limits apply. Without the delete policy, brokers ignore them.
func (f *topicFigures) deletes() bool { return strings.Contains(f.policy(), "delete") }

// retainedMs returns the age at which records are deleted: math.MaxInt64 if they never are, and -1 if it is unknown.
func (f *topicFigures) retainedMs() int64 {
	switch {
	case f.RetentionMs == nil:
		return -1
	case *f.RetentionMs < 0 || !f.deletes():
		return math.MaxInt64
	}
	return *f.RetentionMs
}

func (f *topicFigures) showRecords() markup.Part {
	records := widget.NumberOrDash(f.Records)
	if f.Records > 0 && !f.RecordsIncomplete && strings.Contains(f.policy(), "compact") {
		records.Text = "up to " + records.Text
	}
	return web.Partial(records, f.RecordsIncomplete)
}

func (f *topicFigures) showSize() markup.Part {
	return web.Partial(widget.Size(f.Bytes), f.BytesIncomplete)
}

func (f *topicFigures) showRetention() markup.Part {
	age := widget.Duration(f.retainedMs()).Text
	timeless := f.retainedMs() == math.MaxInt64
	if f.RetentionBytes == nil || *f.RetentionBytes < 0 || !f.deletes() {
		if timeless {
			return markup.Text("unlimited")
		}
		return age
	}
	size := widget.Size(*f.RetentionBytes).Text + " per partition"
	if timeless {
		return size
	}
	return markup.Parts{age, markup.El("small", " or "+size)}
}
