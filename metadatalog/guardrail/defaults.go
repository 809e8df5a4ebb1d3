package guardrail

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// defaults holds the node configs from which the replicas on one broker inherit their topic configs.
type defaults struct {
	broker string // empty for the brokers that have no dynamic topic defaults of their own
	layers config.Layers
}

// inheritedConfigs holds the names of the node configs that provide the default of a topic config.
var inheritedConfigs = func() map[string]bool {
	names := map[string]bool{}
	for _, k := range config.Keys(config.ScopeTopic) {
		for _, f := range k.Fallback {
			names[f.Name] = true
		}
	}
	return names
}()

// view reads configs from an image, overlaid with the changes that the current request has already made.
type view struct {
	im      *image.Image
	static  map[string]string // the controller's properties, which stand in for the brokers' properties
	changed map[image.Resource]map[string]string
	cached  []defaults
}

func topicResource(name string) image.Resource {
	return image.Resource{Type: image.ResourceTopic, Name: name}
}
func brokerResource(name string) image.Resource {
	return image.Resource{Type: image.ResourceBroker, Name: name}
}

func (v *view) configs(r image.Resource) map[string]string {
	if values, changed := v.changed[r]; changed {
		return values
	}
	if c := v.im.Config(r); c != nil {
		return c.Values()
	}
	return nil
}

func (v *view) overlay(r image.Resource, values map[string]string) {
	if v.changed == nil {
		v.changed = map[image.Resource]map[string]string{}
	}
	if v.changed[r] = values; r.Type == image.ResourceBroker {
		v.cached = nil
	}
}

// topicDefaults returns the dynamic configs of a broker, or of the cluster, that topics inherit.
func (v *view) topicDefaults(broker string) map[string]string {
	values := maps.Clone(v.configs(brokerResource(broker)))
	maps.DeleteFunc(values, func(name, _ string) bool { return !inheritedConfigs[name] })
	return values
}

func (v *view) defaultsOf(broker string) defaults {
	d := defaults{broker: broker, layers: config.Layers{Cluster: v.topicDefaults(""), Static: v.static}}
	if broker != "" {
		d.layers.Broker = v.topicDefaults(broker)
	}
	return d
}

// defaults returns the cluster's defaults, followed by each distinct set of defaults that a registered broker has. A topic must comply under all of
// them, because its replicas can move to any broker.
func (v *view) defaults() []defaults {
	if v.cached != nil {
		return v.cached
	}
	v.cached = []defaults{v.defaultsOf("")}
	for b := range v.im.Brokers() {
		d := v.cached[0]
		d.broker = strconv.Itoa(int(b.ID))
		d.layers.Broker = v.topicDefaults(d.broker)
		if !slices.ContainsFunc(v.cached, func(other defaults) bool { return maps.Equal(other.layers.Broker, d.layers.Broker) }) {
			v.cached = append(v.cached, d)
		}
	}
	return v.cached
}

// isInternal reports whether the cluster itself depends on a topic. Only exact names count, so a client cannot choose a name that escapes the rules.
func (v *view) isInternal(topic string) bool {
	return kafka.InternalTopic(topic) || topic == kafka.RemoteMetadataTopic || topic == strings.TrimSpace(v.static["kvorum.audit.topic"])
}

// constrains reports whether the limits of a rule apply to an existing topic. They apply to an internal topic only if the rule lists its exact name.
func (v *view) constrains(r *compiled, topic string) bool {
	return r.selectsTopic(topic) && (!v.isInternal(topic) || slices.Contains(r.Topics, topic))
}
