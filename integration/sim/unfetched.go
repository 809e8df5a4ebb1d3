package sim

import (
	"path"
	"strings"

	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Records that a leader has appended and no follower has fetched are replaced by the next leader's records. The scenarios in this file target state
// that may still refer to the old records: an index, and a group coordinator that has not learned of its successor.

// loseUnfetched powers off the broker right after an acks=1 producer has written a segment's worth of records to every partition that the broker
// leads. The kernel has written back the indexes but not the records.
func (b *broker) loseUnfetched() {
	for _, p := range b.partitions {
		if p.leader != nil && p.name != offsetsPartition && p.name != transactionsPartition && p.name != sharesPartition {
			p.burst()
		}
	}
	b.losePower()
}

// burst fills the active segment and rolls to the next one.
func (p *partition) burst() {
	w := p.b.w
	records := batch.NewBuilder(batch.None.Default())
	for size := 0; size < segmentBytes; size += records.Size() {
		records.Reset()
		records.Add(w.now, nil, make([]byte, 100+w.rnd.IntN(300)))
		o := storage.AppendOptions{Origin: producer.Client, NowMs: p.b.wallClock()}
		if _, err := p.log.AppendLeader(records.AppendTo(nil, 0, kafka.NoEpoch), p.leader.Epoch(), o); err != nil {
			panic(err)
		}
	}
	dir := "/" + p.name.String()
	files, err := p.b.fs.List(dir)
	if err != nil {
		panic(err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, ".index") {
			syncPath(p.b.fs, path.Join(dir, name))
		}
	}
	w.event("index written back before its log")
}

// staleCoordinator is a scenario in which a group coordinator learns of its successor late. The broker starts a controlled shutdown, so another
// broker becomes the leader, but it receives no controller responses and keeps coordinating. Once the successor has committed past the old
// coordinator's last append, the old replica learns of the leader change, but its coordinator does not. The records that the coordinator is waiting
// for then appear to be committed.
type staleCoordinator struct {
	of *broker
	// end is the end offset of an append made after the coordinator was deposed, and at is its time in ms.
	end kafka.Offset
	at  int64
	// passed is true once the successor has committed past end. following is true once the old replica follows the successor.
	passed, following bool
	unblock           func() // unblocks the controllers' responses
}

// overtakeMs is the time within which the successor must commit past the append, so that the client is still waiting when the old replica has fetched
// the replacement records.
const overtakeMs = commitTimeoutMs / 3

// beginStaleCoordinator starts the scenario by making another broker take over from the group coordinator.
func (w *World) beginStaleCoordinator() {
	state := partitionIn(w.oracle.latest, offsetsPartition)
	if w.staleCoordinator != nil || state == nil || state.Leader == kafka.NoLeader {
		return
	}
	b := w.brokers[state.Leader]
	if !b.up || b.stopping || b.groupCoordinator == nil {
		return
	}
	w.tracef("broker %d starts shutting down and receives no controller responses", b.id)
	s := &staleCoordinator{of: b, unblock: w.blockControllers(b)}
	w.staleCoordinator = s
	b.stopping = true
	b.heartbeatDue, b.heartbeatWait.until = 0, 0
	w.open = append(w.open, undo{w.step + 8000, func() { w.endStaleCoordinator(s) }})
}

// blockControllers drops the messages from all controllers to a broker.
func (w *World) blockControllers(b *broker) (end func()) {
	var ends []func()
	for _, c := range w.controllers {
		ends = append(ends, w.cutLink(c.node(), b.node()))
	}
	return together(ends...)
}

// coordinatorAppended records the end offset of a deposed coordinator's append.
func (w *World) coordinatorAppended(p *partition, end kafka.Offset) {
	if s := w.staleCoordinator; s != nil && s.of == p.b && p.name == offsetsPartition && p.deposed() && w.now-s.at > overtakeMs {
		s.end, s.at = end, w.now
	}
}

// advanceStaleCoordinator lets the broker learn of its successor once the successor has committed far enough.
func (w *World) advanceStaleCoordinator() {
	s := w.staleCoordinator
	if s == nil || s.passed || w.now-s.at > overtakeMs || w.oracle.logs[offsetsPartition].end < s.end {
		return
	}
	s.passed = true
	s.unblock()
	s.unblock = func() {}
	s.of.metadataWait.until = 0 // the connection was reset, so the broker retries
}

// delayResignation delays the coordinator's resignation and blocks new images until then.
func (w *World) delayResignation(b *broker) {
	s := w.staleCoordinator
	if s == nil || s.of != b || !s.passed || s.following || b.groupCoordinator == nil {
		return
	}
	s.following = true
	s.unblock = w.blockControllers(b)
	b.electionAt = w.now + commitTimeoutMs
	w.event("coordinator resignation delayed")
	w.open = append(w.open, undo{w.step + 1500, func() { w.endStaleCoordinator(s) }})
}

func (w *World) endStaleCoordinator(s *staleCoordinator) {
	if w.staleCoordinator == s {
		w.staleCoordinator = nil
		s.unblock()
		w.stopAnyway(s.of)
	}
}
