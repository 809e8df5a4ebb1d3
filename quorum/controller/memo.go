package controller

import (
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/bounded/fair"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
)

// Memo caches the latest results of computations that many decisions repeat: the node's effective configs, the configs of a topic without overrides
// (which every CreateTopics response lists), delegation token HMACs, guardrails and mirrors. It never affects a response. The zero value is an empty
// cache. A Memo must be used by a single event loop with a single Settings.
type Memo struct {
	broker, cluster map[string]string // the inputs from which defaults was computed
	topic           map[string]string
	defaults        []kmsg.CreateTopicsResponseTopicConfig

	own, all *image.ResourceConfig // the inputs from which layers was computed
	layers   *config.Layers

	passwords map[string][]byte // delegation token passwords, by token ID

	guardrails guardrail.Cache
	mirrors    mirrorstate.Cache
}

// maxPasswords is the maximum number of cached token passwords, which take about 200 bytes each. The cache is cleared when it is full, so
// it must be larger than the number of tokens.
const maxPasswords = (fair.MaxOvercommit + 1) * maxTokens

// tokenHMAC returns image.TokenHMAC for the secret in the settings. A nil Memo always recomputes it.
func (m *Memo) tokenHMAC(secret []byte, tokenID string) []byte {
	if m == nil {
		return image.TokenHMAC(secret, tokenID)
	}
	known, ok := m.passwords[tokenID]
	if !ok {
		if m.passwords == nil || len(m.passwords) >= maxPasswords {
			m.passwords = map[string][]byte{}
		}
		known = image.TokenHMAC(secret, tokenID)
		m.passwords[tokenID] = known
	}
	return known
}

// layersOf returns Image.Layers for this controller. A nil Memo always recomputes it.
func (m *Memo) layersOf(im *image.Image, s *Settings) config.Layers {
	own := im.Config(image.Resource{Type: image.ResourceBroker, Name: strconv.Itoa(int(s.NodeID))})
	all := im.Config(image.Resource{Type: image.ResourceBroker})
	if m != nil && m.layers != nil && m.own == own && m.all == all {
		return *m.layers
	}
	layers, _ := im.ResolvedLayers(s.NodeID, s.Static, s.Resolver.Deferred())
	if m != nil {
		m.own, m.all, m.layers = own, all, &layers
		m.defaults = nil // an unchanged value may now come from a config provider
	}
	return layers
}

// topicDefaults returns createdConfigs for a topic that stores at most a default min.insync.replicas. The result is shared between responses and must
// not be modified. A nil Memo always recomputes it.
func (m *Memo) topicDefaults(l config.Layers, topic map[string]string) []kmsg.CreateTopicsResponseTopicConfig {
	if m == nil {
		return createdConfigs(l, topic)
	}
	if m.defaults == nil || !maps.Equal(m.broker, l.Broker) || !maps.Equal(m.cluster, l.Cluster) || !maps.Equal(m.topic, topic) {
		m.topic = maps.Clone(topic)
		m.broker, m.cluster = maps.Clone(l.Broker), maps.Clone(l.Cluster)
		m.defaults = createdConfigs(l, topic)
	}
	return m.defaults
}
