package core

import (
	"slices"
	"strings"

	"kvorum/internal/bounded/regex"
	"kvorum/internal/kafka"
)

// maxNamed limits the result of Named.
const maxNamed = 1000

// Named returns the selected names that a pattern such as orders|payments spells out. A source hides the topics and groups that a principal may not
// describe, so only a request for a name can reveal that a permission is missing.
func Named(pattern string, selects func(string) bool) []string {
	var names []string
	for alternative := range strings.SplitSeq(pattern, "|") {
		name := strings.ReplaceAll(strings.Trim(strings.TrimPrefix(alternative, "(?:"), "()^$"), `\`, "")
		if name != "" && !strings.ContainsAny(name, "*+?[]{}()") && selects(name) && len(names) < maxNamed && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// ProbeGroup returns the name of a group that does not exist, and that starts like the groups that the pattern selects. The source's error for that
// name shows whether a wildcard or prefixed ACL covers those groups.
func ProbeGroup(pattern string) string {
	var prefix string
	if compiled, err := regex.Remote.Compile(strings.TrimPrefix(pattern, "^")); err == nil {
		prefix, _ = compiled.LiteralPrefix()
	}
	return prefix + "kvorum-mirror-preflight"
}

// internalPrefixes start the names of topics that belong to the source's brokers, although Metadata does not mark them as internal.
var internalPrefixes = []string{kafka.RemoteMetadataTopic, "__cluster_metadata", "__amazon_msk_", "__redpanda", "_redpanda."}

func isInternal(t SourceTopic) bool {
	return t.Internal || kafka.InternalTopic(t.Name) ||
		slices.ContainsFunc(internalPrefixes, func(prefix string) bool { return strings.HasPrefix(t.Name, prefix) })
}
