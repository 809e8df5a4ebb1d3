package config

import (
	"slices"
	"strings"
)

// A config that kvorum does not apply is ignored with a warning. It is rejected only if its absence would weaken security or durability, or change
// results. An unknown name is rejected too, because it can be a misspelling of such a config.

// tieredPrefixes are the prefixes of tiered storage configs and their plugins. The plugins ignore names that they do not know, so a file that
// was written for them may contain any such name.
var tieredPrefixes = []string{rsm, rlmm, "remote.log."}

// ignoredName reports whether a name that is not in the registry is known to be harmless in server.properties.
func ignoredName(name string) bool {
	if base := baseName(name); base != name {
		k := nodeIndex[base]
		return k != nil && (k.Effect == Ignored || base == "connections.max.idle.ms")
	}
	_, gone := removed[name]
	return gone || foreign(name) || slices.ContainsFunc(tieredPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// isBuiltIn reports whether v asks a rejected config for nothing but what kvorum does anyway.
func (k *Key) isBuiltIn(v Value) bool {
	text := v.String()
	return text == "" || text == k.Default.Text || slices.Contains(builtIn[k.Name], text)
}

// Replacement returns the configs that serve the purpose of an ignored config in kvorum, or "" if there are none.
func Replacement(name string) string {
	if k := nodeIndex[name]; k != nil {
		return k.Instead
	}
	if strings.HasSuffix(name, "fetch.chunk.cache.size") {
		return "kvorum.remote.storage.cache.bytes"
	}
	return ""
}
