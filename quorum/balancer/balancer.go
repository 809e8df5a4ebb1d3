// Package balancer runs the plans of package internal/balance on the active controller. It decides when to evaluate the cluster, when moves may start,
// how fast they copy data, and when they must be canceled. It also drains and unregisters decommissioned brokers.
//
// Package quorum/core embeds a Balancer and calls it on the controller loop, where its work is proportional to the number of brokers and of moves in
// progress. Everything that visits all partitions runs off the loop on an immutable image: [Task.Run], [TakeCensus] and [View.Status].
// docs/internals/design/0021-balancer.md explains the rules.
//
//kvorum:pure
package balancer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/load"
	"kvorum/quorum/controller"
)

// maxWritesPerStep limits the decisions of one step, so that the balancer does not delay requests. The remaining work runs in later steps.
const maxWritesPerStep = 12

// Loop is the part of the controller loop that the balancer uses.
type Loop interface {
	// Input returns the input for a decision, with the pending image.
	Input() controller.Input
	// Apply folds a decision into the pending image and queues its records after the author's. If it returns an error, nothing has changed.
	Apply(d controller.Decision, author record.Author) error
	// Info and Error log a constant message with alternating keys and values, as package slog does.
	Info(message string, attrs ...any)
	Error(message string, attrs ...any)
}

// Conditions is the state of the controller loop that is not in the image.
type Conditions struct {
	// QuorumChanging is true while a voter is being added or removed.
	QuorumChanging bool
	// Recovering is true while an unclean recovery is waiting for a partition's replicas.
	Recovering bool
	// EpochBase is the difference between the epoch and the Raft term. It is 0 unless a quorum recovery or a migration from KRaft has created this quorum,
	// whose epochs then start above the epochs of the log that it continues.
	EpochBase kafka.LeaderEpoch
}

// Balancer is the balancer of one controller. It is owned by the controller loop and is not safe for concurrent use.
type Balancer struct {
	loop     Loop
	history  brokerHistory
	log      logHistory
	counters api.Counters
	// pins holds the partitions that an operator has reassigned. An active controller adds them from requests, and a standby from the metadata log.
	pins pinList
	// tasks is the number of the latest Task. It is never reset, so the result of a task from an earlier epoch is recognized.
	tasks uint64
	epochState
}

// epochState is the soft state of an active controller. A new active controller starts without it, and finds the moves in progress in the image.
type epochState struct {
	activatedMs int64 // 0 if this controller is not active
	in          controller.Input
	conditions  Conditions
	settings    settings
	stored      stored

	// due requests another step immediately, and writes counts the decisions of the current step.
	due    bool
	writes int
	// view is the published view, or nil if it is out of date.
	view *View

	assessment assessment
	// waivedMs is when an operator last ended the running waiting periods, or 0.
	waivedMs int64
	// generation counts the changes that make a plan unsafe or wasteful to run. The plan runs only while evaluation.generation equals it.
	generation uint64
	evaluation *evaluation
	plan       plan
	schedule   schedule
	// departures holds the balancer's own completed moves, which it does not reverse.
	departures pinList

	// loads holds the directories and latencies of the latest report.
	loads load.Snapshot
	// progress has an entry for each move that this controller has started or received a report on.
	progress map[statetable.Partition]progress
	// cancelingMs holds, for each move whose cancellation only awaits a heartbeat, since when it has done so.
	cancelingMs map[statetable.Partition]int64
	backOff     backOff
	// staleTopics and staleRates are the throttles that may differ from what the moves in progress need.
	staleTopics []string
	staleRates  bool
	recent      []api.Ended
	// advancedMs is the last time at which a move made progress, or the balancer had nothing to do.
	advancedMs int64
}

// New returns the balancer of a controller that is not active.
func New(loop Loop) *Balancer { return &Balancer{loop: loop} }

// Observe notes the state of the brokers. A standby controller calls it with every committed image, so that it knows of a rolling restart when it
// becomes active. It reports whether the registrations may have changed.
func (b *Balancer) Observe(nowMs int64, im *image.Image) bool {
	return b.history.observe(nowMs, b.loopTimeMs(nowMs, im.At().TimestampMs), im)
}

// Activate starts the balancer on a controller that has become active.
func (b *Balancer) Activate(nowMs int64) {
	b.epochState = epochState{
		activatedMs: nowMs, advancedMs: nowMs, due: true,
		progress: map[statetable.Partition]progress{}, cancelingMs: map[statetable.Partition]int64{},
	}
}

// Resign discards the state of an active controller.
func (b *Balancer) Resign() { b.epochState = epochState{} }

// Step does the work that is due on an active controller with the pending image im. If it returns a task, the caller must run it off the loop and pass
// its result to Accept. At most one task is outstanding per epoch.
func (b *Balancer) Step(nowMs int64, im *image.Image, c Conditions) *Task {
	if next := b.NextMs(); im == b.in.Image && c == b.conditions && (next == 0 || nowMs < next) {
		return nil
	}
	b.in, b.conditions, b.due, b.writes = b.loop.Input(), c, false, 0
	if !b.hasWork() {
		b.advancedMs = nowMs
	}
	b.readImage()
	b.assess()
	b.endMoves()
	b.finishDecommissions()
	b.dropObsoleteMaintenance()
	b.assess()
	b.startMoves()
	b.syncThrottles()
	return b.nextTask()
}

// NextMs returns the time at which Step has work even if nothing else happens, or 0 if it has none.
func (b *Balancer) NextMs() int64 {
	if b.due {
		return max(b.in.NowMs, b.activatedMs)
	}
	return earliest(earliest(b.assessment.expiresMs, b.nextTaskMs()), b.plan.startAtMs)
}

// earliest returns the earlier of two times, of which 0 means never.
func earliest(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// readImage updates everything that is derived from the pending image.
func (b *Balancer) readImage() {
	reconfigured, altered := b.settings.read(b.in), b.stored.readOperatorEntries(b.in.Image)
	if b.Observe(b.in.NowMs, b.in.Image) || reconfigured || altered {
		b.assessment.current = false
	}
	if reconfigured || altered {
		b.staleRates = true
		b.invalidatePlan(0)
	}
	if invalid := len(b.stored.moves.Invalid); b.stored.readMoves(b.in.Image) {
		b.view = nil
		b.assessment.current = b.assessment.current && invalid == len(b.stored.moves.Invalid)
	}
}

// acts reports whether the balancer may change partitions: in auto mode, or to drain a broker.
func (b *Balancer) acts() bool { return b.settings.auto() || len(b.stored.draining) > 0 }

// mayWrite reports whether the step may make another decision, and requests another step if it may not.
func (b *Balancer) mayWrite() bool {
	b.due = b.due || b.writes >= maxWritesPerStep
	return b.writes < maxWritesPerStep
}

// write applies records atomically, attributed to the balancer and a goal, and reports whether it succeeded. request is the Kafka request that has the
// same effect.
func (b *Balancer) write(goal string, request kmsg.Key, records []record.Message) bool {
	b.writes++
	author := record.Author{Principal: api.Principal, ClientID: goal, Request: request.Int16(), Records: len(records)}
	// The balancer changes no election config, and unregisters only brokers that have no replicas.
	if err := b.loop.Apply(controller.Decision{Records: records, Atomic: true, KeepsElectionRules: true}, author); err != nil {
		b.loop.Error("balancer: failed to write metadata records", "goal", goal, "error", err)
		return false
	}
	b.in = b.loop.Input()
	b.readImage()
	return true
}

// partition returns a partition of the pending image, or nil if it does not exist.
func (b *Balancer) partition(key statetable.Partition) *image.Partition {
	return b.in.Image.Partition(key.Topic, key.Partition)
}

func brokerIDs(ids []int32) []kafka.BrokerID {
	out := make([]kafka.BrokerID, len(ids))
	for i, id := range ids {
		out[i] = kafka.BrokerID(id)
	}
	return out
}
