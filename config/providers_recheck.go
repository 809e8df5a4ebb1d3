package config

import (
	"maps"
	"slices"
)

// Unavailable calls the providers again, and returns the configs of the properties file that can no longer be resolved.
func (r *Resolver) Unavailable() []Unresolved {
	if r == nil {
		return nil
	}
	return r.recheck(r.static, "the node uses the previous value, but cannot restart")
}

// Unavailable calls the providers again, and returns the resolved dynamic configs that can no longer be resolved.
func (l Layers) Unavailable() []Unresolved {
	const impact = "the broker uses the previous value until it restarts or one of its dynamic configs changes"
	o := l.origins
	return append(o.resolver.recheck(o.broker, impact), o.resolver.recheck(o.cluster, impact)...)
}

func (r *Resolver) recheck(layer resolutions, impact string) (all []Unresolved) {
	for _, name := range slices.Sorted(maps.Keys(layer)) {
		if layer[name].err != nil {
			continue
		}
		if err := r.resolve(layer[name].written, nil).err; err != nil {
			all = append(all, Unresolved{Name: name, Reason: err.Error(), Impact: impact})
		}
	}
	return all
}
