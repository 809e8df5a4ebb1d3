package verify

import (
	"context"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
)

// cleanup is how one side removes the records of a topic.
type cleanup struct {
	compacted, deletes bool
	// retentionMs and retentionBytes are negative if they are unlimited or unknown.
	retentionMs, retentionBytes int64
}

func cleanupOf(configs map[string]string) cleanup {
	limit := func(name string) int64 {
		if n, err := strconv.ParseInt(configs[name], 10, 64); err == nil {
			return n
		}
		return -1
	}
	policy := configs["cleanup.policy"]
	return cleanup{strings.Contains(policy, "compact"), strings.Contains(policy, "delete"), limit("retention.ms"), limit("retention.bytes")}
}

func (c *comparison) startOffsets(ctx context.Context) (source, destination kafka.Offset, err error) {
	if destination, err = c.destination.offset(ctx, logStart); err == nil {
		source, err = c.source.offset(ctx, logStart)
	}
	return source, destination, err
}

// skipDeleted advances to the first offset that neither side has deleted, and judges the offsets that only one side has deleted.
func (c *comparison) skipDeleted(ctx context.Context, end kafka.Offset) error {
	source, destination, err := c.startOffsets(ctx)
	if err != nil {
		return err
	}
	from, to := min(max(c.next, min(source, destination)), end), min(max(c.next, source, destination), end)
	excused := to
	switch c.next = to; {
	case source < destination:
		if excused, err = c.firstRetained(ctx, from, to); err == nil && excused < to {
			c.result.differs(excused, int64(to-excused), "the destination has deleted records that the source retains")
		}
	case c.source.compacted && !c.source.deletes: // Only compaction can have removed the records, so their keys must not be alive.
		only := c.destination.rewound()
		err = only.scan(ctx, from, to, func() (bool, error) {
			return true, only.eachKey(func(_ kafka.Offset, key []byte, _ bool) { c.keys.add(key) })
		})
	}
	c.result.Deleted += int64(excused - from)
	return err
}

// firstRetained returns the first offset in a range whose record the source's own retention does not allow to delete yet, or the end of the range. The
// sides delete expired records at different times, because their segments differ.
func (c *comparison) firstRetained(ctx context.Context, from, to kafka.Offset) (kafka.Offset, error) {
	source, first := c.source.rewound(), to
	err := source.scan(ctx, from, to, func() (bool, error) {
		v := source.batch
		expired := source.deletes && source.retentionMs >= 0 && v.MaxTimestamp() < c.now().UnixMilli()-source.retentionMs
		if !expired && !v.Control() && v.Count() > 0 {
			first = max(from, v.BaseOffset())
		}
		return first == to, nil
	})
	if err != nil || first == to || !source.deletes || source.retentionBytes < 0 {
		return first, err
	}
	end, err := source.offset(ctx, highWatermark)
	if err != nil {
		return first, err
	}
	var later int64
	err = source.scan(ctx, to, end, func() (bool, error) {
		later += int64(source.batch.Size())
		return later < source.retentionBytes, nil
	})
	if later >= source.retentionBytes {
		return to, err
	}
	return first, err
}
