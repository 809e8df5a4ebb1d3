package mirroring

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/mirroring/core"
	"kvorum/internal/aging"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

const (
	// retentionInterval is how often a fetcher reads the source's tombstone retention. The values that the mirror has stored are not enough, because
	// they are outdated after an outage, and while a change waits for confirmation.
	retentionInterval = 30 * time.Second
	// maxDescribed limits the topics of one DescribeConfigs request.
	maxDescribed = 500

	suspicionReason = "compaction may have left the partition with other keys than the source, because the mirror may have been behind for longer than the " +
		"source's delete.retention.ms, or because the log was truncated"
)

var errSuspicionPending = errors.New("the partition may get other keys than the source, and waits until the active controller has recorded that")

// requireSuspicion fails until the metadata has a suspicion that covers the offsets below end, and requests at least wanted. The log must not change before
// that, because the next leader could not tell what has happened.
func (p *partition) requireSuspicion(end kafka.Offset, wanted mirror.Suspicion) error {
	if end == 0 || end <= p.suspectUpTo && (wanted.Repairable || !p.repairable) {
		return nil
	}
	wanted.EndOffset = max(end, wanted.EndOffset)
	p.unreported.Store(&wanted)
	loop.Wake(p.cfg.suspected)
	return errSuspicionPending
}

// checkTombstones returns an error if the batches of a response must not be appended yet. The caller must hold mu.
func (p *partition) checkTombstones(l LocalLog, records []byte, r core.Response) error {
	if l.LogStart() == l.LogEnd() {
		p.tombstones.SinceMs = r.RequestedMs
		return nil
	}
	missed, err := p.tombstones.Missed(l, records, r.LogStart, r.Retention, time.Now().UnixMilli())
	if err != nil {
		return err
	}
	if p.sourceCompacts && r.LogStart > l.LogEnd() { // An accepted gap can have held tombstones too.
		missed = max(missed, r.LogStart)
	}
	// The marker of an open transaction may be missing too. The log could then take aborted records for committed ones, and compact others in their favor.
	repairable := r.LogStart <= l.LogStart() && len(l.OpenTransactions()) == 0
	return p.requireSuspicion(missed, mirror.Suspicion{EndOffset: r.HighWatermark, Repairable: repairable})
}

// checkRecopy requires a suspicion if an empty log may have missed its recopy, and the source has earlier records. The caller must hold mu.
func (p *partition) checkRecopy(l LocalLog, r core.Response) error {
	if start := l.LogStart(); p.recopyUnsure && r.LogStart < start {
		if err := p.requireSuspicion(start, mirror.Suspicion{}); err != nil {
			return err
		}
	}
	p.recopyUnsure = false
	return nil
}

// unchanged records that a response has left the partition out, because the source had nothing new for it.
func (p *partition) unchanged(r *route, end kafka.Offset, requestedMs int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, sourceEnd := p.core.SourceOffsets(); p.route == r && p.core.Following() && end == sourceEnd {
		p.tombstones.Reached(end, sourceEnd, requestedMs)
	}
}

// reportSuspicions sends the suspicions that partitions wait for, until ctx is done. A partition repeats its request with each retry.
func (s *Service) reportSuspicions(ctx context.Context) {
	for delay := retryBackoff.Initial; clock.Sleep(ctx, delay); {
		select {
		case <-ctx.Done():
			return
		case <-s.cfg.suspected:
		}
		byMirror := map[string][]mirror.SuspectPartition{}
		for _, p := range s.led.Load().partitions {
			if wanted := p.unreported.Swap(nil); wanted != nil {
				byMirror[p.mirror] = append(byMirror[p.mirror],
					mirror.SuspectPartition{TopicID: p.topicID, Partition: p.name.Partition, LeaderEpoch: p.epoch, Suspicion: *wanted})
			}
		}
		delay = retryBackoff.Initial
		for name, all := range byMirror {
			for some := range slices.Chunk(all, mirror.MaxReported) {
				if err := s.cfg.report(ctx, mirror.Report{Mirror: name, Suspects: some}); err != nil && ctx.Err() == nil {
					s.cfg.Logger.Warn("failed to report suspect mirror partitions to the active controller", "mirror", name, "error", err)
					delay = reportTimeout
				}
			}
		}
	}
}

func (f *fetcher) retentionOutdated(now time.Time) bool {
	return now.Sub(f.describedAt) >= aging.Scale(retentionInterval)
}

// describeRetention reads the retention of the fetched topics if it is outdated. A failure is not retried early, so it cannot prevent the fetches.
func (f *fetcher) describeRetention(ctx context.Context, now time.Time) error {
	if !f.retentionOutdated(now) {
		return nil
	}
	f.describedAt = now
	known := f.retention
	f.retention = map[string]core.SourceRetention{}
	var resources []kmsg.DescribeConfigsRequestResource
	for name := range f.states {
		if _, listed := f.retention[name.Topic]; !listed {
			f.retention[name.Topic] = known[name.Topic]
			resources = append(resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name.Topic, ConfigNames: []string{"delete.retention.ms", "message.timestamp.after.max.ms"},
			})
		}
	}
	for some := range slices.Chunk(resources, maxDescribed) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		if _, served := f.conn.HighestVersion(req); !served {
			return nil
		}
		req.Resources = some
		resp, err := f.send(ctx, req)
		if err != nil {
			return fmt.Errorf("read delete.retention.ms at the source: %w", err)
		}
		for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
			if _, requested := f.retention[r.ResourceName]; requested {
				f.retention[r.ResourceName] = retentionOf(r.Configs)
			}
		}
	}
	return nil
}

func retentionOf(configs []kmsg.DescribeConfigsResponseResourceConfig) (r core.SourceRetention) {
	for _, c := range configs {
		if c.Value == nil {
			continue
		}
		switch ms, err := strconv.ParseInt(*c.Value, 10, 64); {
		case err != nil:
		case c.Name == "delete.retention.ms":
			r.TombstoneMs = ms
		case c.Name == "message.timestamp.after.max.ms" && ms >= 0:
			r.AheadMs = &ms
		}
	}
	return r
}
