package syncer

import (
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
)

const (
	maxPreflights    = 2
	preflightTimeout = 20 * time.Second
	// logDirsTimeout limits DescribeLogDirs, without which the sizes are estimated.
	logDirsTimeout = 3 * time.Second
)

var errPreflightTimeout = errors.New("the preflight did not finish within 20 seconds")

// preflight checks the source of a planned mirror. It writes to neither cluster.
func (s *Syncer) preflight(ctx context.Context, v view, name string, req mirror.PreflightRequest) (*mirror.Preflight, error) {
	def, err := plannedDefinition(v, name, req)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, preflightTimeout, errPreflightTimeout)
	defer cancel()
	select {
	case s.preflights <- struct{}{}:
		defer func() { <-s.preflights }()
	case <-ctx.Done():
		return nil, errcode.New(errcode.RequestTimedOut, "Broker %d is busy with other preflights. Try again.", s.cfg.Self)
	}
	c := &check{remote: s.connect(name, def), def: def, tiered: map[string]bool{}, scope: core.Scope{Settings: def.Settings}}
	defer c.close()
	result, err := c.run(ctx, v.destination(name, def.Mirror), s.cfg.ClusterID)
	if err != nil { // The code is not retriable, because an operator usually has to correct the address or the credentials.
		return nil, errcode.New(errcode.InvalidRequest, "Broker %d cannot use the source cluster: %v", s.cfg.Self, c.cluster.Redact(err))
	}
	if c.scope.LocalGroups, err = s.localNamesakes(ctx, v, name, c.copied); err != nil {
		return nil, errcode.New(errcode.InvalidRequest, "Broker %d cannot complete the preflight: %v", s.cfg.Self, err)
	}
	result.Matched, result.Unmatched, result.NotCopied = c.scope.Matched(), c.scope.Unmatched(), c.scope.NotCopied()
	return result, nil
}

// plannedDefinition validates a request. It never combines stored credentials with another address, which would disclose them to that address.
func plannedDefinition(v view, name string, req mirror.PreflightRequest) (*definition, error) {
	if err := mirrorstate.CheckName(name); err != nil {
		return nil, err
	}
	if err := mirrorstate.CheckSettings(req.Settings); err != nil {
		return nil, err
	}
	stored, exists := v.state.Mirrors[name]
	def := &definition{stored, req.Credentials}
	def.Settings = req.Settings
	if exists && req.Credentials == nil {
		def.credentials = mirrorstate.Credentials(v.image, name)
		if !slices.Equal(stored.Source, req.Settings.Source) {
			return nil, errcode.New(errcode.InvalidRequest, "The stored credentials of mirror %s apply only to its current source. Specify the credentials.", name)
		}
	}
	return def, nil
}

// check is one preflight.
type check struct {
	*remote
	def      *definition
	findings core.Findings
	tiered   map[string]bool
	scope    core.Scope
	// copied holds the selected groups that have offsets in the topics.
	copied []*group
}

func (c *check) run(ctx context.Context, d core.Destination, ownClusterID string) (*mirror.Preflight, error) {
	all, err := c.allTopics(ctx, c.def.Topics, d)
	if err != nil {
		return nil, err
	}
	if c.clusterID == ownClusterID {
		return nil, errors.New("the address belongs to this cluster, and a cluster cannot mirror itself")
	}
	c.scope.SourceTopics = topicNames(slices.DeleteFunc(slices.Clone(all), func(t core.SourceTopic) bool { return t.Error == errcode.UnknownTopicOrPartition }))
	found := core.Deletions{}.Discover(all, d, &c.findings)
	topics := slices.Concat(found.New, found.Followed, found.Conflicting)
	slices.SortFunc(topics, compareTopics)
	if err := checkLimits(topics); err != nil {
		return nil, err
	}
	if err := c.configs(ctx, topics, &c.findings, c.checkConfigs); err != nil {
		return nil, err
	}
	result := &mirror.Preflight{SourceClusterID: c.clusterID}
	if result.Groups, err = c.countGroups(ctx, topicNames(topics)); err != nil {
		return nil, err
	}
	if c.def.ACLs {
		if _, _, err := c.acls(ctx, &c.findings); err != nil {
			return nil, err
		}
	}
	if err := c.measure(ctx, topics, result); err != nil {
		return nil, err
	}
	result.Findings = c.findings.List()
	return result, nil
}

func checkLimits(topics []core.SourceTopic) error {
	partitions := 0
	for _, t := range topics {
		partitions += len(t.Leaders)
	}
	if len(topics) > mirror.MaxTopics || partitions > mirror.MaxPartitions {
		return fmt.Errorf("the pattern selects %d topics with %d partitions, but a cluster mirrors at most %d topics and %d partitions; narrow the pattern",
			len(topics), partitions, mirror.MaxTopics, mirror.MaxPartitions)
	}
	return nil
}

func (c *check) checkConfigs(topic string, configs core.SourceConfigs) {
	c.scope.AddConfigs(topic, configs)
	values := configs.Followed(topic, &c.findings)
	if c.tiered[topic] = configs.Tiered(); c.tiered[topic] {
		c.findings.Add(mirror.TieredSource, topic, "Topic %s uses tiered storage at the source. The mirror copies its remote records too, and retains them on "+
			"local disks with retention.ms=%s and retention.bytes=%s. Check the disk space, or enable tiered storage for the topic in this cluster.",
			topic, values["retention.ms"], values["retention.bytes"])
	}
}

// countGroups returns the number of selected groups that have offsets in the topics.
func (c *check) countGroups(ctx context.Context, topics []string) (int, error) {
	if c.def.Groups == "" {
		return 0, nil
	}
	reader := &offsetReader{topics: setOf(topics), budget: time.Second}
	selection := groupSelection{Settings: c.def.Settings, seen: map[string]bool{}}
	groups, err := c.groups(ctx, selection, reader, &c.findings)
	c.scope.SourceGroups = slices.Collect(maps.Keys(selection.seen))
	c.inspectGroups(ctx, groups)
	var unreadShares []string
	for _, g := range groups {
		if g.share && g.err != nil && !isDenied(g) { // Apache Kafka 4.0 has share groups, but cannot report their offsets.
			unreadShares = append(unreadShares, g.name)
			continue
		}
		if err == nil && g.err != nil && !isDenied(g) {
			err = fmt.Errorf("read the offsets of group %.200q: %w", g.name, g.err)
		}
	}
	if len(unreadShares) > 0 {
		c.findings.Add(mirror.OffsetsNotCopied, "", "The source does not report the start offsets of these share groups: %s.", core.QuoteAll(unreadShares))
	}
	if err == nil && len(groups) == 0 {
		// Every broker authorizes the request before it checks whether it is the coordinator.
		probe := &group{name: core.ProbeGroup(c.def.Groups), coordinator: c.brokers[0]}
		if reader.fetch(ctx, []*group{probe}); isDenied(probe) {
			c.findings.Add(mirror.MissingPermission, "", "The source lists no selected group, and hides the groups on which it does not allow DESCRIBE. "+
				"Grant DESCRIBE on the groups, or use an empty group pattern to copy no offsets.")
		}
	}
	return len(c.copied), err
}

// measure checks that the topics are readable, and determines their sizes and the fetch rate.
func (c *check) measure(ctx context.Context, topics []core.SourceTopic, result *mirror.Preflight) error {
	leaders := sourceLeaders(topics)
	starts, err := c.listOffsets(ctx, leaders, logStart)
	if err != nil {
		return err
	}
	ends, err := c.listOffsets(ctx, leaders, highWatermark)
	if err != nil {
		return err
	}
	sizes := c.sizes(ctx, leaders)
	s, err := c.sample(ctx, leaders, starts, ends)
	if err != nil {
		return err
	}
	result.BytesPerSecond, result.Topics = s.rate(), make([]mirror.PreflightTopic, len(topics))
	for i, t := range topics {
		result.Topics[i] = core.Measure(t, core.Extents{Starts: starts, Ends: ends, Sizes: sizes}, c.tiered[t.Name], s.topics[t.Name], &c.findings)
	}
	return nil
}

// sizes returns the sizes of the leaders' local logs. It returns none without DESCRIBE on the source cluster.
func (c *check) sizes(ctx context.Context, leaders byLeader) map[kafka.TopicPartition]int64 {
	ctx, cancel := context.WithTimeout(ctx, logDirsTimeout)
	defer cancel()
	var mu sync.Mutex
	sizes := map[kafka.TopicPartition]int64{}
	_ = forEach(maps.Keys(leaders), func(leader kafka.Endpoint) error { // A missing size is estimated.
		req, led := kmsg.NewPtrDescribeLogDirsRequest(), setOf(leaders[leader])
		for topic, numbers := range kafka.ByTopic(leaders[leader]) {
			req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: numbers})
		}
		body, err := c.do(ctx, leader, req)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, dir := range body.(*kmsg.DescribeLogDirsResponse).Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					if tp := partition(t.Topic, p.Partition); led[tp] && !p.IsFuture && p.Size >= 0 {
						sizes[tp] = p.Size
					}
				}
			}
		}
		return nil
	})
	return sizes
}
