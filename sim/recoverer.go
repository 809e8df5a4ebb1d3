package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"kvorum/broker/recovery"
	"kvorum/internal/kafka"
	"kvorum/internal/testlog"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
)

// recoverer begins a new quorum in the place of a lost one, as package admin does: it has all brokers that answer
// promise something, takes the newest copy, and writes the new controllers' snapshot by the rules of broker/recovery.
type recoverer struct {
	w     *World
	rnd   *rand.Rand
	id    kafka.UUID
	epoch kafka.LeaderEpoch // the last one before the new quorum's, 0 before anybody has promised anything
	gone  map[kafka.BrokerID]bool
	// taken is where the copy ends that was taken, next what the new quorum begins with.
	taken kafka.EpochOffset
	next  *image.Image
	// due is the step of the next attempt; after patience attempts in vain the controllers are repaired.
	due, patience int
}

// silent is how long no controller has answered a broker, in a world whose sessions take less than Kafka's.
func (b *broker) silent() time.Duration {
	return time.Duration(b.w.now-b.answeredAt) * time.Millisecond * (recovery.MinSilence / time.Second)
}

// loseQuorum kills all controllers, and somebody sees to it.
func (w *World) loseQuorum(f Fault) {
	if w.recoverer != nil || w.past != nil && w.step < w.past.until {
		return
	}
	w.tell("all controllers are lost")
	w.event("quorum lost")
	for _, c := range w.controllers {
		if c.up {
			c.kill()
		}
	}
	r := &recoverer{w: w, rnd: rand.New(rand.NewPCG(w.seed, uint64(w.step)<<8|13)), due: w.step + 200 + f.B%3000, patience: 12}
	r.id = r.draw()
	w.recoverer = r
}

func (r *recoverer) draw() kafka.UUID {
	return kafka.UUID{0: byte(r.rnd.IntN(256)), 1: byte(r.rnd.IntN(256)), 2: byte(r.rnd.IntN(256)), 15: 1}
}

// recover goes on with a quorum that is lost, and with one that is back.
func (w *World) recover() {
	w.relive()
	r := w.recoverer
	if r == nil || w.step < r.due {
		return
	}
	r.due = w.step + 300 + r.rnd.IntN(1000)
	switch r.patience--; {
	case r.patience == 0:
		r.repair()
	case r.next == nil:
		r.choose()
	case r.rnd.IntN(4) == 0:
		r.giveUp()
	default:
		r.begin()
	}
}

// endRecovery is the end of all faults.
func (w *World) endRecovery() {
	if w.recoverer != nil {
		w.recoverer.repair()
	}
	if w.past != nil {
		w.past.from, w.past.until = 0, w.step
		w.relive()
	}
}

// release frees who has promised something to a recovery.
func (r *recoverer) release(id kafka.UUID) {
	for _, b := range r.w.brokers {
		if b.promise.Recovery == id {
			b.promise, _ = b.promise.Release(id)
		}
	}
}

// repair brings the old controllers back.
func (r *recoverer) repair() {
	r.w.tell("the old controllers are repaired")
	r.w.event("recovery given up")
	r.release(r.id)
	r.w.recoverer = nil
	for _, c := range r.w.controllers {
		c.start()
	}
}

// giveUp is repair, and the new controllers are started later, by somebody who has not heard of it.
func (r *recoverer) giveUp() {
	w := r.w
	w.past = r.make()
	w.past.neverBegan = true
	for _, b := range w.brokers {
		w.past.told[b.id] = b.promise.Recovery == r.id
	}
	w.past.come(r.rnd)
	r.repair()
}

// come has a lost quorum come back for a while.
func (p *lostQuorum) come(rnd *rand.Rand) {
	p.from = p.quorum.w.step + rnd.IntN(3000)
	p.until = p.from + rnd.IntN(3)*3000
	for _, c := range p.all {
		c.lost = true
	}
}

// choose has the brokers take part and finds what the new quorum begins with, if it can begin now.
func (r *recoverer) choose() {
	w := r.w
	r.gone = map[kafka.BrokerID]bool{}
	var epoch kafka.LeaderEpoch
	for _, b := range w.brokers {
		if !b.up || b.paused {
			r.gone[b.id] = true
			if !w.power.whole || w.power.spent != nil && w.power.spent != b || len(r.gone) > 1 || !w.power.settled(w.step) {
				return // without it something that was acknowledged may be lost: it is waited for
			}
		}
		epoch = max(epoch, b.heard, b.promise.Highest())
	}
	if r.epoch == 0 {
		r.epoch = epoch + recovery.Jump
	}
	if !r.promises(r.id, r.epoch) {
		return
	}
	if other := r.draw(); r.promises(other, r.epoch+recovery.Jump) {
		w.fail("OneQuorumBegins", "all brokers take part in recovery %s, and in %s", r.id, other)
	}
	taken := r.newest()
	r.taken = kafka.EpochOffset{Offset: taken.At().Offset + 1, Epoch: taken.At().Epoch}
	if !r.forgets(taken) || w.power.spent == nil && len(r.gone) == 0 {
		r.next = r.carry(taken)
		w.power.forgotten = w.power.forgotten || r.next != nil && r.forgets(taken)
	}
}

// forgets reports whether a copy lacks the registration of a broker that answers. The new quorum cannot know that such a one
// has lost nothing, so together with one that has, it is beyond what is promised (design/0011).
func (r *recoverer) forgets(taken *image.Image) bool {
	return slices.ContainsFunc(r.w.brokers[:], func(b *broker) bool { return !r.gone[b.id] && !b.knownIn(taken) })
}

// knownIn reports whether an image has the registration of the broker's newest incarnation.
func (b *broker) knownIn(im *image.Image) bool {
	known := im.Broker(b.id)
	return known != nil && b.memory != nil && known.IncarnationID == b.memory.ID
}

// promises reports whether all brokers that answer take part. If one does not, none does.
func (r *recoverer) promises(id kafka.UUID, epoch kafka.LeaderEpoch) bool {
	for _, b := range r.w.brokers {
		if r.gone[b.id] {
			continue
		}
		next, err := b.promise.Give(id, epoch, b.heard, b.silent())
		if err != nil {
			if id == r.id {
				r.id, r.epoch = r.draw(), 0 // another recovery begins
			}
			r.release(id)
			return false
		}
		b.promise = next
	}
	return true
}

// newest is the state of the copy that knows most.
func (r *recoverer) newest() *image.Image {
	var taken *broker
	for _, b := range r.w.brokers {
		if !r.gone[b.id] && (taken == nil || kafka.Later(b.metadataEnd(), taken.metadataEnd())) {
			taken = b
		}
	}
	if r.rnd.IntN(3) > 0 {
		return taken.replay.Image()
	}
	// One of the old controllers has its disk still, with what its raft log has beyond its store.
	c := r.w.controllers[r.rnd.IntN(manyControllers)]
	left := replay.New(nil)
	if q := r.w.quorum; q.origin != nil {
		left.Load(*q.origin)
	}
	for c.behind() > 0 {
		c.raft.Apply()
	}
	if _, err := left.Feed(c.raft.Batches(left.NextOffset())); err != nil {
		r.w.fail("MetadataLogMatching", "controller %d cannot be read: %v", c.id, err)
	}
	if left.NextOffset() <= taken.metadataEnd().Offset {
		return taken.replay.Image()
	}
	r.w.event("quorum recovered from a controller that is left")
	return left.Image()
}

// carry is the state that the new quorum begins with; nil where a partition is in doubt, or would have no leader.
func (r *recoverer) carry(old *image.Image) *image.Image {
	odd, doubt := recovery.Brokers{Gone: r.gone, Fenced: map[kafka.BrokerID]bool{}}, false
	for b := range old.Brokers() {
		odd.Fenced[b.ID] = b.Fenced
	}
	partition := func(p *record.PartitionRecord) *record.PartitionRecord {
		topic := old.Topic(p.TopicID).Name
		next, fate, inDoubt := odd.Partition(p, minISROf(old, topic), r.ends(kafka.TopicPartition{Topic: topic, Partition: p.PartitionID}))
		doubt = doubt || inDoubt || fate == recovery.Offline
		if fate == recovery.Moved {
			r.w.event("partition moved by a recovery")
		}
		return next
	}
	d := image.NewSnapshotDelta()
	for m := range old.Records(0) {
		if carried := odd.Carry(m.Record, partition); carried != nil {
			if err := d.Replay(carried); err != nil {
				panic(err)
			}
		}
	}
	if doubt {
		r.w.event("recovery had to wait")
		return nil
	}
	return d.Apply(image.Position{Offset: recovery.Begin(r.taken.Offset, r.id) - 1, Epoch: r.epoch, TimestampMs: r.w.now})
}

// ends are where the logs of a partition end, as far as brokers answer.
func (r *recoverer) ends(name kafka.TopicPartition) map[kafka.BrokerID]kafka.EpochOffset {
	ends := map[kafka.BrokerID]kafka.EpochOffset{}
	for _, b := range r.w.brokers {
		if p := b.partition(name); p != nil && !r.gone[b.id] {
			ends[b.id] = kafka.EpochOffset{Offset: p.log.LogEnd(), Epoch: p.log.LatestEpoch()}
		}
	}
	return ends
}

// make is the new quorum, of which three controllers vote and none runs yet.
func (r *recoverer) make() *lostQuorum {
	w, at := r.w, r.next.At()
	p := &lostQuorum{group: testlog.NewGroup(at.Epoch + 1), told: map[kafka.BrokerID]bool{}}
	p.group.BeginAt(kafka.EpochOffset{Offset: at.Offset + 1, Epoch: at.Epoch})
	before := w.controllers
	w.within(p, func() {
		w.quorum = newQuorum(w, 100, 101, 102)
		voters := testlog.Voters(100, 101, 102)
		w.quorum.origin = &replay.Snapshot{Image: r.next, KRaftVersion: &record.KRaftVersion{KRaftVersion: 1}, Voters: &voters}
		for i, c := range w.controllers {
			c.lives = before[i].lives
		}
	})
	p.all = p.controllers
	return p
}

// begin starts the new quorum. The old one may come back later.
func (r *recoverer) begin() {
	w := r.w
	for _, b := range w.brokers {
		if !r.gone[b.id] && kafka.Later(b.metadataEnd(), r.taken) {
			w.fail("CopiesStandStill", "broker %d has metadata up to %v, and the copy that was taken ends at %v", b.id, b.metadataEnd(), r.taken)
		}
	}
	w.tell("a new quorum begins behind offset %d, in epoch %d; gone are %v", r.next.At().Offset, r.epoch, r.gone)
	w.event("new quorum begun")
	for id := range r.gone {
		w.power.lost(w.brokers[id])
		w.event("broker given up")
	}
	w.past = r.make()
	w.exchange(w.past)
	w.past.all = w.past.controllers
	w.past.quorum.attempts, w.past.quorum.trap = nil, nil
	w.past.come(r.rnd)
	for _, b := range w.brokers {
		w.past.told[b.id] = b.promise.Recovery == r.id
	}
	w.recoverer = nil
	for _, c := range w.controllers {
		c.start()
	}
}
