//go:build processes

package mirroring

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/mirror"
)

// roundPartitions consists of the loaded partitions, collisionPartition, and a partition that stays empty.
const roundPartitions = loadedPartitions + 2

// round is the life of one mirror with one topic: its creation, a fault, a cutover, and optionally the way back.
type round struct {
	link
	t          *testing.T
	topic      string
	group      *group
	collisions *collisions
	// retained holds the batches of each partition that only the destination still has. They precede the batches of the source.
	retained []partitionLog
	// sourceLost is true if the source no longer has the mirrored topic.
	sourceLost bool
}

// TestMirrorFaults runs one round for each fault between two reference clusters.
func TestMirrorFaults(t *testing.T) {
	testtier.Soak(t)
	source, destination := startPair(t)
	for i, f := range faults {
		passed := t.Run(f.name, func(t *testing.T) {
			r := startRound(t, source, destination, i)
			f.inject(r)
			r.cutOver(f.cutover)
		})
		if !passed { // The clusters are in an unknown state.
			return
		}
	}
}

// TestFailoverAndReverse is one round without a fault before the cutover.
func TestFailoverAndReverse(t *testing.T) {
	source, destination := startPair(t)
	startRound(t, source, destination, 0).cutOver(cutover{failover: true, step: markerAppended, victim: oneNode, reverse: true})
}

// startPair starts two reference clusters. The source has short intervals and timeouts, so that each of its faults takes effect within a few seconds.
func startPair(t *testing.T) (source, destination *site) {
	source = startKvorumSource(t, map[string]string{
		"log.initial.task.delay.ms": "200", "log.retention.check.interval.ms": "200", "listener.name.clients.connections.max.reauth.ms": "3000",
		"quota.window.num": "2", "broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500",
	})
	source.allowConsuming()
	source.allowDescribingConfigs()
	return source, startReference(t, "destination", nil)
}

// startRound creates a topic and its mirror, and waits until the mirror has caught up.
func startRound(t *testing.T, source, destination *site, number int) *round {
	name := fmt.Sprint("round-", number)
	r := &round{
		link: link{name: name, source: source.in(t), destination: destination.in(t)}, t: t,
		topic: name, group: newGroup(name, name), retained: make([]partitionLog, roundPartitions),
	}
	r.logStatusOnFailure()
	r.source.credentials = r.source.issuePassword(mirrorPassword, r.source.trustedCA()) // An earlier round may have changed the password.
	r.source.createTopic(r.topic, roundPartitions, nil)
	r.source.write(r.topic, 10)
	r.source.end(r.source.begin(r.topic), kgo.TryAbort)
	r.group.commitAt(r.source, 3)
	r.collisions = prepareCollisions(r.source, r.destination, r.topic)
	r.create(r.topic)
	r.awaitCaughtUp()
	return r
}

// expected returns the batches that the destination must have, given the batches of the source.
func (r *round) expected(source []partitionLog) (logs []partitionLog) {
	for p := range source {
		logs = append(logs, slices.Concat(r.retained[p], source[p]))
	}
	return logs
}

// awaitCaughtUp waits until the destination has exactly the batches of the idle source, and returns them.
func (r *round) awaitCaughtUp() []partitionLog {
	r.t.Helper()
	logs := r.expected(r.source.settledLogs(r.topic))
	r.destination.awaitLogs(r.topic, logs, checkIdentical)
	return logs
}

// underLoad injects a fault while producers write to the source. The mirror must recover from it without an operator.
func (r *round) underLoad(fault func()) {
	r.t.Helper()
	load := r.source.newLoad().idempotent(r.topic).transactional(r.topic)
	r.awaitProgress()
	fault()
	r.awaitProgress()
	load.stop()
	r.awaitCaughtUp()
}

func (r *round) awaitProgress() {
	r.t.Helper()
	awaitProgress(r.source, r.destination, r.topic)
}

// checkStopped checks that the first n partitions stop in a state without changing the destination's log, and that the commands report the problem.
func (r *round) checkStopped(n int, state mirror.State, unchanged []partitionLog) {
	r.t.Helper()
	r.awaitState(r.topic, n, state)
	r.destination.leader(r.topic, 0).Kill() // The state is not stored, so the next leader must find the problem again.
	r.destination.recover()
	r.awaitState(r.topic, n, state)
	r.expect(statusProblem, "status")
	r.expect(statusProblem, "promote", "--yes", "--dry-run")
	r.destination.awaitLogs(r.topic, unchanged, checkIdentical)
}
