package cluster

import (
	"math/rand/v2"
	"slices"
	"time"

	"kvorum/broker/quorumrecovery"
	"kvorum/integration/sim/internal/fault"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/quorum/raft/rafttest"
)

// recoverer performs a quorum recovery, as package admin does. It obtains a recovery promise from every reachable broker, selects the latest metadata
// copy, and writes the new controllers' snapshot using the rules of broker/quorumrecovery.
type recoverer struct {
	w     *World
	rnd   *rand.Rand
	id    kafka.UUID
	epoch kafka.LeaderEpoch // the last epoch before the new quorum's; 0 until promises are requested
	gone  map[kafka.BrokerID]bool
	// givenUp holds the gone brokers that may have replicas.
	givenUp []*Broker
	// taken is the end of the selected copy, and next is the new quorum's initial state.
	taken kafka.EpochOffset
	next  *image.Image
	// due is the step of the next attempt. When attemptsLeft reaches 0, the old controllers are repaired instead.
	due, attemptsLeft int
}

// silence returns the time since a controller last responded to the broker, scaled up because simulated timeouts are shorter than real ones.
func (b *Broker) silence() time.Duration {
	return time.Duration(b.w.Now-b.answeredAt) * time.Millisecond * (quorumrecovery.MinSilence / time.Second)
}

// loseQuorum kills all controllers and starts a quorum recovery.
func (w *World) loseQuorum(f fault.Fault) {
	if w.recoverer != nil || w.oldQuorum != nil && w.Step < w.oldQuorum.until {
		return
	}
	w.Tracef("all controllers are lost")
	w.Event("quorum lost")
	for _, c := range w.controllers {
		if c.up {
			c.kill()
		}
	}
	r := &recoverer{w: w, rnd: w.Stream(uint64(w.Step)<<8 | 13), due: w.Step + 200 + f.B%3000, attemptsLeft: 12}
	r.id = r.draw()
	w.recoverer = r
}

func (r *recoverer) draw() kafka.UUID {
	return kafka.UUID{0: byte(r.rnd.IntN(256)), 1: byte(r.rnd.IntN(256)), 2: byte(r.rnd.IntN(256)), 15: 1}
}

// recover advances the quorum recovery and any lost quorum that has returned.
func (w *World) recover() {
	w.stepOldQuorum()
	r := w.recoverer
	if r == nil || w.Step < r.due {
		return
	}
	r.due = w.Step + 300 + r.rnd.IntN(1000)
	switch r.attemptsLeft--; {
	case r.attemptsLeft == 0:
		r.repair()
	case r.next == nil:
		r.choose()
	case r.rnd.IntN(4) == 0:
		r.giveUp()
	default:
		r.begin()
	}
}

// endRecovery abandons any recovery in progress and stops the lost quorum when all faults end.
func (w *World) endRecovery() {
	if w.recoverer != nil {
		w.recoverer.repair()
	}
	if w.oldQuorum != nil {
		w.oldQuorum.from, w.oldQuorum.until = 0, w.Step
		w.stepOldQuorum()
	}
}

// release releases the brokers' promises to a recovery.
func (r *recoverer) release(id kafka.UUID) {
	for _, b := range r.w.Brokers {
		if b.promise.Recovery == id {
			b.promise, _ = b.promise.Release(id)
		}
	}
}

// repair restarts the old controllers.
func (r *recoverer) repair() {
	r.w.Tracef("the old controllers are repaired")
	r.w.Event("recovery abandoned")
	r.release(r.id)
	r.w.recoverer = nil
	for _, c := range r.w.controllers {
		c.start()
	}
}

// giveUp is like repair, but an operator who does not know that the recovery was abandoned later starts the new controllers anyway.
func (r *recoverer) giveUp() {
	w := r.w
	w.oldQuorum = r.make()
	w.oldQuorum.neverBegan = true
	for _, b := range w.Brokers {
		w.oldQuorum.informed[b.ID] = b.promise.Recovery == r.id
	}
	w.oldQuorum.scheduleReturn(r.rnd)
	r.repair()
}

// scheduleReturn schedules a lost quorum to run again for a while.
func (p *lostQuorum) scheduleReturn(rnd *rand.Rand) {
	p.from = p.quorum.w.Step + rnd.IntN(3000)
	p.until = p.from + rnd.IntN(3)*3000
	for _, c := range p.all {
		c.lost = true
	}
}

// choose collects the brokers' promises and computes the new quorum's initial state, if the recovery can proceed now.
func (r *recoverer) choose() {
	w := r.w
	r.gone, r.givenUp = map[kafka.BrokerID]bool{}, nil
	var epoch kafka.LeaderEpoch
	for _, b := range w.Brokers {
		if !b.Running() {
			r.gone[b.ID] = true
		}
		if !b.Running() && !b.vacated() {
			r.givenUp = append(r.givenUp, b)
			if !w.power.fullSinceMinISR || w.power.lostCache != nil && w.power.lostCache != b || len(r.givenUp) > 1 || !w.power.settled(w.Step) {
				return // acknowledged records could be lost without this broker, so wait for it
			}
		}
		epoch = max(epoch, b.seenEpoch, b.promise.Highest())
	}
	if r.epoch == 0 {
		r.epoch = epoch + quorumrecovery.Jump
	}
	if !r.promises(r.id, r.epoch) {
		return
	}
	if other := r.draw(); r.promises(other, r.epoch+quorumrecovery.Jump) {
		w.Failf("OneRecoveryAtATime", "all brokers promised both recovery %s and recovery %s", r.id, other)
	}
	taken, end := r.latest()
	r.taken = end
	if !r.lacksRegistration(taken) || w.power.lostCache == nil && len(r.givenUp) == 0 {
		r.next = r.carry(taken)
		w.power.forgotten = w.power.forgotten || r.next != nil && r.lacksRegistration(taken)
	}
}

// lacksRegistration reports whether a copy lacks the registration of a reachable broker. The new quorum cannot know that such a broker has lost
// nothing. Combined with a broker that did lose records, this exceeds the durability guarantee (design/0011).
func (r *recoverer) lacksRegistration(taken *image.Image) bool {
	return slices.ContainsFunc(r.w.Brokers[:], func(b *Broker) bool { return !r.gone[b.ID] && !b.knownIn(taken) })
}

// knownIn reports whether an image has the registration of the broker's latest incarnation.
func (b *Broker) knownIn(im *image.Image) bool {
	known := im.Broker(b.ID)
	return known != nil && b.identity != nil && known.IncarnationID == b.identity.ID
}

// promises requests a promise from every reachable broker and reports whether all gave one. If one broker rejects the request, all promises are
// released.
func (r *recoverer) promises(id kafka.UUID, epoch kafka.LeaderEpoch) bool {
	for _, b := range r.w.Brokers {
		if r.gone[b.ID] {
			continue
		}
		next, err := b.promise.Grant(id, epoch, b.seenEpoch, b.silence())
		if err != nil {
			if id == r.id {
				r.id, r.epoch = r.draw(), 0 // start a new recovery
			}
			r.release(id)
			return false
		}
		b.promise = next
	}
	return true
}

// latest returns the image and the end of the most recent metadata copy. The image lacks the records of an open metadata transaction.
func (r *recoverer) latest() (*image.Image, kafka.EpochOffset) {
	var taken *Broker
	for _, b := range r.w.Brokers {
		if !r.gone[b.ID] && (taken == nil || kafka.Later(b.metadataEnd(), taken.metadataEnd())) {
			taken = b
		}
	}
	if r.rnd.IntN(3) > 0 {
		return taken.replay.Image(), taken.metadataEnd()
	}
	// One of the old controllers still has its disk, including Raft log entries that its store has not applied.
	c := r.w.controllers[r.rnd.IntN(manyControllers)]
	var epoch kafka.LeaderEpoch
	left := replay.New(func(_ kafka.Offset, e kafka.LeaderEpoch, _ record.Control) { epoch = e })
	if q := r.w.quorum; q.origin != nil {
		left.Load(*q.origin)
	}
	for c.behind() > 0 {
		c.raft.Apply()
	}
	c.auditLog()
	if _, err := left.Feed(c.raft.Batches(left.NextOffset())); err != nil {
		r.w.Failf("MetadataLogMatching", "failed to replay the log of controller %d: %v", c.id, err)
	}
	if left.NextOffset() <= taken.metadataEnd().Offset {
		return taken.replay.Image(), taken.metadataEnd()
	}
	r.w.Event("quorum recovered from a surviving controller")
	return left.Image(), kafka.EpochOffset{Offset: left.NextOffset(), Epoch: epoch}
}

// carry returns the new quorum's initial state, or nil if a partition is in doubt or would have no leader.
func (r *recoverer) carry(old *image.Image) *image.Image {
	brokers, doubt := quorumrecovery.Brokers{Gone: r.gone, Fenced: map[kafka.BrokerID]bool{}}, false
	for b := range old.Brokers() {
		brokers.Fenced[b.ID] = b.Fenced
	}
	partition := func(p *record.PartitionRecord) *record.PartitionRecord {
		topic := old.Topic(p.TopicID).Name
		next, verdict, inDoubt := brokers.Partition(p, minISROf(old, topic), r.ends(kafka.TopicPartition{Topic: topic, Partition: p.PartitionID}))
		doubt = doubt || inDoubt || next.Leader == kafka.NoLeader
		if verdict == quorumrecovery.Moved {
			r.w.Event("partition moved by a recovery")
		}
		return next
	}
	d := image.NewSnapshotDelta()
	for m := range old.Records(0) {
		if carried := brokers.Carry(m.Record, partition); carried != nil {
			if err := d.Replay(carried); err != nil {
				panic(err)
			}
		}
	}
	if doubt {
		r.w.Event("recovery had to wait")
		return nil
	}
	return d.Apply(image.Position{Offset: quorumrecovery.Begin(r.taken.Offset, r.id) - 1, Epoch: r.epoch, TimestampMs: r.w.Now})
}

// ends returns the log ends of a partition on the reachable brokers.
func (r *recoverer) ends(name kafka.TopicPartition) map[kafka.BrokerID]kafka.EpochOffset {
	ends := map[kafka.BrokerID]kafka.EpochOffset{}
	for _, b := range r.w.Brokers {
		if p := b.Replica(name); p != nil && !r.gone[b.ID] {
			ends[b.ID] = kafka.EpochOffset{Offset: p.Log.LogEnd(), Epoch: p.Log.Epochs().Latest()}
		}
	}
	return ends
}

// make builds the new quorum, with three voters that are not running yet.
func (r *recoverer) make() *lostQuorum {
	w, at := r.w, r.next.At()
	p := &lostQuorum{group: rafttest.NewGroup(at.Epoch + 1), informed: map[kafka.BrokerID]bool{}}
	p.group.BeginAt(kafka.EpochOffset{Offset: at.Offset + 1, Epoch: at.Epoch})
	before := w.controllers
	w.within(p, func() {
		w.quorum = newQuorum(w, 100, 101, 102)
		voters := rafttest.Voters(100, 101, 102)
		w.quorum.origin = &replay.Snapshot{Image: r.next, KRaftVersion: &record.KRaftVersion{KRaftVersion: 1}, Voters: &voters}
		for i, c := range w.controllers {
			c.starts = before[i].starts
		}
	})
	p.all = p.controllers
	return p
}

// begin starts the new quorum. The old quorum may return later.
func (r *recoverer) begin() {
	w := r.w
	for _, b := range w.Brokers {
		if !r.gone[b.ID] && kafka.Later(b.metadataEnd(), r.taken) {
			w.Failf("PromiseFreezesMetadata", "broker %d has metadata up to %v, but the selected copy ends at %v", b.ID, b.metadataEnd(), r.taken)
		}
	}
	w.Tracef("new quorum starts after offset %d in epoch %d; unreachable brokers: %v", r.next.At().Offset, r.epoch, r.gone)
	w.Event("new quorum started")
	for _, b := range r.givenUp {
		w.power.lost(b)
		w.Event("broker given up")
	}
	if w.balancing != nil {
		w.balancing.audit.Recover(r.taken.Offset, r.next)
	}
	w.oldQuorum = r.make()
	w.exchange(w.oldQuorum)
	w.oldQuorum.all = w.oldQuorum.controllers
	w.oldQuorum.quorum.attempts, w.oldQuorum.quorum.killTrigger = nil, nil
	w.oldQuorum.scheduleReturn(r.rnd)
	for _, b := range w.Brokers {
		w.oldQuorum.informed[b.ID] = b.promise.Recovery == r.id
	}
	w.recoverer = nil
	for _, c := range w.controllers {
		c.start()
	}
}
