package core

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/protocol/mirror"
)

// MinCompactionLag is the name of the config that keeps recent history from being compacted.
const MinCompactionLag = "min.compaction.lag.ms"

const (
	cleanupPolicy      = "cleanup.policy"
	retentionMs        = "retention.ms"
	retentionBytes     = "retention.bytes"
	tombstoneRetention = "delete.retention.ms"
	maxCompactionLag   = "max.compaction.lag.ms"
	timestampBefore    = "message.timestamp.before.max.ms"
	timestampAfter     = "message.timestamp.after.max.ms"
	// timestampDifference is what Apache Kafka had in place of the two configs above before 3.6, and had in addition to them before 4.0.
	timestampDifference = "message.timestamp.difference.max.ms"

	unlimited = "9223372036854775807"
	// centuryMs is effectively unlimited, and does not overflow when it is added to a timestamp.
	centuryMs = "3155760000000"
)

// followed lists the configs that decide what a topic stores. All other configs stay local. The policy comes first, because it determines the effect of
// the others.
var followed = []string{
	cleanupPolicy, retentionMs, retentionBytes, tombstoneRetention, MinCompactionLag, maxCompactionLag, "min.cleanable.dirty.ratio",
	"max.message.bytes", "max.decompressed.message.bytes", "compression.type", "compression.gzip.level", "compression.lz4.level", "compression.zstd.level",
	"message.timestamp.type", timestampBefore, timestampAfter,
}

// SourceConfig is a topic config in a DescribeConfigs response of the source.
type SourceConfig struct {
	Value string
	// Override is true if the config is set on the topic.
	Override bool
}

// SourceConfigs holds the configs of a source topic by name. It is empty if the source does not support DescribeConfigs.
type SourceConfigs map[string]SourceConfig

// Tiered reports whether the topic uses the tiered storage of Apache Kafka, Confluent or Redpanda.
func (s SourceConfigs) Tiered() bool {
	return slices.ContainsFunc([]string{"remote.storage.enable", "confluent.tier.enable", "redpanda.remote.write"}, func(name string) bool {
		return strings.EqualFold(s[name].Value, "true")
	})
}

// Followed returns the effective values of the followed configs in their canonical form, and reports the configs that the destination cannot apply. An
// unknown value of a config that deletes records becomes one that deletes nothing.
func (s SourceConfigs) Followed(topic string, findings *Findings) map[string]string {
	values := make(map[string]string, len(followed))
	var unsupported []string
	for name, c := range s {
		key, known := config.Lookup(config.ScopeTopic, name)
		switch {
		case !known && c.Override && name != timestampDifference:
			unsupported = append(unsupported, quote(name))
		case known && slices.Contains(followed, name):
			if v, err := key.Parse(c.Value); err == nil {
				values[name] = v.String()
			} else {
				unsupported = append(unsupported, quote(name+"="+c.Value))
			}
		}
	}
	if limit, err := strconv.ParseInt(s[timestampDifference].Value, 10, 64); err == nil && limit >= 0 {
		for _, name := range []string{timestampBefore, timestampAfter} {
			if values[name] == "" || values[name] == unlimited {
				values[name] = strconv.FormatInt(limit, 10)
			}
		}
	}
	if len(unsupported) > 0 {
		slices.Sort(unsupported)
		findings.Add(mirror.UnsupportedConfig, topic, "Topic %s has configs that kvorum does not support and does not copy: %s.", topic, enumerate(unsupported))
	}
	retainIfUnknown(topic, values, findings)
	return values
}

func retainIfUnknown(topic string, values map[string]string, findings *Findings) {
	policy, known := values[cleanupPolicy]
	if !known { // The topic may be compacted, in which case the source ignores its retention.
		policy, values[cleanupPolicy], values[retentionMs], values[retentionBytes] = "delete", "delete", "", ""
	}
	if values[retentionMs] == "" {
		values[retentionMs] = "-1"
		findings.Add(mirror.UnsupportedConfig, topic, "The source does not report a usable cleanup.policy and retention.ms for topic %s, so the mirror sets "+
			"unlimited retention. To limit it, set retention.ms in this cluster.", topic)
	}
	if values[retentionBytes] == "" {
		values[retentionBytes] = "-1"
	}
	if values[tombstoneRetention] == "" && strings.Contains(policy, "compact") {
		values[tombstoneRetention] = centuryMs
	}
}

// NewTopic returns the report that creates a mirror topic with the values from Followed. It sets all of them on the topic, so that no change of the
// destination's defaults can delete mirrored records.
func NewTopic(t SourceTopic, values map[string]string) mirror.SourceTopic {
	return mirror.SourceTopic{Name: t.Name, ID: t.ID, Partitions: len(t.Leaders), Configs: values, Set: values}
}

// Follow returns the report that brings a mirror topic up to date, and whether anything has changed. values is the result of Followed, or nil if the
// configs could not be read. Unless accept is true, a change that would delete records is only reported as a finding. A config that the topic
// does not set is pinned, as in NewTopic.
func Follow(t SourceTopic, values map[string]string, local LocalTopic, defaults config.Layers, accept bool, findings *Findings) (mirror.SourceTopic, bool) {
	report := mirror.SourceTopic{Name: t.Name, ID: t.ID, Partitions: len(t.Leaders), Configs: map[string]string{}, Set: map[string]string{}}
	maps.Copy(report.Configs, local.Configs)
	policy, _ := defaults.Topic(local.Overrides, cleanupPolicy)
	var pending []string
	for _, name := range followed {
		value, reported := values[name]
		stored, known := local.Configs[name]
		_, pinned := local.Overrides[name]
		changed := !known || stored != value
		if !reported || pinned && !changed {
			continue
		}
		current, _ := defaults.Topic(local.Overrides, name)
		next, _ := defaults.Topic(map[string]string{name: value}, name)
		waits := !accept && deletesRecords(name, current, next, policy.List)
		if waits {
			interim := interimValue(name, current, next)
			pending = append(pending, name+" from "+strconv.Quote(interim)+" to "+strconv.Quote(value))
			value = interim
			next, _ = defaults.Topic(map[string]string{name: value}, name)
		}
		differs := current.String() != value
		if !waits || differs || !changed { // A change is pending for as long as the stored value differs from the source's.
			report.Configs[name] = value
		}
		if differs || !pinned {
			report.Set[name] = value
		}
		if name == cleanupPolicy {
			policy = next
		}
	}
	if len(pending) > 0 {
		findings.Add(mirror.ConfigPending, t.Name, "Following the source would delete records of topic %s here, by changing %s. Only "+
			"`kvorum mirror resume %s --topics %s --accept-configs` applies such a change.", t.Name, strings.Join(pending, ", and "), local.Mirror, t.Name)
	}
	return report, report.Partitions > local.Partitions || len(report.Set) > 0 || !maps.Equal(report.Configs, local.Configs)
}

// interimValue returns the value that applies while a change waits for confirmation. A cleanup policy that the source has dropped ends immediately,
// because it would delete records that the source retains. The empty policy deletes nothing.
func interimValue(name string, current, next config.Value) string {
	if name != cleanupPolicy {
		return current.String()
	}
	return strings.Join(slices.DeleteFunc(slices.Clone(current.List), func(p string) bool { return !slices.Contains(next.List, p) }), ",")
}

// deletesRecords reports whether a change makes a topic with the given cleanup policy delete records that it would otherwise retain.
func deletesRecords(name string, current, next config.Value, policy []string) bool {
	shorter := limit(next.Int) < limit(current.Int)
	switch name {
	case cleanupPolicy:
		return slices.ContainsFunc(next.List, func(p string) bool { return !slices.Contains(current.List, p) })
	case retentionMs, retentionBytes:
		return shorter && slices.Contains(policy, "delete")
	case tombstoneRetention, MinCompactionLag, maxCompactionLag:
		return shorter && slices.Contains(policy, "compact")
	}
	return false
}

// limit makes the negative values, which mean no limit, compare as the largest.
func limit(n int64) int64 {
	if n < 0 {
		return math.MaxInt64
	}
	return n
}

// quote makes a text from the source safe to show.
func quote(text string) string {
	const maxQuoted = 200
	return strconv.Quote(text[:min(len(text), maxQuoted)])
}

// enumerate joins the first few items, and counts the rest.
func enumerate(items []string) string {
	const maxListed = 5
	if len(items) <= maxListed {
		return strings.Join(items, ", ")
	}
	return strings.Join(items[:maxListed], ", ") + " and " + strconv.Itoa(len(items)-maxListed) + " more"
}
