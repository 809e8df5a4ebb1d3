package kind

import (
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/rebalancelog"
)

// Client identifies the sender of a request.
type Client struct {
	ID   string // client ID
	Host string // "/" followed by the address, as in Apache Kafka
	// CanDescribe reports whether the client is authorized to describe a topic. If it is nil, all topics are authorized.
	CanDescribe func(topic string) bool
}

// Partition identifies a topic partition.
type Partition struct {
	Topic  kafka.TopicID
	Name   string // topic name
	Number int32
}

// World holds the external inputs of a decision.
type World struct {
	// NowMs is the time that timers use. It is monotonic and starts at the wall clock time.
	NowMs  int64
	WallMs int64    // wall clock time, used in records and to compute their age
	Random [16]byte // fresh for each request
	Topics *Topics
	// StaleMetadata is true if Topics may be outdated (logcore.Env.StaleMetadata).
	StaleMetadata bool
	// Rules holds the configs for this group type.
	Rules any
	// Ranges holds the minimum and maximum of each group-level config, by config name.
	Ranges map[string][2]int64
	// TotalMembers is the approximate number of members in all non-classic groups of the coordinator.
	TotalMembers int
}

// Age returns the age of a recorded timestamp in milliseconds. A previous coordinator's wall clock may have been arbitrarily far ahead. A timestamp
// in the future therefore counts as infinitely old, so that nothing waits for this clock to catch up.
func (w *World) Age(writtenMs int64) int64 {
	if writtenMs > w.WallMs {
		return math.MaxInt64
	}
	return w.WallMs - writtenMs
}

// Turn is one step of a group. It holds the step's inputs and collects its effects.
type Turn struct {
	World
	Group  string        // group ID
	Token  logcore.Token // token of the current request, or 0
	Client Client
	// Effects collects responses, timers and tasks. Use Write for records.
	Effects *logcore.Effects
	// Write adds a record to the batch and folds it into the group. A nil value is a tombstone.
	Write func(k Key, value []byte)
	// Next requests a conversion to another group type, using a value that broker/coordinator/group/core recognizes. It is nil if the type does not change.
	Next any
	// Rebalanced is set if a rebalance has started. It is used for metrics.
	Rebalanced bool
	// Causes lists the causes of the rebalance. Assigned is the epoch of a newly computed target assignment, or 0. Both feed the rebalance history
	// (protocol/rebalancelog).
	Causes   []rebalancelog.Cause
	Assigned int32
}

// Delete writes tombstones for the records of a member or an expression, in the order of types.
func (t *Turn) Delete(part string, types ...Type) {
	for _, of := range types {
		t.Write(Key{Type: of, Group: t.Group, Part: part}, nil)
	}
}

// AddCause records a cause for the next target assignment.
func (t *Turn) AddCause(c rebalancelog.Cause) { t.Causes = append(t.Causes, c) }

// Respond responds to the request of this turn.
func (t *Turn) Respond(r kmsg.Response) {
	t.Effects.Replies = append(t.Effects.Replies, logcore.Reply{Token: t.Token, Response: r})
}

// SetTimer sets a timer, replacing any previous deadline. part identifies the timer's owner within the group.
func (t *Turn) SetTimer(k logcore.TimerKind, part string, afterMs int32) {
	at := max(t.NowMs+int64(afterMs), 1) // 0 would stop the timer
	t.Effects.Timers = append(t.Effects.Timers, logcore.TimerChange{Timer: logcore.Timer{Kind: k, Of: t.Group, Part: part}, AtMs: at})
}

// StopTimer cancels a timer if it is set.
func (t *Turn) StopTimer(k logcore.TimerKind, part string) {
	t.Effects.Timers = append(t.Effects.Timers, logcore.TimerChange{Timer: logcore.Timer{Kind: k, Of: t.Group, Part: part}})
}

// AllowSplit declares that this turn now writes a target assignment, whose records may be split across batches if they exceed one. A coordinator that
// loads only some of them computes a new assignment, because the assignment epoch is still behind the group epoch. The records so far stay together, so
// that a member never changes without the group epoch.
func (t *Turn) AllowSplit() {
	t.Effects.Splittable, t.Effects.AtomicPrefix = true, len(t.Effects.Records)
}

// Do schedules a task for the shell to run after this turn's records are committed.
func (t *Turn) Do(task any) { t.Effects.Tasks = append(t.Effects.Tasks, task) }

// Int returns a group-level config (kafka-configs --entity-type groups), or fallback if it is not set. The value is clamped to the current bounds,
// which may have changed since it was set (GroupConfig.evaluateValues).
func (t *Turn) Int(key string, fallback int32) int32 {
	text, ok := t.Topics.Config(image.Resource{Type: image.ResourceGroup, Name: t.Group}, key)
	if !ok {
		return fallback
	}
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
	if err != nil {
		return fallback // the controller only stores valid numbers
	}
	if r, ok := t.Ranges[key]; ok {
		n = min(max(n, r[0]), r[1])
	}
	return int32(n)
}

// Stale reports whether the topic metadata may have changed since a group checked it at a metadata offset and a time.
func (w *World) Stale(checked kafka.Offset, checkedMs int64) bool {
	const refreshMs = 600_000 // periodic refresh (GroupMetadataManager.METADATA_REFRESH_INTERVAL_MS)
	return checked < 0 || w.Topics.ChangedSince(checked) || w.NowMs >= checkedMs+refreshMs
}
