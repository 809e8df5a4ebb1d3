package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
	"kvorum/security/link"
)

// retryBudget is how long a step waits for a leader or a coordinator. A client depends on the result of a requested pass, but a periodic pass is repeated.
func (p *pass) retryBudget() time.Duration {
	if p.request != nil {
		return 5 * time.Second
	}
	return time.Second
}

// groups lists the selected groups of the source, and reads their offsets in the given topics. It includes the known groups and the groups that the
// pattern names, because the source silently omits a group if a permission is missing or its coordinator is offline. If the list is incomplete, it returns
// the groups that it has found along with the error.
func (r *remote) groups(ctx context.Context, s mirror.Settings, known []string, reader *offsetReader, findings *core.Findings) ([]*group, error) {
	selects := mirrorstate.Selector(s.Groups, s.ExcludeGroups)
	groups, err := r.listGroups(ctx, r.brokers, selects)
	named := core.Named(s.Groups, selects)
	switch {
	case errors.Is(err, link.ErrNoVersion) && len(named) > 0:
		err = nil
	case errors.Is(err, link.ErrNoVersion):
		err = errors.New("the source does not support ListGroups; name each group in the pattern, as in orders|billing")
	case errcode.CodeOf(err) == errcode.ClusterAuthorizationFailed:
		findings.Add(mirror.MissingPermission, "", "The source lists its groups only with DESCRIBE on the cluster. Grant it, or name each group in the pattern.")
		err = nil
	case err != nil:
		err = fmt.Errorf("list the groups of the source: %w", r.cluster.Redact(err))
	}
	listed := indexGroups(groups)
	for _, name := range slices.Concat(named, known) {
		if listed[name] == nil && selects(name) && len(groups) < maxGroups {
			listed[name] = &group{name: name}
			groups = append(groups, listed[name])
		}
	}
	reader.client, reader.brokers = r.client, r.brokers
	reader.read(ctx, groups)
	var denied []string
	for _, g := range groups {
		if isDenied(g) {
			denied = append(denied, g.name)
		}
	}
	core.DeniedGroups(denied, findings)
	return groups, err
}

func isDenied(g *group) bool { return errcode.CodeOf(g.err) == errcode.GroupAuthorizationFailed }

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// groupCopy is the work for one group.
type groupCopy struct {
	source, destination *group
	status              mirror.Group
	// incomplete is true if some offsets were not copied because of a failure.
	incomplete bool
}

func (c *groupCopy) failed(format string, args ...any) {
	c.incomplete, c.status.Skipped = true, fmt.Sprintf(format, args...)
}

// syncGroups copies the offsets that the source's groups have in the given topics. A failure that concerns one group is reported with that group.
func (p *pass) syncGroups(ctx context.Context, topics []string) error {
	if p.def.Groups == "" || len(topics) == 0 {
		p.groups, p.copiedOffsets = []mirror.Group{}, true
		return nil
	}
	// A periodic pass accepts the previous offset while a transaction is pending, because a busy application almost always has one.
	reader := &offsetReader{topics: setOf(topics), requireStable: p.request != nil, budget: p.retryBudget()}
	groups, listErr := p.remote.groups(ctx, p.def.Settings, slices.Collect(maps.Keys(p.ledger)), reader, &p.findings)
	byName := indexGroups(groups)
	maps.DeleteFunc(p.ledger, func(name string, _ core.Commits) bool {
		g := byName[name]
		return g == nil || g.err == nil && len(g.offsets) == 0
	})
	confirmed, err := p.confirm(ctx, topicsOf(groups))
	if err != nil {
		return err
	}
	copies := p.selectCopies(groups, confirmed)
	err = p.copyOffsets(ctx, slices.DeleteFunc(slices.Clone(copies), func(c *groupCopy) bool { return len(c.source.offsets) == 0 }), confirmed)
	p.groups, p.copiedOffsets = make([]mirror.Group, len(copies)), listErr == nil
	failed := map[string]string{}
	for i, c := range copies {
		p.groups[i], p.copiedOffsets = c.status, p.copiedOffsets && !c.incomplete
		if c.incomplete && !isDenied(c.source) { // A denied group has its own finding.
			failed[c.status.Name] = c.status.Skipped
		}
	}
	p.failures.Report(failed, p.started, &p.findings)
	slices.SortFunc(p.groups, func(a, b mirror.Group) int { return cmp.Compare(a.Name, b.Name) })
	return cmp.Or(listErr, err, context.Cause(ctx))
}

func topicsOf(groups []*group) []string {
	names := map[string]bool{}
	for _, g := range groups {
		for tp := range g.offsets {
			names[tp.Topic] = true
		}
	}
	return slices.Collect(maps.Keys(names))
}

// selectCopies removes the offsets of partitions that the confirmed topics do not have, and returns the groups that have offsets left or may have.
func (p *pass) selectCopies(groups []*group, confirmed []core.SourceTopic) []*groupCopy {
	partitions := make(map[string]int, len(confirmed))
	for _, t := range confirmed {
		partitions[t.Name] = len(t.Leaders)
	}
	var copies []*groupCopy
	for _, g := range groups {
		maps.DeleteFunc(g.offsets, func(tp kafka.TopicPartition, _ core.Offset) bool { return int(tp.Partition) >= partitions[tp.Topic] })
		c := &groupCopy{source: g, destination: &group{name: g.name}}
		c.status = mirror.Group{Name: g.name, Topics: append([]string{}, g.offsets.Topics()...), Active: g.hasMembers, Unread: g.err != nil}
		switch {
		case errcode.CodeOf(g.err) == errcode.UnstableOffsetCommit:
			c.failed("an open transaction at the source has offsets of the group")
		case g.err != nil:
			c.failed("cannot read the offsets at the source: %v", p.remote.cluster.Redact(g.err))
		case len(g.offsets) == 0:
			continue
		}
		copies = append(copies, c)
	}
	return copies
}

// copyOffsets reads the groups and the high watermarks at the destination, in that order, and commits what has changed.
func (p *pass) copyOffsets(ctx context.Context, copies []*groupCopy, topics []core.SourceTopic) error {
	if len(copies) == 0 {
		return nil
	}
	p.readDestination(ctx, copies, topicNames(topics))
	ends := p.localEnds(ctx, p.localPartitions(copies))
	err := p.dropShorterSources(ctx, topics, ends, copies)
	refreshBefore := p.started.Add(-p.cfg.refreshAge())
	var ledgerMu sync.Mutex
	_ = forEach(slices.Values(copies), func(c *groupCopy) error { // Each group holds its own error.
		if c.destination.err != nil {
			c.failed("cannot read the offsets in this cluster: %v", explainLocal(c.destination.err))
			return nil
		}
		state := core.GroupState{Name: c.status.Name, Source: c.source.offsets, Destination: c.destination.offsets, HasMembers: c.destination.hasMembers}
		ledgerMu.Lock()
		plan := p.ledger.Plan(state, ends, refreshBefore)
		ledgerMu.Unlock()
		c.status.Clamped, c.status.Skipped, c.incomplete = plan.Clamped, cmp.Or(c.status.Skipped, plan.Skipped), c.incomplete || plan.Incomplete
		committed, err := p.commit(ctx, c.destination, plan.Commit)
		if errcode.CodeOf(err) == errcode.UnknownMemberID {
			c.status.Skipped = core.HasMembers
		} else if err != nil {
			c.failed("cannot commit the offsets in this cluster: %v", explainLocal(err))
		}
		ledgerMu.Lock()
		defer ledgerMu.Unlock()
		for _, tp := range committed {
			p.ledger.Record(state.Name, tp, plan.Commit[tp], p.started)
		}
		return nil
	})
	return err
}

func (p *pass) readDestination(ctx context.Context, copies []*groupCopy, topics []string) {
	groups := make([]*group, len(copies))
	for i, c := range copies {
		groups[i] = c.destination
	}
	self, _ := p.localEndpoint(p.syncer.view(), p.cfg.Self)
	reader := &offsetReader{client: p.local, brokers: []kafka.Endpoint{self}, topics: setOf(topics), requireStable: true, budget: p.retryBudget()}
	reader.read(ctx, groups)
	byName, coordinators := indexGroups(groups), map[kafka.Endpoint]bool{}
	for _, g := range groups {
		if g.coordinator.Known() {
			coordinators[g.coordinator] = true
		}
	}
	// If the list is incomplete, the group's coordinator still rejects a commit for a group with members.
	listed, _ := p.local.listGroups(ctx, slices.Collect(maps.Keys(coordinators)), func(name string) bool { return byName[name] != nil })
	for _, g := range listed {
		if g.hasMembers {
			byName[g.name].hasMembers, byName[g.name].err = true, nil
		}
	}
}

// localPartitions returns the sorted partitions that have offsets to copy and exist at the destination.
func (p *pass) localPartitions(copies []*groupCopy) []kafka.TopicPartition {
	im, partitions := p.syncer.view().image, map[kafka.TopicPartition]bool{}
	for _, c := range copies {
		for tp := range c.source.offsets {
			partitions[tp] = true
		}
	}
	maps.DeleteFunc(partitions, func(tp kafka.TopicPartition, _ bool) bool {
		return im.TopicByName(tp.Topic).Partition(tp.Partition) == nil
	})
	return slices.SortedFunc(maps.Keys(partitions), kafka.TopicPartition.Compare)
}

// dropShorterSources removes the offsets of a topic without an ID if the source has a shorter log than the destination in one of its partitions. Such a
// topic was recreated between two passes, or has lost records. ends must have been read before the call.
func (p *pass) dropShorterSources(ctx context.Context, topics []core.SourceTopic, ends map[kafka.TopicPartition]kafka.Offset, copies []*groupCopy) error {
	v := p.syncer.view()
	anonymous := slices.DeleteFunc(slices.Clone(topics), func(t core.SourceTopic) bool {
		local, _ := v.mirroring(p.name, t.Name)
		return core.HasIDs(t, local)
	})
	sourceEnds, err := p.remote.listOffsets(ctx, sourceLeaders(anonymous), highWatermark)
	shorter := map[string]bool{}
	for tp, end := range sourceEnds {
		shorter[tp.Topic] = shorter[tp.Topic] || end < ends[tp]
	}
	for _, c := range copies {
		for tp := range c.source.offsets {
			if shorter[tp.Topic] {
				delete(c.source.offsets, tp)
				c.failed("topic %s has fewer records at the source than in this cluster, so it may have been recreated", tp.Topic)
			}
		}
	}
	return p.remote.cluster.Redact(err)
}

// commit commits offsets at the destination, and returns the partitions that succeeded.
func (p *pass) commit(ctx context.Context, g *group, offsets core.Offsets) (committed []kafka.TopicPartition, _ error) {
	if len(offsets) == 0 {
		return nil, nil
	}
	var rejection error
	err := p.local.with(ctx, g.coordinator, func(conn *link.Conn) error {
		req := p.commitRequest(g.name, offsets)
		if len(req.Topics) == 0 {
			return nil
		}
		body, err := send(ctx, conn, req)
		if err != nil {
			return err
		}
		names := map[kafka.TopicID]string{}
		for _, t := range req.Topics {
			names[t.TopicID] = t.Topic
		}
		for _, t := range body.(*kmsg.OffsetCommitResponse).Topics {
			for _, result := range t.Partitions {
				if result.ErrorCode == 0 {
					committed = append(committed, partition(cmp.Or(t.Topic, names[t.TopicID]), result.Partition))
				}
				rejection = cmp.Or(rejection, errcode.Code(result.ErrorCode).Err())
			}
		}
		return nil
	})
	return committed, cmp.Or(err, rejection)
}

// commitRequest omits the topics that the latest image no longer shows as mirroring, because a promoted topic's offsets belong to its consumers.
func (p *pass) commitRequest(name string, offsets core.Offsets) *kmsg.OffsetCommitRequest {
	req, v := kmsg.NewPtrOffsetCommitRequest(), p.syncer.view()
	req.Group = name
	for topic, numbers := range kafka.ByTopic(slices.SortedFunc(maps.Keys(offsets), kafka.TopicPartition.Compare)) {
		local, mirroring := v.mirroring(p.name, topic)
		if !mirroring {
			continue
		}
		t := kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: local.ID}
		for _, number := range numbers {
			offset, entry := offsets[partition(topic, number)], kmsg.NewOffsetCommitRequestTopicPartition()
			entry.Partition, entry.Offset, entry.LeaderEpoch, entry.Metadata = number, int64(offset.Offset), int32(kafka.NoEpoch), &offset.Metadata
			t.Partitions = append(t.Partitions, entry)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// explainLocal adds the remedy to an error from the destination.
func explainLocal(err error) error {
	switch errcode.CodeOf(err) {
	case errcode.GroupAuthorizationFailed, errcode.TopicAuthorizationFailed, errcode.ClusterAuthorizationFailed:
		return fmt.Errorf("%w (add the principal of this cluster's brokers to super.users)", err)
	case errcode.OffsetMetadataTooLarge:
		return fmt.Errorf("%w (increase offset.metadata.max.bytes)", err)
	}
	return err
}
