package config

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// deletingDefaults lists the node configs that decide when data is deleted, other than cleanupPolicyKey. A larger value deletes less, and a negative one
// nothing.
var deletingDefaults = []string{
	"kvorum.topic.restore.window.ms", "log.cleaner.delete.retention.ms", "log.cleaner.min.compaction.lag.ms", "log.retention.bytes", retentionKey,
	"offsets.retention.minutes", "producer.id.expiration.ms", "transactional.id.expiration.ms",
}

const cleanupPolicyKey, retentionKey = "log.cleanup.policy", "log.retention.ms"

// DeletingDefaults holds the node configs that decide when data is deleted, by name and in a canonical form.
type DeletingDefaults map[string]string

// DeletingDefaultsOf returns the values that follow from a server.properties.
func DeletingDefaultsOf(static map[string]string) DeletingDefaults {
	l, d := Layers{Static: static}, DeletingDefaults{}
	for _, name := range deletingDefaults {
		n := l.Number
		if name == retentionKey { // It has synonyms in other units.
			n = func(string) int64 { v, _ := l.Topic(nil, "retention.ms"); return v.Int }
		}
		d[name] = strconv.FormatInt(max(n(name), -1), 10)
	}
	policy := l.value(nodeIndex[cleanupPolicyKey]).List
	d[cleanupPolicyKey] = strings.Join(slices.Compact(slices.Sorted(slices.Values(policy))), ",")
	return d
}

// LeastDestructive returns, for each config of d, a value that deletes no more than either d or other does. It ignores what it does not understand in other,
// which may come from a later release.
func (d DeletingDefaults) LeastDestructive(other DeletingDefaults) DeletingDefaults {
	result := maps.Clone(d)
	for name, own := range d {
		theirs, known := other[name]
		if known && name == cleanupPolicyKey {
			shared := slices.DeleteFunc(strings.Split(own, ","), func(p string) bool { return !slices.Contains(strings.Split(theirs, ","), p) })
			result[name] = strings.Join(shared, ",")
			continue
		}
		a, errA := strconv.ParseInt(own, 10, 64)
		b, errB := strconv.ParseInt(theirs, 10, 64)
		if _, err := nodeIndex[name].Parse(theirs); cmp.Or(errA, errB, err) == nil && a >= 0 && (b < 0 || b > a) {
			result[name] = theirs
		}
	}
	return result
}

// SharedWith returns l with the least destructive of its own and other brokers' defaults in place of those in server.properties. Dynamic configs still take
// precedence.
func (l Layers) SharedWith(others []DeletingDefaults) Layers {
	own := DeletingDefaultsOf(l.Static)
	shared := maps.Clone(own)
	for _, other := range others {
		shared = shared.LeastDestructive(other)
	}
	if maps.DeleteFunc(shared, func(name, value string) bool { return own[name] == value }); len(shared) > 0 {
		static := map[string]string{}
		maps.Copy(static, l.Static)
		maps.Copy(static, shared)
		l.Static = static
	}
	return l
}

// RestoreWindow returns how long the logs and offsets of deleted topics are retained. Zero means that they are not retained.
func (l Layers) RestoreWindow() time.Duration { return l.millis("kvorum.topic.restore.window.ms") }

// OffsetsRetention returns offsets.retention.minutes.
func (l Layers) OffsetsRetention() time.Duration {
	return time.Duration(l.Number("offsets.retention.minutes")) * time.Minute
}

// TransactionalIDExpiration returns transactional.id.expiration.ms.
func (l Layers) TransactionalIDExpiration() time.Duration {
	return l.millis("transactional.id.expiration.ms")
}
