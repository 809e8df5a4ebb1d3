package recovery

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/testseeds"
	"kvorum/metadatalog/record"
)

// The model is one partition on three brokers, and the quorums that say who leads it. A quorum is its log:
// it lives, or it is lost, and may come back. A recovery takes what this package decides, and nothing else.

const (
	modelBrokers = 3
	modelSteps   = 300
)

// change is a record of a quorum's log: how the partition is from there on.
type change struct {
	epoch kafka.LeaderEpoch // the quorum's
	record.PartitionRecord
}

// quorum is a metadata log, from an offset on.
type quorum struct {
	start   kafka.Offset
	changes []change
	epoch   kafka.LeaderEpoch
	alive   bool
}

func (q *quorum) end() kafka.Offset { return q.start + kafka.Offset(len(q.changes)) }
func (q *quorum) last() *change     { return &q.changes[len(q.changes)-1] }

// write commits a change.
func (q *quorum) write(alter func(*record.PartitionRecord)) {
	next := *q.last()
	next.epoch = q.epoch
	next.ISR = slices.Clone(next.ISR)
	alter(&next.PartitionRecord)
	next.PartitionEpoch++
	q.changes = append(q.changes, next)
}

// written is a record of the partition.
type written struct {
	epoch kafka.LeaderEpoch
	value int
}

// member is a broker.
type member struct {
	up      bool // it runs, and reaches others
	copy    quorum
	heard   kafka.LeaderEpoch
	promise Promise
	log     []written
	follows *quorum // that answered it last
}

func (m *member) view() *record.PartitionRecord { return &m.copy.last().PartitionRecord }

func (m *member) end() kafka.EpochOffset {
	if len(m.log) == 0 {
		return kafka.EpochOffset{}
	}
	return kafka.EpochOffset{Offset: kafka.Offset(len(m.log)), Epoch: m.log[len(m.log)-1].epoch}
}

type world struct {
	rnd     *rand.Rand
	minISR  int
	members [modelBrokers]*member
	quorums []*quorum // the newest last
	acked   map[int]bool
	writers map[kafka.LeaderEpoch]kafka.BrokerID
	values  int
	story   []string
	seen    map[string]int
}

func newWorld(seed uint64, seen map[string]int) *world {
	w := &world{rnd: rand.New(rand.NewPCG(seed, 7)), acked: map[int]bool{}, writers: map[kafka.LeaderEpoch]kafka.BrokerID{}, seen: seen}
	w.minISR = 1 + w.rnd.IntN(2)
	first := change{epoch: 1, PartitionRecord: record.PartitionRecord{Replicas: ids{0, 1, 2}, ISR: ids{0, 1, 2}, LeaderEpoch: 1}}
	q := &quorum{start: 100, changes: []change{first}, epoch: 1, alive: true}
	w.quorums = []*quorum{q}
	for i := range w.members {
		w.members[i] = &member{up: true, heard: 1, follows: q, copy: quorum{start: 100, changes: []change{first}}}
	}
	return w
}

func (w *world) tell(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
}

// follow has a broker fetch from a quorum, one change or all.
func (w *world) follow(i int, q *quorum, all bool) error {
	b := w.members[i]
	if !b.up || !q.alive || q.epoch < b.heard {
		return nil
	}
	if b.promise.Refuses(q.epoch) {
		b.follows = nil
		return nil
	}
	b.heard, b.follows = q.epoch, q
	if b.copy.end() < q.start {
		b.copy = quorum{start: q.start, changes: slices.Clone(q.changes[:1])}
		w.tell("%d takes the snapshot at %d", i, q.start)
	}
	have := b.copy.end() - q.start
	if have > kafka.Offset(len(q.changes)) || have > 0 && q.changes[have-1].epoch != b.copy.last().epoch {
		return fmt.Errorf("broker %d, whose log ends at %d, is to cut off what it holds for committed: the new one begins at %d", i, b.copy.end(), q.start)
	}
	if rest := q.changes[have:]; len(rest) > 0 {
		if !all {
			rest = rest[:1]
		}
		b.copy.changes = append(b.copy.changes, rest...)
	}
	b.promise = b.promise.Reached(b.copy.last().epoch)
	return nil
}

// active reports whether a quorum hears of a broker.
func (w *world) active(q *quorum, id kafka.BrokerID) bool {
	return id >= 0 && w.members[id].up && w.members[id].follows == q
}

// control is what an active controller does by itself: who is gone leaves the ISR, and a partition without
// a leader gets one that is in sync.
func (w *world) control(q *quorum) {
	if !q.alive {
		return
	}
	p := q.last()
	if len(p.ISR) == 0 {
		w.electByLogs(q)
		return
	}
	there := slices.DeleteFunc(slices.Clone(p.ISR), func(id kafka.BrokerID) bool { return !w.active(q, id) })
	if len(there) == 0 || len(there) == len(p.ISR) && p.Leader != kafka.NoLeader {
		return
	}
	q.write(func(r *record.PartitionRecord) {
		if r.ISR = there; !slices.Contains(there, r.Leader) {
			r.Leader = there[0]
			r.LeaderEpoch++
		}
	})
	w.tell("the quorum of epoch %d: %d leads in epoch %d, ISR %v", q.epoch, q.last().Leader, q.last().LeaderEpoch, there)
}

// electByLogs elects the longest log once every candidate is active and knows that the partition has no leader.
func (w *world) electByLogs(q *quorum) {
	p := q.last()
	best := p.LastKnownELR[0]
	for _, id := range p.LastKnownELR {
		if !w.active(q, id) || w.members[id].view().LeaderEpoch != p.LeaderEpoch {
			return
		}
		if kafka.Later(w.members[id].end(), w.members[best].end()) {
			best = id
		}
	}
	q.write(func(r *record.PartitionRecord) {
		r.Leader, r.ISR, r.LastKnownELR = best, ids{best}, nil
		r.LeaderEpoch++
	})
	w.tell("the quorum of epoch %d: %d has the longest log and leads", q.epoch, best)
}

// leads reports whether a broker leads as far as it knows.
func (w *world) leads(i int) bool {
	return w.members[i].up && w.members[i].view().Leader == kafka.BrokerID(i)
}

func (w *world) produce(i int) error {
	if !w.leads(i) {
		return nil
	}
	b := w.members[i]
	epoch := b.view().LeaderEpoch
	if by, taken := w.writers[epoch]; taken && by != kafka.BrokerID(i) {
		return fmt.Errorf("brokers %d and %d have both led in epoch %d", by, i, epoch)
	}
	w.writers[epoch] = kafka.BrokerID(i)
	w.values++
	b.log = append(b.log, written{epoch, w.values})
	return nil
}

// replicate has a follower fetch from a leader that it knows in the same epoch.
func (w *world) replicate(from, to int, all bool) {
	l, f := w.members[from], w.members[to]
	if from == to || !w.leads(from) || !f.up || f.view().Leader != kafka.BrokerID(from) || f.view().LeaderEpoch != l.view().LeaderEpoch {
		return
	}
	same := 0
	for same < min(len(l.log), len(f.log)) && l.log[same] == f.log[same] {
		same++
	}
	next := min(len(l.log), same+1)
	if all {
		next = len(l.log)
	}
	f.log = slices.Clone(l.log[:next])
}

// acknowledge commits what all in sync have, by what the leader knows.
func (w *world) acknowledge(i int) {
	if !w.leads(i) {
		return
	}
	l := w.members[i]
	isr, have := l.view().ISR, len(l.log)
	for _, id := range isr {
		f := w.members[id]
		if !f.up || f.view().LeaderEpoch != l.view().LeaderEpoch {
			return
		}
		have = min(have, len(f.log))
		for have > 0 && f.log[have-1] != l.log[have-1] {
			have--
		}
	}
	if len(isr) < w.minISR {
		return
	}
	for _, r := range l.log[:have] {
		w.acked[r.value] = true
	}
}

// alter is a leader's request to change the ISR: one that lags leaves it, one that has all comes in.
func (w *world) alter(i, other int) error {
	l := w.members[i]
	q := l.follows
	if i == other || q == nil || !w.leads(i) || !q.alive || l.copy.end() != q.end() || q.last().Leader != kafka.BrokerID(i) {
		return nil
	}
	id := kafka.BrokerID(other)
	isr := slices.Clone(l.view().ISR)
	at, level := slices.Index(isr, id), slices.Equal(l.log, w.members[other].log)
	switch {
	case at >= 0 && !level:
		isr = slices.Delete(isr, at, at+1)
	case at < 0 && level && w.active(q, id):
		isr = append(isr, id)
	default:
		return nil
	}
	q.write(func(r *record.PartitionRecord) { r.ISR = isr })
	w.tell("%d changes the ISR to %v", i, isr)
	return w.follow(i, q, true) // it goes by the larger one from now on
}

// something happens.
func (w *world) something() error {
	i, j, q := w.rnd.IntN(modelBrokers), w.rnd.IntN(modelBrokers), w.quorums[len(w.quorums)-1]
	switch w.rnd.IntN(20) {
	case 0:
		w.members[i].up = false
	case 1, 2:
		w.members[i].up = true
		return w.follow(i, q, true) // who was given up asks before it leads
	case 3:
		w.control(q)
	case 4, 5, 6, 7:
		return w.follow(i, q, w.rnd.IntN(2) == 0)
	case 8, 9, 10:
		return w.produce(i)
	case 11, 12, 13:
		w.replicate(i, j, w.rnd.IntN(2) == 0)
	case 14, 15, 16:
		w.acknowledge(i)
	case 17:
		return w.alter(i, j)
	case 18:
		if w.rnd.IntN(8) == 0 {
			return w.loseQuorum(q)
		}
	}
	return nil
}

// loseQuorum loses all controllers for good, and begins a new quorum with what the brokers know that answer.
// Meanwhile the brokers go on, the old controllers may come back, and somebody else may recover, too.
func (w *world) loseQuorum(old *quorum) error {
	if w.rnd.IntN(3) == 0 {
		if err := w.lastMoment(old); err != nil {
			return err
		}
	}
	old.alive = false
	w.tell("the quorum of epoch %d is lost", old.epoch)
	for range w.rnd.IntN(10) {
		if err := w.serve(); err != nil {
			return err
		}
	}
	var asked []int
	knows := false
	for i, b := range w.members {
		if b.up {
			asked = append(asked, i)
			knows = knows || b.copy.end() > old.start
		}
	}
	if !knows { // nobody is left who has ever heard of this quorum: its controllers have to be repaired
		old.alive = true
		return nil
	}
	mine := w.promises(asked)
	if mine == nil { // some have not heard yet of the quorum that was lost, and wait for it
		for _, i := range asked {
			w.members[i].promise, _ = w.members[i].promise.Release(w.members[i].promise.Recovery)
		}
		mine = w.promises(asked)
		w.seen["given up"]++
	}
	if w.rnd.IntN(4) == 0 {
		if err := w.startGivenUp(asked, mine); err != nil {
			return err
		}
		mine = w.promises(asked)
	}
	if w.rnd.IntN(3) == 0 {
		if other := w.promises(asked); other != nil { // two quorums begin, each with its own controllers
			w.seen["two recoveries"]++
			w.form(asked, other)
			for range 20 {
				if err := w.under(asked, w.quorums[len(w.quorums)-1]); err != nil {
					return err
				}
			}
		}
	}
	if w.rnd.IntN(3) == 0 {
		old.alive = true
		old.epoch++
		for range 20 {
			if err := w.under(asked, old); err != nil {
				return err
			}
		}
		old.alive = false
		w.seen["old controllers are back"]++
	}
	w.form(asked, mine)
	return nil
}

// startGivenUp ends a recovery that has its promises, and its controllers are started all the same.
func (w *world) startGivenUp(asked []int, p *pending) error {
	for _, i := range asked {
		w.members[i].promise, _ = w.members[i].promise.Release(p.id)
	}
	w.tell("the recovery of epoch %d is given up, and its controllers start", p.epoch)
	w.seen["given up, and started"]++
	old := p.chosen.last().PartitionRecord
	r, _, _ := Brokers{Gone: p.silent, ELR: true}.Partition(&old, w.minISR, p.ends)
	q := &quorum{start: Begin(p.chosen.end(), p.id), changes: []change{{p.epoch, *r}}, epoch: p.epoch + 1, alive: true}
	for range 20 {
		if err := w.under(asked, q); err != nil {
			return err
		}
	}
	for _, i := range asked {
		if w.members[i].follows == q {
			return fmt.Errorf("broker %d follows the controllers of a recovery that was given up", i)
		}
	}
	return nil
}

// lastMoment has the leader leave another broker out of the ISR, acknowledge something without it, and be lost:
// nobody else has heard of it.
func (w *world) lastMoment(q *quorum) error {
	for i, l := range w.members {
		if err := w.follow(i, q, true); err != nil {
			return err
		}
		if !w.leads(i) {
			continue
		}
		out := (i + 1 + w.rnd.IntN(modelBrokers-1)) % modelBrokers
		if err := w.produce(i); err != nil {
			return err
		}
		if err := w.alter(i, out); err != nil {
			return err
		}
		for other := range w.members {
			if other != out {
				w.replicate(i, other, true)
			}
		}
		w.acknowledge(i)
		l.up = false
		w.tell("%d is lost with the controllers", i)
		return nil
	}
	return nil
}

// under is a moment of the brokers that were asked, with controllers that they may follow or not.
func (w *world) under(asked []int, q *quorum) error {
	w.control(q)
	for _, i := range asked {
		if err := w.follow(i, q, true); err != nil {
			return err
		}
	}
	return w.serve()
}

// serve is a moment of all brokers, without controllers.
func (w *world) serve() error {
	for i := range w.members {
		if err := w.produce(i); err != nil {
			return err
		}
		for j := range w.members {
			w.replicate(i, j, true)
		}
		w.acknowledge(i)
	}
	return nil
}

// pending is a recovery that has its promises, and what it has chosen.
type pending struct {
	id     kafka.UUID
	epoch  kafka.LeaderEpoch
	chosen quorum
	silent map[kafka.BrokerID]bool
	ends   map[kafka.BrokerID]kafka.EpochOffset
}

// promises asks the brokers for a promise, and then for what they know. It is nil if one refuses.
func (w *world) promises(asked []int) *pending {
	p := &pending{id: kafka.UUID{0: byte(w.rnd.IntN(256)), 1: byte(w.rnd.IntN(256)), 15: byte(1 + w.rnd.IntN(255))}, silent: map[kafka.BrokerID]bool{},
		ends: map[kafka.BrokerID]kafka.EpochOffset{}}
	for _, i := range asked {
		b := w.members[i]
		p.epoch = max(p.epoch, b.heard, b.promise.Highest())
	}
	p.epoch += Jump
	for _, i := range asked {
		b := w.members[i]
		next, err := b.promise.Give(p.id, p.epoch, b.heard, time.Minute)
		if err != nil {
			return nil
		}
		b.promise = next
	}
	for i, b := range w.members {
		id := kafka.BrokerID(i)
		if !slices.Contains(asked, i) {
			p.silent[id] = true
			continue
		}
		p.ends[id] = b.end()
		if c := &b.copy; len(p.chosen.changes) == 0 || kafka.Later(endOf(c), endOf(&p.chosen)) {
			p.chosen = *c
		}
	}
	return p
}

func endOf(q *quorum) kafka.EpochOffset {
	return kafka.EpochOffset{Offset: q.end(), Epoch: q.last().epoch}
}

// form begins the new quorum.
func (w *world) form(asked []int, p *pending) {
	old := p.chosen.last().PartitionRecord
	r, fate, inDoubt := Brokers{Gone: p.silent, ELR: true}.Partition(&old, w.minISR, p.ends)
	q := &quorum{start: Begin(p.chosen.end(), p.id), changes: []change{{p.epoch, *r}}, epoch: p.epoch + 1, alive: true}
	w.quorums = append(w.quorums, q)
	w.tell("a new quorum begins at %d, in epoch %d: %v are gone, %d leads in epoch %d, ISR %v", q.start, q.epoch, slices.Collect(maps.Keys(p.silent)),
		r.Leader, r.LeaderEpoch, r.ISR)
	w.seen[fmt.Sprintf("fate %d, in doubt %t", fate, inDoubt)]++
	if inDoubt { // it was printed: what those that are gone have acknowledged alone may be lost
		for value := range w.acked {
			has := func(i int) bool {
				return slices.ContainsFunc(w.members[i].log, func(r written) bool { return r.value == value })
			}
			if !slices.ContainsFunc(asked, has) || fate == Offline {
				delete(w.acked, value)
			}
		}
	}
	for id := range p.silent { // a record that is lost may have deleted the topic there
		awaited := slices.Contains(r.ISR, id) || slices.Contains(r.LastKnownELR, id)
		if !awaited && w.rnd.IntN(2) == 0 || r.Leader != kafka.NoLeader && r.Leader != id && w.rnd.IntN(4) == 0 {
			w.members[id].log = nil
			w.tell("%d has lost its log", id)
		}
	}
}

// heal ends all faults. Then all brokers follow the newest quorum, and its leader has all that was acknowledged.
func (w *world) heal() error {
	q := w.quorums[len(w.quorums)-1]
	for _, b := range w.members {
		b.up = true
	}
	for range 10 {
		for i := range w.members {
			if err := w.follow(i, q, true); err != nil {
				return err
			}
		}
		w.control(q)
		if err := w.serve(); err != nil {
			return err
		}
	}
	for i, b := range w.members {
		if b.copy.end() != q.end() {
			return fmt.Errorf("broker %d does not follow the quorum of epoch %d: %+v", i, q.epoch, b.promise)
		}
	}
	leader := q.last().Leader
	if leader == kafka.NoLeader {
		return fmt.Errorf("nobody leads, and all are there: %+v", q.last())
	}
	for value := range w.acked {
		if !slices.ContainsFunc(w.members[leader].log, func(r written) bool { return r.value == value }) {
			return fmt.Errorf("record %d was acknowledged, and broker %d, which leads, does not have it", value, leader)
		}
	}
	return nil
}

// play runs a seed; the error has its story.
func play(seed uint64, seen map[string]int) error {
	w := newWorld(seed, seen)
	var err error
	for n := 0; n < modelSteps && err == nil; n++ {
		err = w.something()
	}
	if err == nil {
		err = w.heal()
	}
	if err != nil {
		return fmt.Errorf("seed %d: %w\n%s", seed, err, strings.Join(w.story[max(0, len(w.story)-40):], "\n"))
	}
	return nil
}

// TestQuorumsAreLost plays quorums that are lost again and again, while brokers come and go.
func TestQuorumsAreLost(t *testing.T) {
	first, n := testseeds.Asked(t, 2000)
	seen := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		if err := play(seed, seen); err != nil {
			t.Fatal(err)
		}
	}
	t.Log(seen)
}
