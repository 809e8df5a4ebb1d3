package syncer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/broker/internal/rpc"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

const (
	// controllerTimeout limits a request to the active controller, and the wait for its result to reach this broker.
	controllerTimeout = 15 * time.Second
	// maxControllerSilence is how long a broker that cannot reach a controller continues to write. By then, another broker may be the coordinator, and the
	// topics may have been promoted.
	maxControllerSilence = 20 * time.Second
)

// pass is one synchronization of a mirror.
type pass struct {
	*worker
	cfg *Config
	def *definition
	// request is nil for a periodic pass.
	request *mirror.SyncRequest
	started time.Time

	findings core.Findings
	// discovered is true once the source has listed its topics. groups is nil until it has listed its groups.
	discovered    bool
	groups        []mirror.Group
	copiedOffsets bool
	ends          []mirror.SourceEnd

	// entries holds the mirror's stored groups by name, and copies holds the work for the groups in the status.
	entries     map[string]mirror.GroupEntry
	inheritance core.Inheritance
	copies      []*groupCopy
	// adoptedMs is when a reversal last added one of the topics, or 0.
	adoptedMs int64
	// sourceGroups holds the selected groups that were read at the source.
	sourceGroups map[string]*group
	// departed holds the groups for which the source has nothing left to copy.
	departed []*groupCopy
	// floors is nil unless the pass has read all mirrored groups in both clusters.
	floors      core.Floors
	localStarts map[kafka.TopicPartition]kafka.Offset
}

// run performs all steps that it can, and returns the first error.
func (p *pass) run(ctx context.Context) error {
	if silence := p.cfg.ControllerSilence(); silence > maxControllerSilence {
		return fmt.Errorf("broker %d has not reached a controller for %s; check the controller quorum", p.cfg.Self, silence.Round(time.Second))
	}
	d := p.syncer.view().destination(p.name, p.def.Mirror)
	p.setWaiting(p.started)
	topics, err := p.remote.allTopics(ctx, p.def.Topics, d)
	if err != nil {
		return err
	}
	p.setWaiting(time.Time{})
	p.discovered = true
	found := p.deletions.Discover(topics, d, &p.findings)
	topicsErr := p.syncTopics(ctx, found, d)
	names := topicNames(slices.Concat(found.Followed, found.New))
	logStarts := p.planLogStarts(ctx, found.Followed)
	groupsErr := p.syncGroups(ctx, names)
	if topicsErr == nil && groupsErr == nil {
		p.followLogStarts(ctx, logStarts)
	}
	if p.copiedOffsets {
		p.markRefreshed(names)
	}
	var aclsErr, endsErr error
	if p.def.ACLs {
		aclsErr = p.syncACLs(ctx, names)
	}
	if p.request != nil {
		endsErr = p.readEnds(ctx, slices.DeleteFunc(names, p.unrequested()))
	}
	return cmp.Or(topicsErr, groupsErr, aclsErr, endsErr)
}

// unrequested returns the predicate for the topics that the request does not cover. It is true for all topics in a periodic pass.
func (p *pass) unrequested() func(topic string) bool {
	if p.request == nil || len(p.request.Topics) == 0 {
		return func(string) bool { return p.request == nil }
	}
	requested := setOf(p.request.Topics)
	return func(topic string) bool { return !requested[topic] }
}

func topicNames(topics []core.SourceTopic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// destination returns the topics of a mirror.
func (v view) destination(name string, m mirror.Mirror) core.Destination {
	selects := mirrorstate.TopicSelector(m)
	d := core.Destination{
		Topics:  map[string]core.LocalTopic{},
		Exists:  func(topic string) bool { return v.image.TopicByName(topic) != nil },
		Selects: func(topic string) bool { return !m.Ended && selects(topic) },
	}
	for id, entry := range v.state.Topics {
		if t := v.image.Topic(id); t != nil && entry.Mirror == name {
			local := core.LocalTopic{Topic: entry, ID: id, Partitions: t.PartitionCount()}
			if overrides := v.image.Config(image.Resource{Type: image.ResourceTopic, Name: t.Name}); overrides != nil {
				local.Overrides = overrides.Values()
			}
			d.Topics[t.Name] = local
		}
	}
	return d
}

// mirroring returns a topic if the named mirror is mirroring it. The result has no Overrides.
func (v view) mirroring(name, topic string) (core.LocalTopic, bool) {
	t := v.image.TopicByName(topic)
	if t == nil {
		return core.LocalTopic{}, false
	}
	entry := v.state.Topics[t.ID]
	return core.LocalTopic{Topic: entry, ID: t.ID, Partitions: t.PartitionCount()}, entry.Mirror == name && entry.Phase == mirror.Mirroring
}

// syncTopics creates the new topics, and updates the partition counts and configs of the followed topics.
func (p *pass) syncTopics(ctx context.Context, found core.Discovery, d core.Destination) error {
	if capacity := max(0, mirror.MaxTopics-len(d.Topics)); len(found.New) > capacity {
		p.findings.Add(mirror.LimitExceeded, "", "%d selected topics are not mirrored, because a cluster mirrors at most %d topics. Narrow the topic pattern.",
			len(found.New)-capacity, mirror.MaxTopics)
		found.New = found.New[:capacity]
	}
	values := map[string]map[string]string{}
	readErr := p.remote.configs(ctx, slices.Concat(found.Followed, found.New), &p.findings, func(topic string, c core.SourceConfigs) {
		values[topic] = c.Followed(topic, &p.findings)
	})
	defaults, unrequested := p.cfg.Layers(), p.unrequested()
	var reports []mirror.SourceTopic
	for _, t := range found.Followed {
		accept := !unrequested(t.Name) && p.request.AcceptConfigs
		if report, changed := core.Follow(t, values[t.Name], d.Topics[t.Name], defaults, accept, &p.findings); changed {
			reports = append(reports, report)
		}
	}
	reports = append(reports, p.newTopics(ctx, found.New, values)...)
	for _, chunk := range core.SplitReports(reports) {
		if err := p.report(ctx, chunk); err != nil {
			return fmt.Errorf("report the source's topics to the controller: %w", err)
		}
	}
	return readErr
}

// newTopics returns the reports that create the topics whose configs are known.
func (p *pass) newTopics(ctx context.Context, topics []core.SourceTopic, values map[string]map[string]string) []mirror.SourceTopic {
	topics = slices.DeleteFunc(slices.Clone(topics), func(t core.SourceTopic) bool { return values[t.Name] == nil })
	starts, _ := p.remote.listOffsets(ctx, sourceLeaders(topics), logStart) // A leader that is down must not keep the other partitions from being mirrored.
	var reports []mirror.SourceTopic
	for _, t := range topics {
		report := core.NewTopic(t, values[t.Name])
		for id := range kafka.PartitionID(report.Partitions) {
			if start, known := starts[kafka.TopicPartition{Topic: t.Name, Partition: id}]; !known || start > 0 {
				report.Trimmed = append(report.Trimmed, id)
			}
		}
		reports = append(reports, report)
	}
	return reports
}

// report sends topics to the active controller, and waits until this broker's image has the accepted changes.
func (p *pass) report(ctx context.Context, topics []mirror.SourceTopic) error {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	result, err := rpc.ReportMirror(ctx, p.cfg.Controller, mirror.Report{Mirror: p.name, Topics: topics})
	if err != nil {
		return err
	}
	for name, reason := range result.Rejected {
		p.findings.Add(mirror.TopicRejected, name, "This cluster's controller rejected topic %s or a change to it: %s", name, reason)
	}
	return p.cfg.Images.Wait(ctx, func(*image.Image) bool {
		v := p.syncer.view()
		return !slices.ContainsFunc(topics, func(t mirror.SourceTopic) bool {
			local, mirroring := v.mirroring(p.name, t.Name)
			_, rejected := result.Rejected[t.Name]
			return !rejected && (local.ID.IsZero() || mirroring && (local.Partitions < t.Partitions || !maps.Equal(local.Configs, t.Configs)))
		})
	})
}

// confirm describes topics again, and returns those that are still being mirrored from the same source topic. What was read from the source before the
// call therefore does not belong to a recreated topic.
func (p *pass) confirm(ctx context.Context, names []string) ([]core.SourceTopic, error) {
	if len(names) == 0 {
		return nil, nil
	}
	topics, err := p.remote.topics(ctx, names)
	v := p.syncer.view()
	return slices.DeleteFunc(topics, func(t core.SourceTopic) bool {
		local, mirroring := v.mirroring(p.name, t.Name)
		return !mirroring || t.Error != errcode.None || p.deletions.Recreated(t, local)
	}), err
}
