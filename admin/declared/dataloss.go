package declared

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

const cleanupPolicy = "cleanup.policy"

// retentionLimits are the configs that delete records sooner when they are lowered, with the cleanup policy under which they apply.
var retentionLimits = []struct{ key, policy, effect string }{
	{"retention.ms", "delete", "older records are deleted"},
	{"retention.bytes", "delete", "the oldest records above that size are deleted"},
	{"min.compaction.lag.ms", "compact", "overwritten records are removed sooner"},
	{"delete.retention.ms", "compact", "tombstones are removed sooner"},
}

// RetentionConfigs returns the topic configs that determine when records are deleted.
//
// Unstable: RetentionConfigs is exported only for kvorum's own packages.
func RetentionConfigs() []string {
	keys := []string{cleanupPolicy}
	for _, l := range retentionLimits {
		keys = append(keys, l.key)
	}
	return keys
}

const topicDeleted = "the topic is deleted with all its records"

// dataLoss explains how a change deletes records that the topic would otherwise retain. It compares effective values, because adding
// or removing an override can lower a limit too. If a default is unknown, it assumes the worst.
func dataLoss(change TopicChange, overrides, defaults map[string]string) []string {
	switch change.Action {
	case Create:
		return nil
	case Delete:
		return []string{topicDeleted}
	}
	before := effectiveConfigs{}
	maps.Copy(before, defaults)
	maps.Copy(before, overrides)
	after, changed := maps.Clone(before), map[string]bool{}
	for _, c := range change.Configs {
		changed[c.Key] = true
		delete(after, c.Key)
		if c.To != nil {
			after[c.Key] = *c.To
		} else if value, known := defaults[c.Key]; known {
			after[c.Key] = value
		}
	}
	var losses []string
	if changed[cleanupPolicy] {
		losses = policyLosses(before, after)
	}
	for _, l := range retentionLimits {
		if changed[l.key] && after.hasPolicy(l.policy, true) && after.limit(l.key, 0) < before.limit(l.key, unlimited) {
			losses = append(losses, describeLoss(l.key, before, after, l.effect))
		}
	}
	const remote = "remote.storage.enable"
	if changed[remote] && before.isTrue(remote) && !after.isTrue(remote) {
		losses = append(losses, "tiered storage is disabled: remote segments are deleted")
	}
	return losses
}

// policyLosses explains the effect of the cleanup policies that a change enables.
func policyLosses(before, after effectiveConfigs) (losses []string) {
	enables := func(policy string) bool { return after.hasPolicy(policy, true) && !before.hasPolicy(policy, false) }
	if enables("compact") {
		losses = append(losses, describeLoss(cleanupPolicy, before, after, "compaction retains only the latest record of each key"))
	}
	if enables("delete") && (after.limit("retention.ms", 0) != unlimited || after.limit("retention.bytes", 0) != unlimited) {
		losses = append(losses, describeLoss(cleanupPolicy, before, after, "records beyond the retention limits are deleted"))
	}
	return losses
}

func describeLoss(key string, before, after effectiveConfigs, effect string) string {
	from, knownBefore := before[key]
	to, knownAfter := after[key]
	if !knownBefore || !knownAfter {
		return fmt.Sprintf("%s changes, and the cluster's default could not be read: it is possible that %s", key, effect)
	}
	return fmt.Sprintf("%s changes from %s to %s: %s", key, from, to, effect)
}

// effectiveConfigs are the values that apply to a topic. A missing key is unknown.
type effectiveConfigs map[string]string

const unlimited = math.MaxInt64

// limit returns a numeric limit, or ifUnknown. Kafka treats a negative limit as unlimited.
func (c effectiveConfigs) limit(key string, ifUnknown int64) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(c[key]), 10, 64)
	switch {
	case err != nil:
		return ifUnknown
	case n < 0:
		return unlimited
	}
	return n
}

func (c effectiveConfigs) hasPolicy(policy string, ifUnknown bool) bool {
	list, known := c[cleanupPolicy]
	if !known {
		return ifUnknown
	}
	return slices.ContainsFunc(strings.Split(list, ","), func(p string) bool { return strings.TrimSpace(p) == policy })
}

func (c effectiveConfigs) isTrue(key string) bool {
	return strings.EqualFold(strings.TrimSpace(c[key]), "true")
}
