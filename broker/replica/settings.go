package replica

import (
	"slices"
	"sync"
	"time"

	"kvorum/broker/replica/rebuild"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/brokerdefaults"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/retentionhold"
)

// setting is a topic's effective configuration on this broker.
type setting struct {
	log     storage.LogConfig
	minISR  int
	support config.TopicSupport
}

// settings holds the effective topic configurations in one image.
type settings struct {
	image  *image.Image
	layers config.Layers
	plain  func() *setting // for topics without config overrides

	mu     sync.Mutex
	topics map[string]*setting
}

// nodeLayers caches the broker-level config layers, together with the stored configs from which they were built.
type nodeLayers struct {
	sources brokerdefaults.Sources
	layers  config.Layers
	plain   func() *setting
}

func newNodeLayers(sources brokerdefaults.Sources, layers config.Layers) *nodeLayers {
	return &nodeLayers{sources, layers, sync.OnceValue(func() *setting { return newSetting(layers, nil) })}
}

// ReplaceLayers applies the broker configs of the last published image again, after more of their placeholders have been resolved. It must not run
// concurrently with Publish.
func (ps *Partitions) ReplaceLayers(layers config.Layers) {
	im := ps.image.Load()
	ps.layers.Store(newNodeLayers(brokerdefaults.SourcesOf(im, kafka.NodeID(ps.self)), layers))
	set, everything := ps.newSettings(im), image.Diff(image.Empty(), im)
	ps.recordUnflushed(everything, set)
	ps.lastSettings.Store(set)
	ps.updateThrottles(everything, set)
	ps.reconfigure(everything, im, set)
	ps.rebuilder.SetRate(layers.Number(rebuild.RateConfig))
}

// restoreWindow returns how long the logs of deleted topics are retained.
func (ps *Partitions) restoreWindow() time.Duration { return ps.layers.Load().layers.RestoreWindow() }

func (ps *Partitions) newSettings(im *image.Image) *settings {
	known := ps.layers.Load()
	if sources := brokerdefaults.SourcesOf(im, kafka.NodeID(ps.self)); known == nil || known.sources != sources {
		layers, _ := brokerdefaults.Layers(im, kafka.NodeID(ps.self), ps.static, ps.resolver) // the broker reports ignored configs elsewhere
		known = newNodeLayers(sources, layers)
		ps.layers.Store(known)
	}
	return &settings{image: im, layers: known.layers, plain: known.plain, topics: map[string]*setting{}}
}

// of returns a topic's effective configuration, which it computes only once.
func (s *settings) of(topic string) *setting {
	stored := s.image.Config(image.Resource{Type: image.ResourceTopic, Name: topic})
	held := retentionhold.IsHeld(s.image, topic)
	if stored == nil && !held {
		return s.plain()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.topics[topic]
	if known == nil {
		if stored == nil {
			known = new(*s.plain())
		} else {
			known = newSetting(s.layers, stored.Values())
		}
		known.log.Held = held
		s.topics[topic] = known
	}
	return known
}

// newSetting computes the effective configuration of a topic with the overrides in own.
func newSetting(layers config.Layers, own map[string]string) *setting {
	// min.insync.replicas decides what is committed, so all replicas must agree on it. A per-broker dynamic value is therefore ignored, and
	// server.properties applies only if the image has no value.
	shared := config.Layers{Cluster: layers.Cluster, Static: layers.Static}
	min, _ := shared.Topic(own, "min.insync.replicas")
	return &setting{log: storage.NewLogConfig(layers, own), minISR: int(min.Int), support: config.CheckTopicSupport(own)}
}

// reconfigure applies changed topic configs and retention holds to the partitions, and passes changes in the followers' broker state to the leaders.
func (ps *Partitions) reconfigure(c *image.Changes, im *image.Image, set *settings) {
	self := kafka.NodeID(ps.self)
	topics, all := map[string]bool{}, brokerdefaults.SourcesOf(c.Old, self) != brokerdefaults.SourcesOf(im, self)
	for r := range c.Configs() {
		resource := r.Either().Resource
		switch {
		case resource.Type == image.ResourceTopic:
			topics[resource.Name] = true
		case resource == retentionhold.Resource():
			all = true
		}
	}
	brokers := map[kafka.BrokerID]bool{}
	for b := range c.Brokers() {
		if id := b.Either().ID; id != ps.self {
			brokers[id] = true
		}
	}
	if len(topics) == 0 && !all && len(brokers) == 0 {
		return
	}
	for _, p := range ps.Hosted() {
		configs := all || topics[p.name.Topic]
		if c := p.cold.Load(); c != nil && p.updatePending(&pendingState{c.assignment, im, set}) {
			continue
		}
		if topics[p.name.Topic] {
			ps.applyTiering(p, im, set)
		}
		if p.Log() == nil || (!configs && len(brokers) == 0) {
			continue
		}
		ps.refresh(p, im, set, configs, brokers)
	}
}

// refresh updates one partition after its configuration changed, or after a broker that hosts one of its replicas changed.
func (ps *Partitions) refresh(p *Partition, im *image.Image, set *settings, configs bool, brokers map[kafka.BrokerID]bool) {
	a := p.assignmentIn(im)
	if !hosts(a.state, ps.self) {
		return
	}
	if configs {
		p.Log().SetConfig(set.of(p.name.Topic).log)
		p.reconsiderTier()
	} else if !slices.ContainsFunc(a.state.Replicas, func(id kafka.BrokerID) bool { return brokers[id] }) {
		return
	}
	s := ps.coreState(a, im, set.of(p.name.Topic).minISR)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.imageChanged(s, ps.nowMs())
}
