package quorumrecovery

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
	"kvorum/metadatalog/record"
)

// The model has one partition on three brokers, and the quorums that decide its leader. A quorum is represented by its log. It is either alive or
// lost, and a lost quorum may come back. A recovery uses only the decisions of this package.

const (
	modelBrokers = 3
	modelSteps   = 300
)

// change is a record in a quorum's log. It holds the new state of the partition.
type change struct {
	epoch kafka.LeaderEpoch // quorum epoch
	record.PartitionRecord
}

// quorum is a metadata log that begins at offset start.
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

// written is a record in the partition's log.
type written struct {
	epoch kafka.LeaderEpoch
	value int
}

// member is a broker.
type member struct {
	up          bool // running and connected
	copy        quorum
	highestSeen kafka.LeaderEpoch
	promise     Promise
	log         []written
	follows     *quorum // the quorum that last responded to this broker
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
	quorums []*quorum // latest last
	acked   map[int]bool
	writers map[kafka.LeaderEpoch]kafka.BrokerID
	values  int
	trace   []string
	seen    map[string]int
}

func newWorld(seed uint64, seen map[string]int) *world {
	w := &world{rnd: rand.New(rand.NewPCG(seed, 7)), acked: map[int]bool{}, writers: map[kafka.LeaderEpoch]kafka.BrokerID{}, seen: seen}
	w.minISR = 1 + w.rnd.IntN(2)
	first := change{epoch: 1, PartitionRecord: record.PartitionRecord{Replicas: ids{0, 1, 2}, ISR: ids{0, 1, 2}, LeaderEpoch: 1}}
	q := &quorum{start: 100, changes: []change{first}, epoch: 1, alive: true}
	w.quorums = []*quorum{q}
	for i := range w.members {
		w.members[i] = &member{up: true, highestSeen: 1, follows: q, copy: quorum{start: 100, changes: []change{first}}}
	}
	return w
}

func (w *world) tracef(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

// follow makes broker i fetch one change, or all changes, from q.
func (w *world) follow(i int, q *quorum, all bool) error {
	b := w.members[i]
	if !b.up || !q.alive || q.epoch < b.highestSeen {
		return nil
	}
	if b.promise.Rejects(q.epoch) {
		b.follows = nil
		return nil
	}
	b.highestSeen, b.follows = q.epoch, q
	if b.copy.end() < q.start {
		b.copy = quorum{start: q.start, changes: slices.Clone(q.changes[:1])}
		w.tracef("broker %d installs the snapshot at %d", i, q.start)
	}
	have := b.copy.end() - q.start
	if have > kafka.Offset(len(q.changes)) || have > 0 && q.changes[have-1].epoch != b.copy.last().epoch {
		return fmt.Errorf("broker %d would have to truncate committed metadata: its log ends at %d and the new log starts at %d", i, b.copy.end(), q.start)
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

// active reports whether broker id is up and following q.
func (w *world) active(q *quorum, id kafka.BrokerID) bool {
	return id >= 0 && w.members[id].up && w.members[id].follows == q
}

// control simulates the active controller. It removes inactive brokers from the ISR and elects an in-sync replica if the partition has no leader.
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
	w.tracef("quorum at epoch %d: broker %d leads in epoch %d, ISR %v", q.epoch, q.last().Leader, q.last().LeaderEpoch, there)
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
	w.tracef("quorum at epoch %d: broker %d has the longest log and leads", q.epoch, best)
}

// leads reports whether broker i is the leader according to its own metadata.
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
		return fmt.Errorf("brokers %d and %d were both leader in epoch %d", by, i, epoch)
	}
	w.writers[epoch] = kafka.BrokerID(i)
	w.values++
	b.log = append(b.log, written{epoch, w.values})
	return nil
}

// replicate makes a follower fetch from its leader, if both have the same leader epoch.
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

// acknowledge commits the records that all members of the leader's view of the ISR have.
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

// alter simulates an AlterPartition request. The leader shrinks the ISR if other lags, and expands it if other has caught up.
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
	w.tracef("broker %d changes the ISR to %v", i, isr)
	return w.follow(i, q, true) // the leader uses the maximal ISR from now on
}

// randomStep performs one random action.
func (w *world) randomStep() error {
	i, j, q := w.rnd.IntN(modelBrokers), w.rnd.IntN(modelBrokers), w.quorums[len(w.quorums)-1]
	switch w.rnd.IntN(20) {
	case 0:
		w.members[i].up = false
	case 1, 2:
		w.members[i].up = true
		return w.follow(i, q, true) // a broker that was declared lost fetches metadata before it leads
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

// loseQuorum loses all controllers permanently and starts a new quorum from the metadata of the reachable brokers. During the recovery, the brokers
// keep serving, the old controllers may come back, and a second recovery may run.
func (w *world) loseQuorum(old *quorum) error {
	if w.rnd.IntN(3) == 0 {
		if err := w.shrinkISRAndLoseLeader(old); err != nil {
			return err
		}
	}
	old.alive = false
	w.tracef("quorum at epoch %d is lost", old.epoch)
	for range w.rnd.IntN(10) {
		if err := w.serve(); err != nil {
			return err
		}
	}
	var reachable []int
	knows := false
	for i, b := range w.members {
		if b.up {
			reachable = append(reachable, i)
			knows = knows || b.copy.end() > old.start
		}
	}
	if !knows { // no remaining broker has any record of this quorum, so its controllers must be repaired
		old.alive = true
		return nil
	}
	mine := w.promises(reachable)
	if mine == nil { // some brokers have not seen the lost quorum yet and still hold their promise to it
		for _, i := range reachable {
			w.members[i].promise, _ = w.members[i].promise.Release(w.members[i].promise.Recovery)
		}
		mine = w.promises(reachable)
		w.seen["aborted"]++
	}
	if w.rnd.IntN(4) == 0 {
		if err := w.startAborted(reachable, mine); err != nil {
			return err
		}
		mine = w.promises(reachable)
	}
	if w.rnd.IntN(3) == 0 {
		if other := w.promises(reachable); other != nil { // two quorums start, each with its own controllers
			w.seen["two recoveries"]++
			w.form(reachable, other)
			for range 20 {
				if err := w.stepWithQuorum(reachable, w.quorums[len(w.quorums)-1]); err != nil {
					return err
				}
			}
		}
	}
	if w.rnd.IntN(3) == 0 {
		old.alive = true
		old.epoch++
		for range 20 {
			if err := w.stepWithQuorum(reachable, old); err != nil {
				return err
			}
		}
		old.alive = false
		w.seen["old controllers are back"]++
	}
	w.form(reachable, mine)
	return nil
}

// startAborted aborts a recovery that holds its promises, and starts its controllers anyway.
func (w *world) startAborted(reachable []int, p *pending) error {
	for _, i := range reachable {
		w.members[i].promise, _ = w.members[i].promise.Release(p.id)
	}
	w.tracef("recovery at epoch %d is aborted, but its controllers start", p.epoch)
	w.seen["aborted but started"]++
	old := p.chosen.last().PartitionRecord
	r, _, _ := Brokers{Gone: p.silent, ELR: true}.Partition(&old, w.minISR, p.ends)
	q := &quorum{start: Begin(p.chosen.end(), p.id), changes: []change{{p.epoch, *r}}, epoch: p.epoch + 1, alive: true}
	for range 20 {
		if err := w.stepWithQuorum(reachable, q); err != nil {
			return err
		}
	}
	for _, i := range reachable {
		if w.members[i].follows == q {
			return fmt.Errorf("broker %d follows the controllers of an aborted recovery", i)
		}
	}
	return nil
}

// shrinkISRAndLoseLeader makes the leader remove a broker from the ISR, acknowledge a record without that broker, and fail before any other broker
// learns of the change.
func (w *world) shrinkISRAndLoseLeader(q *quorum) error {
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
		w.tracef("broker %d is lost with the controllers", i)
		return nil
	}
	return nil
}

// stepWithQuorum runs one step in which the given brokers can reach q, which they may follow or reject.
func (w *world) stepWithQuorum(reachable []int, q *quorum) error {
	w.control(q)
	for _, i := range reachable {
		if err := w.follow(i, q, true); err != nil {
			return err
		}
	}
	return w.serve()
}

// serve runs one step of all brokers, without controllers.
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

// pending is a recovery that has obtained its promises and chosen a metadata copy.
type pending struct {
	id     kafka.UUID
	epoch  kafka.LeaderEpoch
	chosen quorum
	silent map[kafka.BrokerID]bool
	ends   map[kafka.BrokerID]kafka.EpochOffset
}

// promises requests a promise from each broker and then collects their metadata. It returns nil if a broker rejects the request.
func (w *world) promises(reachable []int) *pending {
	p := &pending{id: kafka.UUID{0: byte(w.rnd.IntN(256)), 1: byte(w.rnd.IntN(256)), 15: byte(1 + w.rnd.IntN(255))}, silent: map[kafka.BrokerID]bool{},
		ends: map[kafka.BrokerID]kafka.EpochOffset{}}
	for _, i := range reachable {
		b := w.members[i]
		p.epoch = max(p.epoch, b.highestSeen, b.promise.Highest())
	}
	p.epoch += Jump
	for _, i := range reachable {
		b := w.members[i]
		next, err := b.promise.Grant(p.id, p.epoch, b.highestSeen, time.Minute)
		if err != nil {
			return nil
		}
		b.promise = next
	}
	for i, b := range w.members {
		id := kafka.BrokerID(i)
		if !slices.Contains(reachable, i) {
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

// form starts the new quorum.
func (w *world) form(reachable []int, p *pending) {
	old := p.chosen.last().PartitionRecord
	r, outcome, inDoubt := Brokers{Gone: p.silent, ELR: true}.Partition(&old, w.minISR, p.ends)
	q := &quorum{start: Begin(p.chosen.end(), p.id), changes: []change{{p.epoch, *r}}, epoch: p.epoch + 1, alive: true}
	w.quorums = append(w.quorums, q)
	w.tracef("new quorum starts at offset %d, epoch %d: brokers %v are gone, broker %d leads in epoch %d, ISR %v", q.start, q.epoch,
		slices.Collect(maps.Keys(p.silent)),
		r.Leader, r.LeaderEpoch, r.ISR)
	w.seen[fmt.Sprintf("outcome %d, in doubt %t", outcome, inDoubt)]++
	if inDoubt { // the operator was warned that records acknowledged only by the lost brokers may be lost
		for value := range w.acked {
			has := func(i int) bool {
				return slices.ContainsFunc(w.members[i].log, func(r written) bool { return r.value == value })
			}
			if !slices.ContainsFunc(reachable, has) || outcome == Offline {
				delete(w.acked, value)
			}
		}
	}
	for id := range p.silent { // a lost metadata record may have deleted the topic on that broker
		awaited := slices.Contains(r.ISR, id) || slices.Contains(r.LastKnownELR, id)
		if !awaited && w.rnd.IntN(2) == 0 || r.Leader != kafka.NoLeader && r.Leader != id && w.rnd.IntN(4) == 0 {
			w.members[id].log = nil
			w.tracef("broker %d has lost its log", id)
		}
	}
}

// heal ends all faults. It then checks that all brokers follow the latest quorum and that the leader has every acknowledged record.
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
			return fmt.Errorf("broker %d does not follow the quorum at epoch %d: %+v", i, q.epoch, b.promise)
		}
	}
	leader := q.last().Leader
	if leader == kafka.NoLeader {
		return fmt.Errorf("partition has no leader although all brokers are up: %+v", q.last())
	}
	for value := range w.acked {
		if !slices.ContainsFunc(w.members[leader].log, func(r written) bool { return r.value == value }) {
			return fmt.Errorf("acknowledged record %d is missing on the leader, broker %d", value, leader)
		}
	}
	return nil
}

// runSeed runs one seed. The error includes the event trace.
func runSeed(seed uint64, seen map[string]int) error {
	w := newWorld(seed, seen)
	var err error
	for n := 0; n < modelSteps && err == nil; n++ {
		err = w.randomStep()
	}
	if err == nil {
		err = w.heal()
	}
	if err != nil {
		return fmt.Errorf("seed %d: %w\n%s", seed, err, strings.Join(w.trace[max(0, len(w.trace)-40):], "\n"))
	}
	return nil
}

// TestRepeatedQuorumLoss simulates repeated quorum loss while brokers fail and restart.
func TestRepeatedQuorumLoss(t *testing.T) {
	first, n := testseeds.Range(t, 2000)
	seen := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		if err := runSeed(seed, seen); err != nil {
			t.Fatal(err)
		}
	}
	t.Log(seen)
}
