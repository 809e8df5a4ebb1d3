package changetext

import (
	"cmp"
	"fmt"
	"strings"

	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

// mirrorStateChange describes a change to the stored state of a mirror. It returns "" for another resource.
func mirrorStateChange(resource, key string, before, after *string) string {
	switch resource {
	case mirrorstate.Mirrors.Resource().Name:
		return "Mirror " + key + " " + mirrorChange(before, after)
	case mirrorstate.Topics.Resource().Name:
		return mirrorTopicChange(key, before, after)
	case mirrorstate.Partitions.Resource().Name:
		topic, partition, _ := strings.Cut(key, ":")
		return "Partition " + partition + " of the mirror topic with ID " + topic + ": " + mirrorPartitionChange(after)
	case mirrorstate.Groups.Resource().Name:
		name, _, _ := strings.Cut(key, ":")
		if group := decode(*cmp.Or(after, before, new("")), mirror.GroupEntry{}).Name; group != "" {
			return "Mirror " + name + ": entry of group " + group + " " + verb(before, after, "added", "changed", "removed")
		}
		return "Mirror " + name + ": list of groups " + verb(before, after, "started", "changed", "removed")
	case mirrorstate.Resets.Resource().Name:
		topic, partition, _ := strings.Cut(key, ":")
		return "Partition " + partition + " of the topic with ID " + topic + ": producer reset " + verb(before, after, "stored", "replaced", "removed")
	case mirrorstate.CredentialsResource.Name:
		name, property, _ := strings.Cut(key, "/")
		return "Mirror " + name + ": client property " + property + " " + verb(before, after, "set, value hidden", "changed, value hidden", "removed")
	}
	return ""
}

func mirrorChange(before, after *string) string {
	if after == nil {
		return "deleted"
	}
	now := decode(*after, mirror.Mirror{})
	if before == nil {
		return "created for topics " + now.Topics + " from " + list(now.Source) + either(now.Paused, ", paused", "")
	}
	was := decode(*before, mirror.Mirror{})
	switch {
	case now.Ended && !was.Ended:
		return "ended, and adds no more topics"
	case now.Paused != was.Paused:
		return either(now.Paused, "paused", "resumed")
	}
	return "changed" + fieldChanges(before, *after)
}

func mirrorTopicChange(id string, before, after *string) string {
	var was mirror.Topic
	if before != nil {
		was = decode(*before, was)
	}
	if after == nil {
		return "Mirror entry of topic " + cmp.Or(was.Name, "with ID "+id) + " removed"
	}
	now := decode(*after, mirror.Topic{})
	change := "has other configs at the source"
	switch {
	case now.Phase == mirror.Promoted:
		change = "was promoted, and accepts writes"
	case now.Phase == mirror.Sealing:
		change = either(now.Failover, "is being failed over", "is being promoted")
	case was.Phase != mirror.Mirroring:
		change = "was added, and is read-only"
	case now.Paused && !was.Paused:
		change = "was paused"
	case now.Attempt != was.Attempt:
		change = "was resumed"
	}
	return "Mirror " + now.Mirror + ": topic " + cmp.Or(now.Name, "with ID "+id) + " " + change
}

func mirrorPartitionChange(after *string) string {
	if after == nil {
		return "entry removed"
	}
	switch p := decode(*after, mirror.Partition{}); {
	case p.Stop != nil:
		return fmt.Sprintf("sealed at offset %d, with %s", p.Stop.EndOffset, count(p.Stop.AbortedCount, "aborted transaction", "aborted transactions"))
	case p.AcceptGapAt != nil && *p.AcceptGapAt == 0:
		return "starts at the source's log start offset"
	case p.AcceptGapAt != nil: // A later truncation would have removed this field.
		return fmt.Sprint("gap accepted at offset ", *p.AcceptGapAt)
	case p.Truncate != nil:
		return fmt.Sprint("truncation to offset ", p.Truncate.Offset, " requested")
	}
	return "entry changed"
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}
