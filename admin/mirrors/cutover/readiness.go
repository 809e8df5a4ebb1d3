package cutover

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/internal/topicpart"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// BlockerKind is the condition of a promotion that a Blocker violates.
type BlockerKind string

// The kinds of blockers.
const (
	// BlockedByOperator means that a topic is paused or stopped, or that a finding must be resolved. Waiting does not help.
	BlockedByOperator     BlockerKind = "needs-operator"
	BlockedByError        BlockerKind = "error"
	BlockedByWrites       BlockerKind = "source-writes"
	BlockedByLag          BlockerKind = "lag"
	BlockedByTransaction  BlockerKind = "open-transaction"
	BlockedByGroup        BlockerKind = "group"
	BlockedByGroupOffsets BlockerKind = "group-offsets"
)

// Blocker is a reason why a promotion could lose records or offsets.
type Blocker struct {
	Kind BlockerKind `json:"kind"`
	// Subject names a mirror, a topic, a partition or a group.
	Subject string `json:"subject"`
	Message string `json:"message"`
}

func (b Blocker) String() string { return b.Subject + ": " + b.Message }

// Readiness is the result of the checks before a promotion.
type Readiness struct {
	// Blockers is empty if the promotion can start.
	Blockers []Blocker `json:"blockers"`
	// Findings are the mirror's findings. A finding that prevents the promotion also has a Blocker.
	Findings []mirror.Finding `json:"findings,omitempty"`
}

// NotReadyError means that a promotion did not start.
type NotReadyError struct {
	Mirror   string
	Blockers []Blocker
}

func (e *NotReadyError) Error() string {
	return fmt.Sprintf("mirror %s is not ready for promotion: %s", e.Mirror, firstOf(e.Blockers))
}

func firstOf(blockers []Blocker) string {
	if len(blockers) == 1 {
		return blockers[0].String()
	}
	return fmt.Sprintf("%s (and %d more)", blockers[0], len(blockers)-1)
}

func needsOperator(blockers []Blocker) bool {
	return slices.ContainsFunc(blockers, func(b Blocker) bool { return b.Kind == BlockedByOperator })
}

// inPhase returns the topics that are in a phase.
func inPhase(topics []mirrors.Topic, phase mirror.Phase) []mirrors.Topic {
	return slices.DeleteFunc(slices.Clone(topics), func(t mirrors.Topic) bool { return t.Phase != phase })
}

// operatorBlockers returns the blockers that the status shows without a request to the source.
func operatorBlockers(m *mirrors.Mirror, topics []mirrors.Topic) (blockers []Blocker) {
	if m.Paused {
		return []Blocker{{BlockedByOperator, "mirror " + m.Name, fmt.Sprintf("is paused; run `kvorum mirror resume %s`", m.Name)}}
	}
	for _, t := range topics {
		if t.Paused {
			blockers = append(blockers, Blocker{BlockedByOperator, t.Name, fmt.Sprintf("is paused; run `kvorum mirror resume %s --topics %s`", m.Name, t.Name)})
			continue
		}
		for _, p := range t.Partitions {
			if p.State.Stopped() {
				message := fmt.Sprintf("has stopped in state %s; %s", p.State, mirrors.Remedy(m.Name, t.Name, p.State))
				blockers = append(blockers, Blocker{BlockedByOperator, topicpart.Name(t.Name, int32(p.Partition)), message})
			}
		}
	}
	return blockers
}

// sourceEnds indexes the ends of the source's partitions.
type sourceEnds map[string]map[kafka.PartitionID]mirror.SourceEnd

func indexEnds(ends []mirror.SourceEnd) sourceEnds {
	index := sourceEnds{}
	for _, e := range ends {
		if index[e.Topic] == nil {
			index[e.Topic] = map[kafka.PartitionID]mirror.SourceEnd{}
		}
		index[e.Topic][e.Partition] = e
	}
	return index
}

// observation is what the checks of a promotion are based on. earlier, sync and mirror were read in this order, with at least the quiet period between
// earlier and sync.
type observation struct {
	earlier []mirror.SourceEnd
	sync    *mirror.SyncResult
	mirror  *mirrors.Mirror
	// topics are the selected topics that are being mirrored.
	topics []mirrors.Topic
	// whole is true if the promotion ends the mirror, which abandons the source topics that it has not created.
	whole bool
}

// blockers returns the reasons why the topics cannot be promoted.
func (o observation) blockers(allowActiveGroups bool) []Blocker {
	blockers := operatorBlockers(o.mirror, o.topics)
	names := mirrors.Names(o.topics)
	selected := func(topic string) bool { _, found := slices.BinarySearch(names, topic); return found }
	for _, f := range o.sync.Status.Findings {
		block := func(subject, format string, args ...any) {
			blockers = append(blockers, Blocker{BlockedByOperator, subject, fmt.Sprintf(format, args...)})
		}
		switch f.Kind {
		case mirror.SourceDeleted, mirror.SourceRecreated:
			if selected(f.Topic) {
				block(f.Topic, "the source no longer has this topic; run `kvorum mirror failover %s --topics %s`", o.mirror.Name, f.Topic)
			}
		case mirror.TopicExists, mirror.TopicRejected, mirror.MissingPermission, mirror.LimitExceeded:
			if f.Topic == "" && !allowActiveGroups {
				block("mirror "+o.mirror.Name, "group offsets may be missing (%s); resolve the finding, or use --allow-active-groups", f.Kind)
			} else if f.Topic != "" && o.whole && o.mirror.Topic(f.Topic) == nil {
				block(f.Topic, "is not mirrored (%s); resolve the finding, or exclude the topic with `kvorum mirror update %s`", f.Kind, o.mirror.Name)
			}
		}
	}
	if len(blockers) > 0 {
		return blockers
	}
	if failure := o.sync.Status.Error; failure != "" {
		return []Blocker{{BlockedByError, "mirror " + o.mirror.Name, "the synchronization failed: " + failure}}
	}
	earlier, latest := indexEnds(o.earlier), indexEnds(o.sync.Ends)
	for _, t := range o.topics {
		blockers = append(blockers, topicBlockers(t, earlier[t.Name], latest[t.Name])...)
	}
	for _, g := range o.sync.Status.Groups {
		if kind, message := groupBlocker(g, allowActiveGroups); kind != "" && slices.ContainsFunc(g.Topics, selected) {
			blockers = append(blockers, Blocker{kind, "group " + g.Name, message})
		}
	}
	return blockers
}

func topicBlockers(t mirrors.Topic, earlier, latest map[kafka.PartitionID]mirror.SourceEnd) (blockers []Blocker) {
	for id := range latest {
		if int(id) >= len(t.Partitions) {
			return []Blocker{{BlockedByError, t.Name, fmt.Sprintf("the source has more than the %d partitions of the mirror topic", len(t.Partitions))}}
		}
	}
	for _, p := range t.Partitions {
		block := func(kind BlockerKind, format string, args ...any) {
			blockers = append(blockers, Blocker{kind, topicpart.Name(t.Name, int32(p.Partition)), fmt.Sprintf(format, args...)})
		}
		before, readBefore := earlier[p.Partition]
		switch end, read := latest[p.Partition]; {
		case p.State != mirror.StateMirroring:
			block(BlockedByError, "%s", strings.TrimSuffix(fmt.Sprintf("is in state %s: %s", p.State, p.Error), ": "))
		case !read || !readBefore:
			block(BlockedByError, "the end offset at the source could not be read")
		case end.LastStableOffset != end.HighWatermark:
			block(BlockedByTransaction, "a transaction is open at the source since offset %d", end.LastStableOffset)
		case end.HighWatermark != before.HighWatermark:
			block(BlockedByWrites, "the source still receives writes; stop the producers")
		case p.HighWatermark != end.HighWatermark || p.EndOffset != end.HighWatermark:
			block(BlockedByLag, "the high watermark is %d here and %d at the source", p.HighWatermark, end.HighWatermark)
		case p.OpenTransactions > 0:
			block(BlockedByTransaction, "a transaction is open in the mirrored log")
		}
	}
	return blockers
}

// groupBlocker returns an empty kind if a group does not prevent a promotion.
func groupBlocker(g mirror.Group, allowActive bool) (BlockerKind, string) {
	switch {
	case allowActive && (g.Active || g.Skipped != ""):
	case g.Active:
		return BlockedByGroup, "has members at the source; stop its consumers, or use --allow-active-groups"
	case g.Skipped != "":
		return BlockedByGroup, fmt.Sprintf("its offsets were not copied (%s); --allow-active-groups promotes without them", g.Skipped)
	case g.Clamped > 0:
		return BlockedByGroupOffsets, fmt.Sprintf("%d of its offsets at the source are beyond the mirrored log", g.Clamped)
	}
	return "", ""
}
