package health

import (
	"fmt"
	"strings"

	"kvorum/internal/problem"
	"kvorum/protocol/mirror"
)

// condition describes a problem of single topics. In its texts, MIRROR and TOPIC stand for the names.
type condition struct {
	kind                    problem.Kind
	variant                 problem.Case
	summary, impact, remedy string
	// quoted is true if the summary needs the message of the finding. Other messages only repeat the summary and the remedy.
	quoted bool
}

// occurrence is a condition of one topic.
type occurrence struct {
	topic, detail string
	partitions    []string
}

// problems returns a problem with the exact command for each of the first occurrences, and one problem for all others.
func (c condition) problems(name string, affected []occurrence) (all []problem.Problem) {
	named := min(len(affected), maxTopicsNamed)
	for _, o := range affected[:named] {
		fill := strings.NewReplacer("MIRROR", name, "TOPIC", o.topic).Replace
		p := problem.Problem{Kind: c.kind, Case: c.variant, Summary: fill(c.summary), Impact: c.impact, Remedy: fill(c.remedy), Partitions: o.partitions}
		if c.quoted {
			p.Summary += ": " + strings.TrimSuffix(o.detail, ".")
		}
		all = append(all, p)
	}
	if rest := affected[named:]; len(rest) > 0 {
		p := problem.Problem{
			Kind: c.kind, Case: c.variant, Summary: fmt.Sprintf("mirror %s has further problems of kind %s", name, c.kind), Impact: c.impact,
			Remedy: fmt.Sprintf("run `kvorum mirror status %s` to list them", name),
		}
		for _, o := range rest {
			p.Partitions = append(p.Partitions, o.partitions...)
		}
		all = append(all, p)
	}
	return all
}

const stoppedImpact = "no further records are mirrored until an operator intervenes"

// stops has the condition for each state in which a partition has stopped.
var stops = map[mirror.State]condition{
	mirror.StateDiverged: {
		kind: problem.MirrorDiverged, summary: "topic TOPIC of mirror MIRROR has records that the source no longer has",
		impact: stoppedImpact + ", and this cluster may hold the only copy of those records",
		remedy: "run `kvorum mirror resume MIRROR --topics TOPIC --truncate` to set the records aside and follow the source again, or " +
			"`kvorum mirror failover MIRROR --topics TOPIC` to retain them and stop mirroring the topic",
	},
	mirror.StateGap: {
		kind: problem.MirrorGap, summary: "the source of mirror MIRROR has deleted records of topic TOPIC before they were mirrored", impact: stoppedImpact,
		remedy: "run `kvorum mirror resume MIRROR --topics TOPIC --accept-gap` to continue without those records",
	},
	mirror.StateSourceRecreated: {
		kind: problem.MirrorSourceRecreated, summary: "topic TOPIC of mirror MIRROR was deleted and created again at the source",
		impact: "the new topic is not mirrored, and this cluster may hold the only copy of the old records",
		remedy: "run `kvorum mirror failover MIRROR --topics TOPIC` to end the mirroring of the old records. To mirror the new topic instead, then " +
			"run `kvorum topic delete TOPIC`",
	},
	mirror.StateInvalidBatch: {
		kind: problem.MirrorInvalidBatch, summary: "mirror MIRROR has received a corrupt, oversized or unsupported batch of topic TOPIC", impact: stoppedImpact,
		remedy: "find the batch with `kvorum mirror status MIRROR --topics TOPIC --partitions`. Repair it at the source, or delete the records up to it " +
			"there, and run `kvorum mirror resume MIRROR --topics TOPIC`",
	},
}

// findings lists the findings of a synchronization that need an operator. The other kinds are informational.
var findings = []struct {
	finding mirror.FindingKind
	condition
}{
	{mirror.SourceRecreated, stops[mirror.StateSourceRecreated]},
	{mirror.MissingPermission, condition{
		kind: problem.MirrorPermissionMissing, quoted: true, summary: "mirror MIRROR lacks a permission at the source",
		impact: "what the permission protects is not copied",
		remedy: "grant the permission at the source, or change the principal with `kvorum mirror update MIRROR --source-config FILE`",
	}},
	{mirror.TopicExists, condition{
		kind: problem.MirrorTopicExists, summary: "mirror MIRROR cannot create topic TOPIC, because this cluster has another topic with that name",
		impact: "the source topic is not mirrored",
		remedy: "if this cluster's topic is not needed, run `kvorum topic delete TOPIC`. Otherwise, add the name to the excluded topics with " +
			"`kvorum mirror update MIRROR --exclude-topics PATTERN`",
	}},
	{mirror.TopicRejected, condition{
		kind: problem.MirrorTopicRejected, quoted: true, summary: "mirror MIRROR cannot create or change topic TOPIC",
		impact: "the topic, or its new partitions and configs, are not mirrored",
		remedy: "remove the cause, such as a guardrail or too few brokers, and the coordinator retries automatically. To skip a new topic, run " +
			"`kvorum mirror update MIRROR --exclude-topics PATTERN`",
	}},
	{mirror.ACLNotCopied, condition{
		kind: problem.MirrorIncomplete, quoted: true, summary: "mirror MIRROR has not copied all ACLs",
		impact: "clients would have other permissions after a failover",
		remedy: "remove the cause, and the coordinator retries automatically; `kvorum acl list` shows this cluster's ACLs",
	}},
	{mirror.OffsetsNotCopied, condition{
		kind: problem.MirrorIncomplete, quoted: true, summary: "mirror MIRROR cannot copy all group offsets",
		impact: "after a failover, these groups would process records again or reset their offsets",
		remedy: "remove the cause, and the coordinator retries automatically; `kvorum mirror status MIRROR` shows each group",
	}},
	{mirror.GroupConfigsNotCopied, condition{
		kind: problem.MirrorIncomplete, quoted: true, summary: "mirror MIRROR cannot copy all group configs",
		impact: "after a failover, these groups would use this cluster's defaults",
		remedy: "remove the cause, and the coordinator retries within a minute; `kvorum mirror status MIRROR` shows each group",
	}},
	{mirror.LogStartNotFollowed, condition{
		kind: problem.MirrorIncomplete, variant: problem.Postponed, quoted: true, summary: "mirror MIRROR cannot follow the source's log start offsets",
		impact: "this cluster retains records that the source has deleted, and needs more disk space",
		remedy: "remove the cause, and the coordinator retries automatically; `kvorum mirror status MIRROR` shows the finding",
	}},
	{mirror.LimitExceeded, condition{
		kind: problem.MirrorIncomplete, quoted: true, summary: "mirror MIRROR has exceeded a limit", impact: "what exceeds the limit is not copied or not reported",
		remedy: "narrow the patterns with `kvorum mirror update MIRROR --topics PATTERN --groups PATTERN`",
	}},
	{mirror.SourceDeleted, condition{
		kind: problem.MirrorSourceDeleted, summary: "topic TOPIC of mirror MIRROR was deleted at the source",
		impact: "the topic remains here and is read-only, and this cluster may hold the only copy of its records",
		remedy: "run `kvorum mirror failover MIRROR --topics TOPIC` to retain the topic and make it writable. You can then also delete it",
	}},
	{mirror.ConfigPending, condition{
		kind: problem.MirrorConfigPending, summary: "a config of topic TOPIC of mirror MIRROR waits for confirmation",
		impact: "this cluster retains records that the source deletes, and needs more disk space",
		remedy: "`kvorum mirror status MIRROR` shows the change. If it is intended, run `kvorum mirror resume MIRROR --topics TOPIC --accept-configs`",
	}},
}

var sealingStuck = condition{
	kind: problem.MirrorSealingStuck, summary: "the promotion or failover of topic TOPIC of mirror MIRROR has not completed",
	impact: "the topic is no longer mirrored, but still rejects writes",
	remedy: "it completes automatically once a controller is active and each listed partition has a leader and enough in-sync replicas, so start the nodes " +
		"that are down. `kvorum mirror status MIRROR --topics TOPIC --partitions` shows each partition",
}

var topicPaused = condition{
	kind: problem.MirrorPaused, summary: "topic TOPIC of mirror MIRROR is paused",
	impact: "the lag grows, and the source's retention may delete records before they are mirrored",
	remedy: "run `kvorum mirror resume MIRROR --topics TOPIC` when the pause is no longer needed",
}

var topicReversing = condition{
	kind: problem.MirrorPaused, summary: "topic TOPIC of mirror MIRROR is paused, because its reversal has not finished",
	impact: "the topic is read-only and is not mirrored, and it may be read-only in the source cluster too",
	remedy: "repeat `kvorum mirror reverse` against the source cluster, or run `kvorum mirror failover MIRROR --topics TOPIC` to make it writable here again",
}

var suspect = condition{
	kind: problem.MirrorSuspect, summary: "topic TOPIC of mirror MIRROR may have other keys than its source",
	impact: "deleted keys may be alive or values may be missing, and the topic cannot be promoted", remedy: mirror.StateSuspect.Remedy("MIRROR", "TOPIC"),
}

var suspectAtFailover = condition{
	kind: problem.MirrorSuspect, summary: "topic TOPIC of mirror MIRROR may have had other keys than its source at the failover",
	impact: "deleted keys may be alive or values may be missing",
	remedy: "run `kvorum mirror verify MIRROR --topics TOPIC --source-config FILE` when the source is available, and produce the missing values or " +
		"tombstones. The finding ends when the mirror is deleted or replaced",
}
