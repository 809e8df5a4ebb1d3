package replica

import (
	"strconv"
	"sync"

	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// setting is what a topic's configuration means to its partitions here.
type setting struct {
	log     storage.LogConfig
	minISR  int
	support config.TopicSupport
}

// settings are the effective configurations of topics in one image.
type settings struct {
	image  *image.Image
	layers config.Layers
	plain  func() *setting // of topics that have no configs of their own

	mu     sync.Mutex
	topics map[string]*setting
}

// nodeLayers are the layers of the node keys, and the stored configs that they are of.
type nodeLayers struct {
	own, cluster *image.ResourceConfig
	layers       config.Layers
	plain        func() *setting
}

func (ps *Partitions) newSettings(im *image.Image) *settings {
	own := im.Config(image.Resource{Type: image.ResourceBroker, Name: strconv.Itoa(int(ps.self))})
	cluster := im.Config(image.Resource{Type: image.ResourceBroker})
	known := ps.layers.Load()
	if known == nil || known.own != own || known.cluster != cluster {
		layers, _ := im.Layers(kafka.NodeID(ps.self), ps.static) // the broker says what is ignored
		known = &nodeLayers{own, cluster, layers, sync.OnceValue(func() *setting { return newSetting(layers, nil) })}
		ps.layers.Store(known)
	}
	return &settings{image: im, layers: known.layers, plain: known.plain, topics: map[string]*setting{}}
}

// of works out a topic's configuration, once.
func (s *settings) of(topic string) *setting {
	stored := s.image.Config(image.Resource{Type: image.ResourceTopic, Name: topic})
	if stored == nil {
		return s.plain()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.topics[topic]
	if known == nil {
		known = newSetting(s.layers, stored.Values())
		s.topics[topic] = known
	}
	return known
}

// newSetting works out the configuration of a topic with its own configs.
func newSetting(layers config.Layers, own map[string]string) *setting {
	// min.insync.replicas decides what is committed, so all replicas must agree
	// on it: a value of this broker alone has no say in it. server.properties has
	// one only where the image has none.
	shared := config.Layers{Cluster: layers.Cluster, Static: layers.Static}
	min, _ := shared.Topic(own, "min.insync.replicas")
	return &setting{log: storage.NewLogConfig(layers, own), minISR: int(min.Int), support: config.CheckTopicSupport(own)}
}

// reconfigure gives the partitions of topics whose configuration changed the new
// one, and leaders the new state of their followers' brokers.
func (ps *Partitions) reconfigure(c *image.Changes, im *image.Image, set *settings) {
	topics, all := map[string]bool{}, false
	for r := range c.Configs() {
		resource := r.Either().Resource
		switch {
		case resource.Type == image.ResourceTopic:
			topics[resource.Name] = true
		case resource.Type == image.ResourceBroker && (resource.Name == "" || resource.Name == strconv.Itoa(int(ps.self))):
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
		if c := p.cold.Load(); c != nil && p.chill(&cold{c.assignment, im, set}) {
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

// refresh tells one partition of another configuration, or of a change of a
// broker that has a replica of it.
func (ps *Partitions) refresh(p *Partition, im *image.Image, set *settings, configs bool, brokers map[kafka.BrokerID]bool) {
	topic := im.Topic(p.topicID)
	if topic == nil {
		return
	}
	state := topic.Partition(p.name.Partition)
	if state == nil || !hosts(state, ps.self) {
		return
	}
	if configs {
		p.Log().SetConfig(set.of(p.name.Topic).log)
	} else if !anyOf(state.Replicas, brokers) {
		return
	}
	s := coreState(assignment{topic, p.name.Partition, state}, im, set.of(p.name.Topic).minISR)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.imageChanged(s, ps.nowMs())
}

func anyOf(replicas []kafka.BrokerID, brokers map[kafka.BrokerID]bool) bool {
	for _, r := range replicas {
		if brokers[r] {
			return true
		}
	}
	return false
}
