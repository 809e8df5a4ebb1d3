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

// The kinds of blockers that only an operator can resolve.
const (
	BlockedByPause    BlockerKind = "paused"
	BlockedByStop     BlockerKind = "stopped"
	BlockedByDeletion BlockerKind = "source-deleted"
	// BlockedBySuspicion means that a partition may have other keys than its source.
	BlockedBySuspicion BlockerKind = "suspect"
	// BlockedByMissingTopic means that a source topic matches the pattern and is not mirrored.
	BlockedByMissingTopic BlockerKind = "missing-topic"
	// BlockedByMissingGroups means that a missing permission or a limit may hide groups from the mirror.
	BlockedByMissingGroups BlockerKind = "missing-groups"
)

// The kinds of blockers for which a promotion waits.
const (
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

// String returns the subject and the message.
func (b Blocker) String() string { return b.Subject + ": " + b.Message }

// Readiness is the result of the checks before a promotion.
type Readiness struct {
	// Blockers is empty if the promotion can start.
	Blockers []Blocker `json:"blockers"`
	// Accepted lists the blockers that Promotion.AllowActiveGroups has waived.
	Accepted []Blocker `json:"accepted,omitempty"`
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
	kinds := []BlockerKind{BlockedByPause, BlockedByStop, BlockedBySuspicion, BlockedByDeletion, BlockedByMissingTopic, BlockedByMissingGroups}
	return slices.ContainsFunc(blockers, func(b Blocker) bool { return slices.Contains(kinds, b.Kind) })
}

// inPhase returns the topics that are in a phase.
func inPhase(topics []mirrors.Topic, phase mirror.Phase) []mirrors.Topic {
	return slices.DeleteFunc(slices.Clone(topics), func(t mirrors.Topic) bool { return t.Phase != phase })
}

// operatorBlockers returns the blockers that the status shows without a request to the source.
func operatorBlockers(m *mirrors.Mirror, topics []mirrors.Topic) (blockers []Blocker) {
	if m.Paused {
		return []Blocker{{BlockedByPause, "mirror " + m.Name, "is paused"}}
	}
	for _, t := range topics {
		if t.Paused {
			blockers = append(blockers, Blocker{BlockedByPause, t.Name, "is paused"})
			continue
		}
		for _, p := range t.Partitions {
			if p.State.Stopped() {
				blockers = append(blockers, Blocker{BlockedByStop, topicpart.Name(t.Name, int32(p.Partition)), "has stopped in state " + string(p.State)})
			} else if p.Suspect != nil {
				blockers = append(blockers, Blocker{BlockedBySuspicion, topicpart.Name(t.Name, int32(p.Partition)), "may have other keys than the source"})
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

// readiness decides whether the topics can be promoted.
func (o observation) readiness(allowActiveGroups bool) *Readiness {
	r := &Readiness{Blockers: []Blocker{}, Findings: o.sync.Status.Findings}
	if pattern := o.mirror.Groups; pattern != "" && pattern != ".*" && len(o.sync.Status.Groups) == 0 {
		r.Findings = append(slices.Clip(r.Findings), mirror.Finding{Kind: mirror.GroupNotAtSource,
			Message: fmt.Sprintf("No offsets were copied, because the group pattern %.200q selects no group that consumes these topics.", pattern)})
	}
	for _, b := range o.blockers() {
		if allowActiveGroups && (b.Kind == BlockedByGroup || b.Kind == BlockedByMissingGroups) {
			r.Accepted = append(r.Accepted, b)
		} else {
			r.Blockers = append(r.Blockers, b)
		}
	}
	return r
}

// blockers returns the reasons why the topics cannot be promoted.
func (o observation) blockers() []Blocker {
	blockers, subject := operatorBlockers(o.mirror, o.topics), "mirror "+o.mirror.Name
	names := mirrors.Names(o.topics)
	selected := func(topic string) bool { _, found := slices.BinarySearch(names, topic); return found }
	var hidden []Blocker
	for _, f := range o.sync.Status.Findings {
		switch {
		case (f.Kind == mirror.SourceDeleted || f.Kind == mirror.SourceRecreated) && selected(f.Topic):
			blockers = append(blockers, Blocker{BlockedByDeletion, f.Topic, "the source no longer has this topic"})
		case o.whole && o.mirror.Lacks(f):
			blockers = append(blockers, Blocker{BlockedByMissingTopic, f.Topic, fmt.Sprintf("is not mirrored (%s)", f.Kind)})
		case (f.Kind == mirror.MissingPermission || f.Kind == mirror.LimitExceeded) && f.Topic == "":
			hidden = append(hidden, Blocker{BlockedByMissingGroups, subject, fmt.Sprintf("may be incomplete (%s)", f.Kind)})
		}
	}
	if len(blockers) > 0 {
		return append(blockers, hidden...)
	}
	if failure := o.sync.Status.Error; failure != "" {
		return append(hidden, Blocker{BlockedByError, subject, "the synchronization failed: " + failure})
	}
	blockers = hidden
	earlier, latest := indexEnds(o.earlier), indexEnds(o.sync.Ends)
	for _, t := range o.topics {
		blockers = append(blockers, topicBlockers(t, earlier[t.Name], latest[t.Name])...)
	}
	for _, g := range o.sync.Status.Groups {
		// A group that could not be read may have offsets in any topic, and a group that has only configs may consume any topic later.
		if kind, message := groupBlocker(g); kind != "" && (g.Unread || o.whole && len(g.Topics) == 0 || slices.ContainsFunc(g.Topics, selected)) {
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
		case end.HighWatermark != before.HighWatermark: // This comes first, because a write between two requests also makes the next two offsets differ.
			block(BlockedByWrites, "the source still receives writes; stop the producers")
		case end.LastStableOffset != end.HighWatermark:
			block(BlockedByTransaction, "a transaction is open at the source since offset %d", end.LastStableOffset)
		case p.HighWatermark != end.HighWatermark || p.EndOffset != end.HighWatermark:
			block(BlockedByLag, "the high watermark is %d here and %d at the source", p.HighWatermark, end.HighWatermark)
		case p.OpenTransactions > 0:
			block(BlockedByTransaction, "a transaction is open in the mirrored log")
		}
	}
	return blockers
}

// groupBlocker returns an empty kind if a group does not prevent a promotion.
func groupBlocker(g mirror.Group) (BlockerKind, string) {
	switch {
	case g.Active && (g.Unread || len(g.Topics) > 0):
		return BlockedByGroup, "has members at the source"
	case g.Skipped != "":
		return BlockedByGroup, "was not copied completely: " + g.Skipped
	case g.Clamped > 0:
		return BlockedByGroupOffsets, fmt.Sprintf("%d of its offsets at the source are beyond the mirrored log", g.Clamped)
	}
	return "", ""
}
