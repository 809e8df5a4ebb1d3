package sim

import (
	"path"
	"strings"

	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// What a leader has appended and nobody has fetched is replaced by what its successor
// appends. The scenes here are about what may still go by the old records then: an index,
// and a group coordinator that has not heard of its successor.

// loseUnfetched cuts the broker's power when a client that waits for no follower (acks=1) has
// just written a segment's worth to every partition that the broker leads. The kernel has
// written the indexes back, and not the records.
func (b *broker) loseUnfetched() {
	for _, p := range b.partitions {
		if p.leader != nil && p.name != offsetsPartition && p.name != transactionsPartition && p.name != sharesPartition {
			p.burst()
		}
	}
	b.losePower()
}

// burst fills the active segment, and begins the next one.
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

// succession is a group coordinator that hears late of its successor: it is about to stop,
// so that another broker leads, and goes on where it hears nothing of that. When the
// successor has committed beyond what it has just appended itself, its replica hears of it,
// and its coordinator does not yet: what it waits for seems to be committed then.
type succession struct {
	of *broker
	// end is that of something that it has appended since it was deposed, at a time in ms.
	end kafka.Offset
	at  int64
	// passed says that the successor has committed beyond that, heard that the replica
	// follows it.
	passed, heard bool
	listen        func() // ends what keeps the controllers' answers away
}

// soonMs is how soon the successor has to pass what was appended, so that its client still
// waits when the replica has fetched what there is instead.
const soonMs = commitTimeoutMs / 3

// succeed lets another broker take over from the coordinator.
func (w *World) succeed() {
	state := partitionIn(w.truth.newest, offsetsPartition)
	if w.succession != nil || state == nil || state.Leader == kafka.NoLeader {
		return
	}
	b := w.brokers[state.Leader]
	if !b.up || b.stopping || b.coordination == nil {
		return
	}
	w.tell("broker %d is about to stop, and hears no controller", b.id)
	s := &succession{of: b, listen: w.deafen(b)}
	w.succession = s
	b.stopping = true
	b.heartbeatDue, b.heartbeatWait.until = 0, 0
	w.open = append(w.open, undo{w.step + 8000, func() { w.endSuccession(s) }})
}

// deafen loses what controllers send to a broker.
func (w *World) deafen(b *broker) (end func()) {
	var ends []func()
	for _, c := range w.controllers {
		ends = append(ends, w.cutLink(c.node(), b.node()))
	}
	return together(ends...)
}

// coordinatorAppended notes what a deposed coordinator appends, up to an offset.
func (w *World) coordinatorAppended(p *partition, end kafka.Offset) {
	if s := w.succession; s != nil && s.of == p.b && p.name == offsetsPartition && p.deposed() && w.now-s.at > soonMs {
		s.end, s.at = end, w.now
	}
}

// tellSuccession lets the broker hear of its successor, if that is the moment.
func (w *World) tellSuccession() {
	s := w.succession
	if s == nil || s.passed || w.now-s.at > soonMs || w.truth.logs[offsetsPartition].end < s.end {
		return
	}
	s.passed = true
	s.listen()
	s.listen = func() {}
	s.of.metadataWait.until = 0 // the connection was reset, and it asks again
}

// replicaSucceeded makes the coordinator the last to hear, and no image come until then.
func (w *World) replicaSucceeded(b *broker) {
	s := w.succession
	if s == nil || s.of != b || !s.passed || s.heard || b.coordination == nil {
		return
	}
	s.heard = true
	s.listen = w.deafen(b)
	b.electionAt = w.now + commitTimeoutMs
	w.event("coordinator heard late of its successor")
	w.open = append(w.open, undo{w.step + 1500, func() { w.endSuccession(s) }})
}

func (w *World) endSuccession(s *succession) {
	if w.succession == s {
		w.succession = nil
		s.listen()
		w.stopAnyway(s.of)
	}
}
