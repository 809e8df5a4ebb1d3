package config

import (
	"maps"
	"slices"
)

const coordinatorPackage = "org.apache.kafka.coordinator.group."

// builtInAssignors maps each config that lists assignors to the names of kvorum's assignors, by the class name in Apache Kafka.
var builtInAssignors = map[string]map[string]string{
	"group.consumer.assignors": {coordinatorPackage + "assignor.UniformAssignor": "uniform", coordinatorPackage + "assignor.RangeAssignor": "range"},
	"group.share.assignors":    {coordinatorPackage + "assignor.SimpleAssignor": "simple"},
	"group.streams.assignors":  {coordinatorPackage + "streams.assignor.StickyTaskAssignor": "sticky"},
}

// assignors returns the entries of a config that lists assignors, with each built-in class replaced by its name.
func (l Layers) assignors(key string) []string {
	names := slices.Clone(l.value(nodeIndex[key]).List)
	for i, class := range names {
		if name, ok := builtInAssignors[key][class]; ok {
			names[i] = name
		}
	}
	return names
}

// CustomAssignors returns the assignors in static configs that kvorum does not have. A broker skips them, which changes assignments. The broker must
// still start, because earlier releases accepted these configs.
func CustomAssignors(static map[string]string) (custom []Property) {
	for _, key := range slices.Sorted(maps.Keys(builtInAssignors)) {
		builtIn := slices.Collect(maps.Values(builtInAssignors[key]))
		for _, name := range (Layers{Static: static}).assignors(key) {
			if !slices.Contains(builtIn, name) {
				custom = append(custom, Property{Name: key, Value: name})
			}
		}
	}
	return custom
}
