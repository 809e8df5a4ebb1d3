package syncer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"kvorum/broker/internal/rpc"
	"kvorum/broker/mirroring/source"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/retentionhold"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// logStartsPerRequest limits the work of one request, because a leader makes each log start offset durable.
const logStartsPerRequest = 100

// planLogStarts reads the source's log start offsets, and returns the ones that are ahead of the destination's. It must precede the reading of the groups,
// so that a pass that stalls cannot combine old groups with new log start offsets.
func (p *pass) planLogStarts(ctx context.Context, topics []core.SourceTopic) map[kafka.TopicPartition]mirror.LogStart {
	if p.def.FollowLogStart == "" || p.def.Paused {
		return nil
	}
	// The source may have deleted records under a shorter retention that the operator has not accepted.
	unaccepted := p.findings.Topics(mirror.ConfigPending, mirror.MissingPermission)
	selects, v := mirrorstate.Selector(p.def.FollowLogStart, ""), p.syncer.view()
	topics = slices.DeleteFunc(slices.Clone(topics), func(t core.SourceTopic) bool { return !selects(t.Name) || unaccepted[t.Name] })
	starts, _ := p.remote.listOffsets(ctx, sourceLeaders(topics), logStart) // The partitions of a leader that fails report that themselves.
	maps.DeleteFunc(starts, func(tp kafka.TopicPartition, start kafka.Offset) bool {
		return start == 0 || v.partition(tp) == nil
	})
	p.localStarts = p.localOffsets(ctx, slices.SortedFunc(maps.Keys(starts), kafka.TopicPartition.Compare), logStart)
	planned := map[kafka.TopicPartition]mirror.LogStart{}
	for tp, local := range p.localStarts {
		if t := v.image.TopicByName(tp.Topic); starts[tp] > local {
			planned[tp] = mirror.LogStart{TopicID: t.ID, Partition: tp.Partition, LeaderEpoch: t.Partition(tp.Partition).LeaderEpoch, Offset: starts[tp]}
		}
	}
	return planned
}

// followLogStarts lowers the planned offsets to the groups' offsets, and sends them to the leaders. It does nothing unless the pass has read every group.
func (p *pass) followLogStarts(ctx context.Context, planned map[kafka.TopicPartition]mirror.LogStart) {
	if p.floors == nil || p.findings.Topics(mirror.MissingPermission, mirror.LimitExceeded)[""] {
		return
	}
	p.reportAbandoned(planned)
	v, byBroker := p.syncer.view(), map[kafka.Endpoint][]mirror.LogStart{}
	for tp, start := range planned {
		start.Offset = p.floors.Limit(tp, start.Offset)
		if state := v.image.Partition(start.TopicID, start.Partition); state != nil && start.Offset > p.localStarts[tp] {
			if leader, ok := p.cfg.localEndpoint(v, state.Leader); ok {
				byBroker[leader] = append(byBroker[leader], start)
			}
		}
	}
	err := forEach(maps.Keys(byBroker), func(leader kafka.Endpoint) (failure error) {
		for some := range slices.Chunk(byBroker[leader], logStartsPerRequest) {
			req := mirror.SyncRequest{Mirror: p.name, LogStarts: some}
			if _, err := rpc.Document(ctx, p.local.sendTo(leader), protocol.KeySyncMirror, req.Subject(), req, nil); err != nil {
				failure = fmt.Errorf("broker %s: %w", leader, explainLocal(err))
			}
		}
		return failure
	})
	if err != nil {
		p.findings.Add(mirror.LogStartNotFollowed, "", "Some log start offsets could not be advanced: %s", source.Printable(err.Error(), maxErrorBytes))
	}
}

// reportAbandoned names the share groups that retain records although the source no longer has the groups. Their start offsets never expire.
func (p *pass) reportAbandoned(planned map[kafka.TopicPartition]mirror.LogStart) {
	var names []string
	for _, c := range p.departed {
		for tp, o := range c.destination.offsets {
			if start, ok := planned[tp]; ok && c.destination.share && o.Offset < start.Offset {
				names = append(names, c.source.name)
				break
			}
		}
	}
	if len(names) > 0 {
		p.findings.Add(mirror.LogStartNotFollowed, "", "These share groups retain records here, but no longer exist at the source: %s. Delete them here.",
			core.QuoteAll(names))
	}
}

// advanceLogStarts runs on a leader, and deletes the records that the coordinator has selected. The coordinator's view may be stale, so the leader
// confirms its metadata first, and skips each partition that is no longer being mirrored with that option.
func (s *Syncer) advanceLogStarts(ctx context.Context, name string, starts []mirror.LogStart) (failure error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/2)
	defer cancel()
	if err := s.cfg.Confirm(ctx); err != nil {
		return errcode.New(errcode.RequestTimedOut, "Broker %d cannot confirm its metadata with the active controller: %v", s.cfg.Self, err)
	}
	led := map[kafka.TopicPartition]mirror.PartitionStatus{}
	for _, m := range s.cfg.Describe(mirror.Query{Mirror: name}).Mirrors {
		selects := mirrorstate.Selector(m.FollowLogStart, "")
		for _, t := range slices.DeleteFunc(m.TopicStatuses, func(t mirror.TopicStatus) bool { return !selects(t.Name) }) {
			for _, status := range t.Partitions {
				led[kafka.TopicPartition{Topic: t.Name, Partition: status.Partition}] = status
			}
		}
	}
	for _, start := range starts {
		v := s.view()
		topic := v.image.Topic(start.TopicID)
		if topic == nil || v.state.Topics[topic.ID].Phase != mirror.Mirroring || retentionhold.IsHeld(v.image, topic.Name) {
			continue
		}
		tp := kafka.TopicPartition{Topic: topic.Name, Partition: start.Partition}
		if to, advance := core.NextLogStart(start, led[tp]); advance {
			failure = cmp.Or(failure, s.cfg.AdvanceLogStart(tp, start.LeaderEpoch, to))
		}
	}
	return failure
}
