package brokerdefaults

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
)

// Problems reports each default on which the brokers differ, unless a cluster-wide config has settled it.
func Problems(im *image.Image) (all []problem.Problem) {
	brokers := map[string]map[string][]string{} // by config and value
	effective := config.DeletingDefaultsOf(nil)
	for id, d := range reports(im) {
		if len(brokers) == 0 {
			maps.DeleteFunc(d, func(name, _ string) bool { _, known := effective[name]; return !known })
			effective = d
		}
		effective = effective.LeastDestructive(d)
		for name, value := range d {
			if brokers[name] == nil {
				brokers[name] = map[string][]string{}
			}
			brokers[name][value] = append(brokers[name][value], fmt.Sprint(id))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(effective)) {
		if _, settled := im.ConfigValue(image.Resource{Type: image.ResourceBroker}, name); !settled && len(brokers[name]) > 1 {
			all = append(all, differing(name, effective[name], brokers[name]))
		}
	}
	return all
}

// differing describes one config. brokers lists the brokers by value.
func differing(name, effective string, brokers map[string][]string) problem.Problem {
	rarestFirst := func(a, b string) int { return cmp.Or(cmp.Compare(len(brokers[a]), len(brokers[b])), cmp.Compare(a, b)) }
	var parts []string
	for _, value := range slices.SortedFunc(maps.Keys(brokers), rarestFirst) {
		noun := "broker"
		if len(brokers[value]) > 1 {
			noun = "brokers"
		}
		parts = append(parts, fmt.Sprintf("%q on %s %s", value, noun, strings.Join(brokers[value], ", ")))
	}
	remedy := "give the config one value in every broker's server.properties, and restart the brokers that change"
	if k, _ := config.Lookup(config.ScopeNode, name); k.Scopes&config.ScopeCluster != 0 {
		remedy = fmt.Sprintf("run `kvorum cluster config set %s=%s` with the value that you intend, or %s", name, cmp.Or(effective, "POLICY"), remedy)
	}
	return problem.Problem{
		Kind:    problem.BrokerDefaultsDiffer,
		Summary: fmt.Sprintf("the brokers' server.properties differ in %s: %s", name, strings.Join(parts, "; ")),
		Impact:  "all brokers apply the least destructive value, " + cmp.Or(effective, "which neither deletes nor compacts") + ", so they may use more disk space",
		Remedy:  remedy,
	}
}
