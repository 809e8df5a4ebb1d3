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
	"kvorum/metadatalog/statetable"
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

// groupSelection specifies the groups to read at the source.
type groupSelection struct {
	mirror.Settings
	known []*group
	// seen, unless it is nil, receives the names that the source lists, including up to maxGroups that are not selected.
	seen map[string]bool
}

// groups lists the selected groups of the source, and reads their offsets in the given topics. It includes the known groups and the groups that the
// pattern names, because the source silently omits a group if a permission is missing or its coordinator is offline. If the list is incomplete, it returns
// the groups that it has found along with the error.
func (r *remote) groups(ctx context.Context, s groupSelection, reader *offsetReader, findings *core.Findings) ([]*group, error) {
	selects := mirrorstate.Selector(s.Groups, s.ExcludeGroups)
	groups, err := r.listGroups(ctx, r.brokers, func(name string) bool {
		selected := selects(name)
		if s.seen != nil && (selected || len(s.seen) < maxGroups) {
			s.seen[name] = true
		}
		return selected
	})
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
	groups = withUnlisted(groups, s.known, named, selects)
	reader.client, reader.brokers = r.client, r.brokers
	reader.read(ctx, groups)
	groups = slices.DeleteFunc(groups, func(g *group) bool { return g.guessed && isDenied(g) })
	var denied []string
	for _, g := range groups {
		if isDenied(g) {
			denied = append(denied, g.name)
		}
	}
	core.DeniedGroups(denied, findings)
	return groups, err
}

func withUnlisted(groups, known []*group, named []string, selects func(string) bool) []*group {
	for _, name := range named {
		known = append(known, &group{name: name})
	}
	byName := indexGroups(groups)
	for _, g := range known {
		if first := byName[g.name]; first != nil {
			first.guessed = first.guessed && g.guessed
		} else if selects(g.name) {
			groups, byName[g.name] = append(groups, g), g
		}
	}
	return groups
}

func isDenied(g *group) bool { return errcode.CodeOf(g.err) == errcode.GroupAuthorizationFailed }

func setOf[T comparable](items []T) map[T]bool {
	set := make(map[T]bool, len(items))
	for _, item := range items {
		set[item] = true
	}
	return set
}

// groupCopy is the work for one group.
type groupCopy struct {
	source, destination *group
	status              mirror.Group
	// incomplete is true if some offsets were not copied because of a failure.
	incomplete bool
	// needsOperator is true if some offsets are not copied until an operator intervenes.
	needsOperator bool
	// local describes the destination's group, and localErr is why that description may be incomplete.
	local    core.Presence
	localErr error
	// owned is true if the group may receive configs and ACLs. deferred is true if this pass must write nothing to the group.
	owned, deferred bool
}

func (c *groupCopy) failed(format string, args ...any) {
	c.incomplete, c.status.Skipped = true, fmt.Sprintf(format, args...)
}

// syncGroups copies the offsets that the source's groups have in the given topics, and their configs. A failure that concerns one group is reported with
// that group.
func (p *pass) syncGroups(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		p.groups, p.copiedOffsets = []mirror.Group{}, true
		return nil
	}
	p.adoptedMs = p.lastAdoption(topics)
	if p.loadEntries(); p.def.Groups == "" {
		p.groups, p.copiedOffsets, p.floors = []mirror.Group{}, true, core.Floors{}
		return cmp.Or(p.pruneEntries(ctx), p.recordGroups(ctx, nil, true))
	}
	known, knownErr := p.knownGroups(ctx, topics)
	// A periodic pass accepts the previous offset while a transaction is pending, because a busy application almost always has one.
	reader := &offsetReader{topics: setOf(topics), requireStable: p.request != nil, budget: p.retryBudget()}
	groups, listErr := p.remote.groups(ctx, groupSelection{Settings: p.def.Settings, known: known}, reader, &p.findings)
	listErr = cmp.Or(listErr, knownErr)
	p.sourceGroups = indexGroups(groups)
	maps.DeleteFunc(p.ledger, func(name string, _ core.Commits) bool {
		g := p.sourceGroups[name]
		return len(p.entries[name].ACLs) == 0 && (g == nil || g.err == nil && len(g.offsets) == 0) // withdrawACLs needs the commits.
	})
	confirmed, err := p.confirm(ctx, topicsOf(groups))
	if err != nil {
		return err
	}
	listErr = cmp.Or(listErr, p.advanceDrained(ctx, groups, confirmed, reader))
	floors := core.Floors{}
	for _, g := range groups {
		floors.Add(g.offsets)
	}
	// A group without any offsets may be about to consume the topics, and its configs then decide where it starts.
	p.remote.readGroupConfigs(ctx, slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return len(g.offsets) == 0 && (g.elsewhere || g.err != nil) }))
	copies, departed := p.selectCopies(groups, confirmed)
	all := slices.Concat(copies, departed)
	p.readDestination(ctx, all)
	p.departed = departed
	err = cmp.Or(p.pruneEntries(ctx), p.withdrawACLs(ctx, copies), p.recordGroups(ctx, all, listErr == nil))
	err = cmp.Or(err, p.copyOffsets(ctx, copies, confirmed), p.copyGroupConfigs(ctx, copies))
	p.reportGroups(copies, listErr == nil)
	complete := p.copiedOffsets
	for _, c := range all {
		floors.Add(c.destination.offsets)
		complete = complete && c.localErr == nil
	}
	if complete {
		p.floors = floors
	}
	return cmp.Or(listErr, err, context.Cause(ctx))
}

// reportGroups sets the groups of the status. listed is true if the source has listed all its groups.
func (p *pass) reportGroups(copies []*groupCopy, listed bool) {
	slices.SortFunc(copies, func(a, b *groupCopy) int { return cmp.Compare(a.source.name, b.source.name) })
	p.copies, p.groups, p.copiedOffsets = copies, make([]mirror.Group, len(copies)), listed
	failed := map[string]string{}
	for i, c := range copies {
		p.groups[i], p.copiedOffsets = c.status, p.copiedOffsets && !c.incomplete
		if (c.incomplete || c.needsOperator) && !isDenied(c.source) { // A denied group has its own finding.
			failed[c.status.Name] = c.status.Skipped
		}
	}
	p.failures.Report(failed, p.started, &p.findings)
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

// selectCopies removes the offsets of partitions that the confirmed topics do not have, and returns the groups that have something to copy or may
// have. departed holds the other groups that have an entry, or that a reversal may inherit.
func (p *pass) selectCopies(groups []*group, confirmed []core.SourceTopic) (copies, departed []*groupCopy) {
	partitions := make(map[string]int, len(confirmed))
	for _, t := range confirmed {
		partitions[t.Name] = len(t.Leaders)
	}
	for _, g := range groups {
		entry, recorded := p.entries[g.name]
		hadOffsets := len(g.offsets) > 0
		maps.DeleteFunc(g.offsets, func(tp kafka.TopicPartition, _ core.Offset) bool { return int(tp.Partition) >= partitions[tp.Topic] })
		c := &groupCopy{source: g, destination: &group{name: g.name, share: g.share}}
		c.status = mirror.Group{Name: g.name, Topics: append([]string{}, g.offsets.Topics()...), Active: g.hasMembers, Unread: g.err != nil}
		switch {
		case errcode.CodeOf(g.err) == errcode.UnstableOffsetCommit:
			c.failed("an open transaction at the source has offsets of the group")
		case g.err != nil:
			c.failed("cannot read the offsets at the source: %v", p.remote.cluster.Redact(g.err))
		case len(g.offsets) > 0:
		case hadOffsets:
			continue
		case g.hasState(), g.lacksConfigs(), len(entry.Configs) > 0 && !g.elsewhere:
		case recorded, p.inheritance == core.InheritOriginals: // The application may not have started at the new source yet.
			departed = append(departed, c)
			continue
		default:
			continue
		}
		copies = append(copies, c)
	}
	return copies, departed
}

// copyOffsets reads the high watermarks at the destination, and commits what has changed. The destination's groups must have been read before.
func (p *pass) copyOffsets(ctx context.Context, copies []*groupCopy, topics []core.SourceTopic) error {
	copies = slices.DeleteFunc(slices.Clone(copies), func(c *groupCopy) bool { return c.deferred || c.needsOperator || len(c.source.offsets) == 0 })
	if len(copies) == 0 {
		return nil
	}
	ends := p.localOffsets(ctx, p.localPartitions(copies), highWatermark)
	err := p.dropShorterSources(ctx, topics, ends, copies)
	refreshBefore, recopyEnds := p.started.Add(-p.cfg.refreshAge()), p.recopyEnds(ends)
	var ledgerMu sync.Mutex
	_ = forEach(slices.Values(copies), func(c *groupCopy) error { // Each group holds its own error.
		state := core.GroupState{
			Name: c.status.Name, Source: c.source.offsets, Destination: c.destination.offsets, HasMembers: c.destination.hasMembers, RecopyEnds: recopyEnds,
		}
		ledgerMu.Lock()
		plan := p.ledger.Plan(state, ends, refreshBefore)
		ledgerMu.Unlock()
		c.status.Clamped, c.status.Skipped, c.incomplete = plan.Clamped, cmp.Or(c.status.Skipped, plan.Skipped), c.incomplete || plan.Incomplete
		c.needsOperator = plan.Unset
		committed, err := p.commit(ctx, c.destination, plan.Commit)
		if code := errcode.CodeOf(err); code == errcode.UnknownMemberID || code == errcode.NonEmptyGroup {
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

// recopyEnds returns the old end offsets of the partitions that have been copied again, or are being copied again.
func (p *pass) recopyEnds(ends map[kafka.TopicPartition]kafka.Offset) map[kafka.TopicPartition]kafka.Offset {
	im, old := p.syncer.view().image, map[kafka.TopicPartition]kafka.Offset{}
	for tp := range ends {
		if t := im.TopicByName(tp.Topic); t != nil {
			stored, _ := mirrorstate.Partitions.Get(im, statetable.Partition{Topic: t.ID, Partition: tp.Partition})
			old[tp] = stored.RecopyEnd()
		}
	}
	return old
}

// readDestination finds out what this cluster has of each group.
func (p *pass) readDestination(ctx context.Context, copies []*groupCopy) {
	groups := make([]*group, len(copies))
	for i, c := range copies {
		groups[i] = c.destination
	}
	v := p.syncer.view()
	self, _ := p.cfg.localEndpoint(v, p.cfg.Self)
	reader := &offsetReader{client: p.local, brokers: []kafka.Endpoint{self}, requireStable: true, budget: p.retryBudget()}
	reader.topics, reader.related = v.topicsFromSource(p.name)
	reader.read(ctx, groups)
	byCoordinator := map[kafka.Endpoint]map[string]*groupCopy{}
	for _, c := range copies {
		g := c.destination
		if c.localErr = g.err; !g.coordinator.Known() {
			continue
		}
		if byCoordinator[g.coordinator] == nil {
			byCoordinator[g.coordinator] = map[string]*groupCopy{}
		}
		byCoordinator[g.coordinator][g.name] = c
	}
	_ = forEach(maps.Keys(byCoordinator), func(at kafka.Endpoint) error { // Each group holds its own error.
		byName := byCoordinator[at]
		// If the list is incomplete, the group's coordinator still rejects a commit for a group with members.
		listed, err := p.local.awaitGroups(ctx, reader.budget, []kafka.Endpoint{at}, func(name string) bool { return byName[name] != nil })
		for _, g := range listed {
			d := byName[g.name].destination
			d.listed, d.hasMembers, d.unrelated = true, g.hasMembers, d.unrelated || g.share != d.share
		}
		for name, c := range byName {
			if !c.destination.listed {
				c.localErr = cmp.Or(c.localErr, err)
			}
			c.local = c.destination.presence()
			c.local.OwnConfigs = len(core.PlanGroupConfigs(localGroupConfigs(v.image, name), nil, c.source.configs.values)) > 0
		}
		return nil
	})
}

// topicsFromSource returns the topics that a mirror is mirroring, and the topics in all phases of all mirrors that have the same source.
func (v view) topicsFromSource(name string) (mirroring, related map[string]bool) {
	mirroring, related = map[string]bool{}, map[string]bool{}
	source := v.state.Mirrors[name].SourceClusterID
	for id, entry := range v.state.Topics {
		if t := v.image.Topic(id); t != nil {
			mirroring[t.Name] = entry.Mirror == name && entry.Phase == mirror.Mirroring
			related[t.Name] = entry.Mirror == name || source != "" && v.state.Mirrors[entry.Mirror].SourceClusterID == source
		}
	}
	return mirroring, related
}

// localPartitions returns the sorted partitions that have offsets to copy and exist at the destination.
func (p *pass) localPartitions(copies []*groupCopy) []kafka.TopicPartition {
	v, partitions := p.syncer.view(), map[kafka.TopicPartition]bool{}
	for _, c := range copies {
		for tp := range c.source.offsets {
			partitions[tp] = true
		}
	}
	maps.DeleteFunc(partitions, func(tp kafka.TopicPartition, _ bool) bool { return v.partition(tp) == nil })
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
	record := func(tp kafka.TopicPartition, code int16) {
		if code == 0 {
			committed = append(committed, tp)
		}
		rejection = cmp.Or(rejection, errcode.Code(code).Err())
	}
	err := p.local.with(ctx, g.coordinator, func(conn *link.Conn) error {
		req := p.commitRequest(g.name, offsets)
		if len(req.Topics) == 0 {
			return nil
		}
		if g.share {
			return commitAsShare(ctx, conn, req, record)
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
				record(partition(cmp.Or(t.Topic, names[t.TopicID]), result.Partition), result.ErrorCode)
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
	case errcode.GroupIDNotFound:
		return fmt.Errorf("%w (this cluster has a group of another type with that name; delete it, or exclude it from the mirror)", err)
	case errcode.OffsetMetadataTooLarge:
		return fmt.Errorf("%w (increase offset.metadata.max.bytes)", err)
	}
	return err
}
