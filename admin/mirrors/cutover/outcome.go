package cutover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/mirrors"
	"kvorum/protocol/listoffsets"
)

// CheckWritable returns an error if a selected topic does not accept writes yet.
func (r *Result) CheckWritable() error {
	if len(r.Writable) < len(r.Topics) {
		return fmt.Errorf("only %d of %d topics are writable so far, and the brokers continue to seal the others", len(r.Writable), len(r.Topics))
	}
	return nil
}

// CheckLossless returns an error if a promotion has left records behind, or may have. Nothing fences the source's producers between the checks and the
// sealing, so the checks alone do not rule that out.
func (r *Result) CheckLossless() error {
	for _, p := range r.Partitions {
		switch name := topicpart.Name(p.Topic, int32(p.Partition)); {
		case p.Stop == nil:
		case p.Unmirrored > 0:
			return fmt.Errorf("the topics are promoted, but the source has records that were not mirrored, such as in %s from offset %d: stop its "+
				"producers, and produce those records here", name, p.Stop.EndOffset)
		case p.Stop.AbortedCount > 0 && !p.Failover:
			return fmt.Errorf("the topics are promoted, but a transaction began in %s at the source after the checks, and was aborted here: stop its "+
				"producer, and produce the records here if the source has committed them", name)
		case p.Unchecked:
			return fmt.Errorf("the topics are promoted, but %s was added to the mirror after the checks, and may lack records or group offsets", name)
		}
	}
	return nil
}

// compareWith adds what follows from the description that passed the checks of a promotion.
func (r *Result) compareWith(checked *mirrors.Mirror) {
	for i := range r.Partitions {
		p := &r.Partitions[i]
		if p.Failover && p.Partition == 0 {
			r.Warnings = append(r.Warnings, fmt.Sprintf("topic %s was failed over, so the checks of a promotion do not apply to it", p.Topic))
		}
		t := checked.Topic(p.Topic)
		if p.Unchecked = t == nil || int(p.Partition) >= len(t.Partitions); p.Unchecked || p.Stop == nil {
			continue
		}
		// The stop point is below the checked offset if an unclean election here has lost records. The new leader may never have seen the source.
		if lost := int64(t.Partitions[p.Partition].HighWatermark - p.Stop.EndOffset); lost > 0 {
			p.Unmirrored = max(p.Unmirrored, lost)
		}
	}
}

// readSourceEnds finds the records that reached the source after the checks. The promotion has happened by now, so a failure is only a warning.
func (r *Result) readSourceEnds(ctx context.Context, source connection.Cluster) {
	var sealed kadm.TopicsSet
	for _, p := range r.Partitions {
		if p.Stop != nil {
			sealed.Add(p.Topic, int32(p.Partition))
		}
	}
	if len(sealed) == 0 {
		return
	}
	var ends map[string]map[int32]int64
	m, err := conn.Of(source).Metadata(ctx, slices.Collect(maps.Keys(sealed))...)
	if err == nil {
		// The source may have deleted a topic whose applications moved earlier, which must not prevent the check of the other topics.
		maps.DeleteFunc(sealed, func(topic string, _ map[int32]struct{}) bool {
			return errors.Is(m.Topics[topic].Err, kerr.UnknownTopicOrPartition)
		})
		ends, err = rawoffsets.List(ctx, conn.Of(source), sealed, listoffsets.Latest)
	}
	if err != nil {
		r.Warnings = append(r.Warnings, "cannot check the source for records beyond the stop points: "+err.Error())
		return
	}
	r.SourceChecked = true
	for i, p := range r.Partitions {
		if end, ok := ends[p.Topic][int32(p.Partition)]; ok {
			r.Partitions[i].Unmirrored = max(0, end-int64(p.Stop.EndOffset))
		} else if p.Unmirrored == 0 {
			r.Partitions[i].Unmirrored = -1
		}
	}
}
