package config

import (
	"maps"
	"slices"

	"kvorum/config/configdef"
)

// Source is the origin of a config value. The numbers match DescribeConfigs (DescribeConfigsResponse.ConfigSource).
type Source int8

// The config sources.
const (
	FromTopic         Source = 1
	FromBroker        Source = 2
	FromCluster       Source = 3
	FromStatic        Source = 4
	FromDefault       Source = 5
	FromClientMetrics Source = 7
	FromGroup         Source = 8
)

// Layers holds the node configs that topic and group configs fall back to. In order of precedence, they are this broker's dynamic configs, the
// cluster-wide dynamic configs, and server.properties. A nil map is empty, and Layers never modifies the maps. Use NewLayers to build Layers from
// stored configs.
type Layers struct {
	Broker, Cluster, Static map[string]string

	origins origins
}

// Synonym is one source that defines a value for a config. Value is nil if it is sensitive.
type Synonym struct {
	Name   string
	Value  *string
	Source Source
}

// Entry is one config in a DescribeConfigs response.
type Entry struct {
	Name      string
	Value     *string // nil if unset or sensitive
	Source    Source
	Sensitive bool
	ReadOnly  bool
	Type      Type
	Synonyms  []Synonym // in order of precedence, starting with the effective one
	Doc       string
}

// text returns the unparsed value of a node config from the highest layer that sets it.
func (l Layers) text(name string) (string, Source, bool) {
	for _, layer := range []struct {
		values map[string]string
		source Source
	}{{l.Broker, FromBroker}, {l.Cluster, FromCluster}, {l.Static, FromStatic}} {
		if v, ok := layer.values[name]; ok {
			return v, layer.source, true
		}
	}
	return "", FromDefault, false
}

// fallback returns the value for a topic or group config that is not set on the topic or group.
func (l Layers) fallback(k *Key) (string, Source) {
	for _, f := range k.Fallback {
		text, source, ok := l.text(f.Name)
		if !ok {
			continue
		}
		v, err := nodeIndex[f.Name].Parse(text)
		if err != nil {
			continue // already rejected where it was set; try the next fallback
		}
		if f.Unit != 0 {
			v.Int *= f.Unit // these configs are 32-bit, so the product cannot overflow
		}
		if v.Int < 0 && (f.Unit != 0 || f.Name == "log.retention.ms") {
			v.Int = -1 // unlimited in any unit
		}
		return v.String(), source
	}
	if !k.Default.Set() && len(k.Fallback) > 0 {
		k = nodeIndex[k.Fallback[0].Name]
	}
	return k.Default.Text, FromDefault
}

// value returns the parsed value of a node config, or its default if the config is unset or invalid.
func (l Layers) value(k *Key) Value {
	if text, _, ok := l.text(k.Name); ok {
		if v, err := k.Parse(text); err == nil {
			return v
		}
	}
	v, err := configdef.ParseType(k.Name, k.Type, k.Default.Text)
	if err != nil {
		panic("config: default of " + k.Name + ": " + err.Error())
	}
	return v
}

// Number returns the effective value of a numeric node config. It panics if name is not a node config.
func (l Layers) Number(name string) int64 { return l.value(nodeIndex[name]).Int }

func (l Layers) number(k *Key) int64   { return l.value(k).Int }
func (l Layers) flag(name string) bool { return l.value(nodeIndex[name]).Bool }

// Topic returns the effective value and the source of a topic config, given the topic's own configs. It panics if name is not a topic config.
func (l Layers) Topic(configs map[string]string, name string) (Value, Source) {
	v, source := l.resolve(topicIndex, FromTopic, configs, name)
	if name == flushMessages {
		v.Int = l.effectiveFlushMessages(configs, v.Int, source)
	}
	return v, source
}

// Group is like Topic for group configs.
func (l Layers) Group(configs map[string]string, name string) (Value, Source) {
	return l.resolve(groupIndex, FromGroup, configs, name)
}

func (l Layers) resolve(keys map[string]*Key, own Source, configs map[string]string, name string) (Value, Source) {
	k := keys[name]
	if k == nil {
		panic("config: unknown config " + name)
	}
	if text, ok := configs[name]; ok {
		if v, err := k.Parse(text); err == nil {
			return v, own
		}
	}
	text, source := l.fallback(k)
	v, err := configdef.ParseType(name, k.Type, text)
	if err != nil {
		panic("config: fallback of " + name + ": " + err.Error())
	}
	return v, source
}

// DescribeTopic describes every topic config for a topic with the given overrides. It then lists the overrides that kvorum does not know and ignores,
// such as configs from older Apache Kafka versions.
func (l Layers) DescribeTopic(configs map[string]string) []Entry {
	entries := l.describe(topicKeys, FromTopic, configs)
	describeStoredDefault(entries, configs)
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if topicIndex[name] != nil {
			continue
		}
		doc, known := removedTopicKeys[name]
		value := visibleValue(configs[name], !known) // an unknown config may hold a secret
		entries = append(entries, Entry{
			Name: name, Value: value, Source: FromTopic, Sensitive: !known, Doc: doc, Synonyms: []Synonym{{name, value, FromTopic}},
		})
	}
	return entries
}

// DescribeGroup describes every group config for a group with the given overrides.
func (l Layers) DescribeGroup(configs map[string]string) []Entry {
	return l.describe(groupKeys, FromGroup, configs)
}

// DescribeClientMetrics describes every config of a subscription with the given overrides.
func DescribeClientMetrics(configs map[string]string) []Entry {
	return Layers{}.describe(clientMetricsKeys, FromClientMetrics, configs)
}

// describe corresponds to ConfigHelper.createTopicConfigEntry and its equivalents for other resource types.
func (l Layers) describe(keys []Key, own Source, configs map[string]string) []Entry {
	entries := make([]Entry, 0, len(keys))
	for i := range keys {
		k := &keys[i]
		text, set := configs[k.Name]
		if !set && !k.alwaysDescribed() && !l.inheritsDynamically(k) {
			continue
		}
		e := Entry{Name: k.Name, Type: k.Type, Sensitive: k.Sensitive(), Doc: k.Description()}
		if set {
			text = k.normalize(text)
			e.Synonyms = append(e.Synonyms, Synonym{k.Name, visibleValue(text, e.Sensitive), own})
		} else {
			text, _ = l.fallback(k)
		}
		if len(k.Fallback) > 0 {
			e.Synonyms = append(e.Synonyms, l.synonyms(k.Fallback[0].Name, e.Sensitive)...)
		} else if own == FromGroup {
			e.Synonyms = append(e.Synonyms, Synonym{k.Name, visibleValue(k.Default.Text, e.Sensitive), FromDefault})
		}
		if k.Name == flushMessages && !set {
			v, source := l.Topic(configs, k.Name)
			if text = v.String(); source == FromDefault { // The default depends on the other flush configs.
				e.Synonyms[0].Value = new(text)
			}
		}
		e.Value, e.Source = visibleValue(text, e.Sensitive), FromDefault
		if len(e.Synonyms) > 0 {
			e.Source = e.Synonyms[0].Source
		}
		entries = append(entries, l.conceal(k, e, !set))
	}
	return entries
}

// DescribeBroker describes the node's configs: the public configs in the registry and any others that are set.
func (l Layers) DescribeBroker() []Entry {
	l = l.asWritten()
	var entries []Entry
	for _, k := range Keys(ScopeNode) {
		if k.alwaysDescribed() {
			e := l.brokerEntry(k.Name)
			if e.Value != nil { // as in Apache Kafka, the synonyms keep the original text
				*e.Value = k.normalize(*e.Value)
			}
			entries = append(entries, e)
		}
	}
	for _, name := range l.names() {
		if k := nodeIndex[name]; k == nil || k.Scopes&ScopeNode == 0 || !k.alwaysDescribed() {
			entries = append(entries, l.brokerEntry(name))
		}
	}
	return entries
}

// DescribeCluster describes the cluster-wide dynamic configs that are set.
func DescribeCluster(configs map[string]string) []Entry {
	l := Layers{Cluster: configs}
	entries := make([]Entry, 0, len(configs))
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		e := l.brokerEntry(name)
		e.Synonyms = slices.DeleteFunc(e.Synonyms, func(s Synonym) bool { return s.Source != FromCluster })
		entries = append(entries, e)
	}
	return entries
}

// brokerEntry corresponds to ConfigHelper.createBrokerConfigEntry. It hides the value of an unknown config, which may be a secret.
func (l Layers) brokerEntry(name string) Entry {
	k := nodeIndex[baseName(name)]
	e := Entry{Name: name, Source: FromDefault, Sensitive: true, ReadOnly: true}
	if k != nil {
		e.Type, e.Sensitive, e.Doc = k.Type, k.Sensitive(), k.Description()
		e.ReadOnly = k.Name != name || k.Scopes&(ScopeCluster|ScopeBroker) == 0
	}
	e.Synonyms = l.synonyms(name, e.Sensitive)
	text, _, set := l.text(name)
	if !set && k != nil && k.Default.Set() {
		text, set = k.Default.Text, true
	}
	if set {
		e.Value = visibleValue(text, e.Sensitive)
	}
	if len(e.Synonyms) > 0 {
		e.Source = e.Synonyms[0].Source
	}
	return e
}

func (l Layers) names() []string {
	set := make(map[string]struct{})
	for _, layer := range []map[string]string{l.Broker, l.Cluster, l.Static} {
		for name := range layer {
			set[name] = struct{}{}
		}
	}
	return slices.Sorted(maps.Keys(set))
}

// synonymSets groups the configs that control the same setting, usually in different units. Each group is in order of precedence.
var synonymSets = [][]string{
	{"log.roll.ms", "log.roll.hours"},
	{"log.roll.jitter.ms", "log.roll.jitter.hours"},
	{"log.flush.interval.ms", "log.flush.scheduler.interval.ms"},
	{"log.retention.ms", "log.retention.minutes", "log.retention.hours"},
}

// synonymNames corresponds to DynamicBrokerConfig.brokerConfigSynonyms.
func synonymNames(name string) []string {
	if base := baseName(name); base != name {
		return []string{name, base}
	}
	for _, set := range synonymSets {
		// The scheduler interval is a fallback for the flush interval, but not the reverse.
		if slices.Contains(set, name) && name != "log.flush.scheduler.interval.ms" {
			return set
		}
	}
	return []string{name}
}

// synonyms lists the sources that set a node config or its synonyms, from the highest precedence down to the default. As in Apache Kafka, the list
// starts at the first entry for name itself, and is empty if there is no such entry.
func (l Layers) synonyms(name string, sensitive bool) []Synonym {
	var all []Synonym
	names := synonymNames(name)
	for _, layer := range []struct {
		values map[string]string
		source Source
	}{{l.Broker, FromBroker}, {l.Cluster, FromCluster}, {l.Static, FromStatic}} {
		for _, n := range names {
			if v, ok := layer.values[n]; ok {
				all = append(all, Synonym{n, visibleValue(v, sensitive), layer.source})
			}
		}
	}
	for _, n := range names {
		if k := nodeIndex[n]; k != nil && k.Scopes&ScopeNode != 0 && k.Default.Set() {
			all = append(all, Synonym{n, visibleValue(k.Default.Text, sensitive), FromDefault})
		}
	}
	own := slices.IndexFunc(all, func(s Synonym) bool { return s.Name == name })
	if own < 0 {
		return nil
	}
	return all[own:]
}

// alwaysDescribed reports whether DescribeConfigs lists the config even if it is not set.
func (k *Key) alwaysDescribed() bool { return !k.Internal && !k.OnlyIfSet }

// inheritsDynamically reports whether a config that Apache Kafka lacks gets its value from a dynamic broker config.
func (l Layers) inheritsDynamically(k *Key) bool {
	_, source := l.fallback(k)
	return k.OnlyIfSet && (source == FromBroker || source == FromCluster)
}

// normalize returns the canonical form of a value, such as "true" for " TRUE". It returns an invalid value unchanged, so that the operator can see it.
// Like Apache Kafka, it also leaves the value of an internal config unchanged.
func (k *Key) normalize(text string) string {
	v, err := k.Parse(text)
	if err != nil || k.Internal {
		return text
	}
	return v.String()
}

// SameValue reports whether two texts mean the same value of a config. DescribeConfigs normalizes values, so its text can differ from the stored text.
func SameValue(scope Scope, name, a, b string) bool {
	k, known := Lookup(scope, name)
	if a == b || !known {
		return a == b
	}
	x, errA := k.Parse(a)
	y, errB := k.Parse(b)
	return errA == nil && errB == nil && x.String() == y.String()
}

func visibleValue(text string, sensitive bool) *string {
	if sensitive {
		return nil
	}
	return &text
}
