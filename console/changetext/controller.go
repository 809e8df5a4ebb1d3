package changetext

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/losses"
	"kvorum/metadatalog/retentionhold"
	"kvorum/protocol/loss"
)

// controllerChange describes a change to an entry that the balancer, guardrails, mirrors, losses or retention holds store. It returns "" for a resource that
// it does not know.
func controllerChange(resource, key string, before, after *string) string {
	switch resource {
	case balancerstate.Pauses.Resource().Name:
		return pauseChange(after)
	case balancerstate.Maintenances.Resource().Name:
		return "Broker " + key + " " + verb(before, after, "entered", "entered", "left") + " maintenance"
	case balancerstate.Decommissions.Resource().Name:
		return "Decommission of broker " + key + " " + decommissionChange(before, after)
	case balancerstate.Moves.Resource().Name:
		return moveChange(key, before, after)
	case retentionhold.Resource().Name:
		return retentionHoldChange(key, before, after)
	case historyid.Resource().Name:
		return "History ID of the metadata log " + verb(before, after, "assigned", "changed", "removed")
	case losses.Table.Resource().Name:
		return lossChange(before, after)
	case "guardrails":
		return guardrailChange(key, before, after)
	}
	if !strings.HasPrefix(resource, "guardrails.owners.") {
		return mirrorStateChange(resource, key, before, after)
	}
	if after == nil {
		return "Owner of the topic with ID " + key + " removed"
	}
	return "Owner of the topic with ID " + key + " set to " + decode(*after, struct{ Principal string }{}).Principal
}

func retentionHoldChange(id string, before, after *string) string {
	topic := "the topic with ID " + id
	if entry := cmp.Or(after, before); entry != nil {
		topic = "topic " + decode(*entry, retentionhold.Hold{Topic: id}).Topic
	}
	return "Retention and compaction of " + topic + either(after == nil, " resumed", " suspended")
}

func lossChange(before, after *string) string {
	var l loss.Loss
	if entry := cmp.Or(after, before); entry != nil {
		l = decode(*entry, l)
	}
	if l.Accepted && after != nil {
		return "Loss of " + l.Subject() + " accepted"
	}
	if l.Cause.Unaccepted() {
		return "Partition " + l.Subject() + either(after == nil, " no longer waits", " waits") + " for an operator to accept a loss"
	}
	return "Loss of " + l.Subject() + " (" + string(l.Cause) + ")" + either(after == nil, " cleared", " recorded")
}

func pauseChange(after *string) string {
	if after == nil {
		return "Balancer resumed"
	}
	if reason := decode(*after, balancerstate.Pause{}).Reason; reason != "" {
		return "Balancer paused: " + reason
	}
	return "Balancer paused"
}

func decommissionChange(before, after *string) string {
	switch {
	case after == nil && before != nil && decode(*before, balancerstate.Decommission{}).Finished():
		return "cleared, so the broker can register again"
	case after == nil:
		return "canceled"
	}
	d := decode(*after, balancerstate.Decommission{})
	if d.Finished() {
		return "completed"
	}
	return "started, with " + count(d.Replicas, "replica", "replicas") + " to move"
}

// moveChange describes the balancer's entry for a move, whose key is TOPIC-ID:PARTITION.
func moveChange(key string, before, after *string) string {
	_, partition, _ := strings.Cut(key, ":")
	switch {
	case after != nil:
		m := decode(*after, balancerstate.Move{})
		return "Balancer moves " + m.Topic + "-" + partition + " from " + list(m.From) + " to " + list(m.To) + " (" + m.Goal + "): " + m.Reason
	case before != nil:
		return "Balancer's move of " + decode(*before, balancerstate.Move{}).Topic + "-" + partition + " ended"
	}
	return "Balancer's move of " + key + " ended"
}

func guardrailChange(name string, before, after *string) string {
	text := "Guardrail " + name + " " + verb(before, after, "created", "changed", "deleted")
	if after == nil {
		return text
	}
	return text + fieldChanges(before, *after)
}

// fieldChanges lists the fields of two JSON objects that differ, with their values in JSON. The list starts with a colon, unless it is empty.
func fieldChanges(before *string, after string) string {
	was, now := map[string]json.RawMessage{}, decode(after, map[string]json.RawMessage{})
	if before != nil {
		was = decode(*before, was)
	}
	fields := slices.AppendSeq(slices.Collect(maps.Keys(was)), maps.Keys(now))
	slices.Sort(fields)
	var changes []string
	for _, field := range slices.Compact(fields) {
		switch from, to := string(was[field]), string(now[field]); {
		case from == to || field == "name":
		case to == "":
			changes = append(changes, field+" removed")
		case from == "":
			changes = append(changes, field+" "+to)
		default:
			changes = append(changes, field+" "+from+" → "+to)
		}
	}
	if len(changes) == 0 {
		return ""
	}
	return ": " + strings.Join(changes, "; ")
}
