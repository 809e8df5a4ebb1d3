package migration

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/internal/kafka"
)

// UsesTieredStorage reports whether any broker has tiered storage enabled.
func (a *ClusterFacts) UsesTieredStorage() bool {
	return slices.ContainsFunc(a.Brokers, func(b BrokerFacts) bool { return config.Layers{Static: b.Static}.RemoteStorageEnabled() })
}

// checkCatalog reports a __remote_log_metadata topic that has lost records or can lose them. Apache Kafka brokers accept such a loss silently, but a
// kvorum broker stops its uploads and deletions.
func checkCatalog(a *ClusterFacts) []Finding {
	const check, topic = "remote-catalog", kafka.RemoteMetadataTopic
	c := a.Catalog
	if c.Err != nil {
		return []Finding{{check, Blocker, fmt.Sprintf("cannot determine whether %s has lost records: %v", topic, c.Err), incompleteAdvice}}
	}
	var out []Finding
	if len(c.Trimmed) > 0 {
		out = append(out, Finding{check, Later,
			fmt.Sprintf("records were deleted from %s (partition %s): a kvorum broker would neither upload nor delete remote segments", topic, FormatList(c.Trimmed)),
			"check for lost segments with kvorum storage remote verify BUCKET-URL, set kvorum.remote.metadata.accept.incomplete=true in " +
				"the kvorum brokers' config files, and pass --allow remote-catalog"})
	}
	if limits := c.limits(); len(limits) > 0 {
		out = append(out, Finding{check, Note,
			fmt.Sprintf("%s has %s: a kvorum broker that misses a deleted record neither uploads nor deletes remote segments", topic, strings.Join(limits, " and ")),
			"set cleanup.policy=delete, retention.ms=-1 and retention.bytes=-1 on the topic"})
	}
	return out
}

// limits returns the topic's configs that can delete records.
func (c CatalogFacts) limits() (limits []string) {
	policy := c.Configs["cleanup.policy"]
	if strings.Contains(policy, "compact") {
		limits = append(limits, "cleanup.policy="+policy)
	}
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		if value := c.Configs[name]; strings.Contains(policy, "delete") && !strings.HasPrefix(value, "-") {
			limits = append(limits, name+"="+value)
		}
	}
	return limits
}
