package config

import (
	"maps"
	"math"
	"slices"
	"strings"

	"kvorum/config/configdef"
)

// groupBounds lists the group configs whose range is limited by node configs, in the order in which Apache Kafka checks them
// (GroupConfig.validateValues). The bounds are group.<kind>.min.<rest> and group.<kind>.max.<rest>.
var groupBounds = []struct{ kind, rest string }{
	{"consumer", "heartbeat.interval.ms"},
	{"consumer", "session.timeout.ms"},
	{"consumer", "assignment.interval.ms"},
	{"share", "heartbeat.interval.ms"},
	{"share", "session.timeout.ms"},
	{"share", "record.lock.duration.ms"},
	{"share", "delivery.count.limit"},
	{"share", "partition.max.record.locks"},
	{"share", "assignment.interval.ms"},
	{"streams", "heartbeat.interval.ms"},
	{"streams", "session.timeout.ms"},
	{"streams", "num.standby.replicas"},
	{"streams", "assignment.interval.ms"},
	{"streams", "task.offset.interval.ms"},
	{"streams", "num.warmup.replicas"},
}

// GroupRanges returns the minimum and maximum value that a group can set, by group config name.
func (l Layers) GroupRanges() map[string][2]int64 {
	ranges := make(map[string][2]int64, len(groupBounds))
	for _, b := range groupBounds {
		ranges[b.kind+"."+b.rest] = l.groupRange(b.kind, b.rest)
	}
	return ranges
}

func (l Layers) groupRange(kind, rest string) [2]int64 {
	r := [2]int64{0, math.MaxInt32}
	if low, ok := boundKey(kind, "min", rest); ok {
		r[0] = l.number(low)
	}
	if high, ok := boundKey(kind, "max", rest); ok {
		r[1] = l.number(high)
	}
	return r
}

// ValidateGroupChange is like ValidateGroup for a group that already has configs. It tolerates an unchanged assignor name that was inherited from an
// Apache Kafka cluster, even if kvorum does not have that assignor.
func ValidateGroupChange(current, proposed map[string]string, defaults Layers) error {
	if err := ValidateGroup(proposed, defaults); err != nil {
		return err
	}
	name, ok := proposed[assignorKey]
	assignors := defaults.assignors("group.streams.assignors")
	if old, had := current[assignorKey]; ok && !(had && old == name) && !slices.Contains(assignors, strings.TrimFunc(name, configdef.IsJavaSpace)) {
		return invalid("%s '%s' is not a registered task assignor. Registered assignors are: [%s].", assignorKey, name, strings.Join(assignors, ", "))
	}
	tags := configdef.SplitList(strings.TrimFunc(proposed[tagsKey], configdef.IsJavaSpace))
	if len(configdef.WithoutDuplicates(slices.Clone(tags))) != len(tags) {
		return invalid("%s must not contain duplicate tag keys.", tagsKey)
	}
	return nil
}

// ValidateGroup checks proposed, the complete set of configs that a group would have. The defaults supply the bounds and the values of unset configs.
func ValidateGroup(proposed map[string]string, defaults Layers) error {
	for _, name := range slices.Sorted(maps.Keys(proposed)) {
		if groupIndex[name] == nil {
			return invalid("Unknown group config name: %s", name)
		}
	}
	values := make(map[string]Value, len(groupKeys))
	for i := range groupKeys {
		k := &groupKeys[i]
		text, ok := proposed[k.Name]
		if !ok {
			text, _ = defaults.fallback(k)
		}
		v, err := k.Parse(text)
		if err != nil {
			return err
		}
		values[k.Name] = v
	}
	for _, b := range groupBounds {
		_, given := proposed[b.kind+"."+b.rest]
		if err := checkBound(values, given, b.kind, b.rest, defaults); err != nil {
			return err
		}
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		session, heartbeat := kind+".session.timeout.ms", kind+".heartbeat.interval.ms"
		if values[session].Int <= values[heartbeat].Int {
			return invalid("%s must be greater than %s", session, heartbeat)
		}
	}
	return nil
}

// checkBound checks the range of a group's own value or, if the group sets none, of the node default.
func checkBound(values map[string]Value, given bool, kind, rest string, defaults Layers) error {
	name := kind + "." + rest
	n, r := values[name].Int, defaults.groupRange(kind, rest)
	low, hasLow := boundKey(kind, "min", rest)
	high, hasHigh := boundKey(kind, "max", rest)
	switch {
	case n >= r[0] && n <= r[1]:
		return nil
	case !given && n < r[0]:
		return invalid("%s must be greater than or equal to %s", name, low.Name)
	case !given:
		return invalid("%s must be less than or equal to %s", name, high.Name)
	case !hasLow:
		return invalid("%s must be less than or equal to %d", name, r[1])
	case !hasHigh:
		return invalid("%s must be greater than or equal to %d", name, r[0])
	}
	return invalid("%s must be in the range %d to %d inclusive.", name, r[0], r[1])
}

// boundKey returns the node config that holds a bound. It drops the "num." prefix, so the upper bound of "num.standby.replicas" is
// "max.standby.replicas".
func boundKey(kind, end, rest string) (*Key, bool) {
	rest = strings.TrimPrefix(rest, "num.")
	k := nodeIndex["group."+kind+"."+end+"."+rest]
	return k, k != nil
}
