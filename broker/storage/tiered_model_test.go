package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/batch"
)

// modelRecord is a batch of one transactional record or one abort marker.
type modelRecord struct {
	epoch    kafka.LeaderEpoch
	producer kafka.ProducerID
	marker   bool
}

// tieredModel applies random operations to a tiered log and tracks what the log must contain.
type tieredModel struct {
	*tiered
	rng     *rand.Rand
	records []modelRecord // indexed by offset
	epoch   kafka.LeaderEpoch
	// start is the log start offset. The records below copied are remote and are never truncated.
	start, copied kafka.Offset
}

func (m *tieredModel) between(low, high kafka.Offset) kafka.Offset {
	return low + kafka.Offset(m.rng.Int64N(int64(high-low+1)))
}

// openTransactions returns the first offset of each producer's open transaction.
func (m *tieredModel) openTransactions() map[kafka.ProducerID]kafka.Offset {
	open := map[kafka.ProducerID]kafka.Offset{}
	for at, r := range m.records {
		if _, ok := open[r.producer]; r.marker {
			delete(open, r.producer)
		} else if !ok {
			open[r.producer] = kafka.Offset(at)
		}
	}
	return open
}

func (m *tieredModel) append() {
	r := modelRecord{epoch: m.epoch, producer: kafka.ProducerID(m.rng.IntN(3)), marker: m.rng.IntN(5) == 0}
	b := batch.NewBuilder(batch.Compression{})
	b.SetProducer(r.producer, 0, int32(m.LogEnd()), true)
	b.Add(testNow, nil, nil)
	data := b.AppendTo(nil, m.LogEnd(), r.epoch)
	if r.marker {
		data = batch.AppendEndTxn(nil, m.LogEnd(), r.epoch, testNow, batch.EndTxn{ProducerID: r.producer})
	}
	_, err := m.AppendFollower(data, testNow)
	m.must(err)
	m.records = append(m.records, r)
}

func (m *tieredModel) step() {
	m.SetHighWatermark(m.LogEnd())
	switch n := m.rng.IntN(24); n {
	case 0, 1:
		m.epoch++
	case 2, 3:
		m.must(m.Roll(testNow))
	case 4:
		m.must(m.Flush())
	case 5, 6:
		m.must(m.Flush())
		m.copied = m.between(m.copied, m.LogEnd())
		m.expireTo(m.copied)
	case 7:
		m.start = m.between(m.start, m.start+(m.LogEnd()-m.start)/3)
		m.must(m.deletions.AdvanceDurably(m.start))
	case 8:
		m.must(m.TruncateTo(m.between(max(m.start, m.copied), m.LogEnd())))
		m.epoch++
	case 9:
		m.bootstrap()
	case 10, 11, 12:
		m.stop(n == 10)
		if n == 12 {
			m.mem = m.mem.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: m.rng.IntN(101), RNG: m.rng})
			m.o.Files = NewFiles(m.mem, 8)
		}
		m.open()
		m.epoch++
	default:
		m.append()
	}
	m.records = m.records[:m.LogEnd()]
}

// bootstrap restarts the log from the copy of its last segment.
func (m *tieredModel) bootstrap() {
	if base := m.ActiveBase(); base < m.LogEnd() {
		m.must(m.Roll(testNow), m.tiering.Restart(m.remoteStart(base, m.start)))
		m.copied = m.LogEnd()
	}
}

func (m *tieredModel) check(step int) {
	if m.LogStart() != m.start || m.LocalStart() > max(m.start, m.copied) || m.LogEnd() < m.copied || m.Loss() != nil {
		m.t.Fatalf("step %d: got offsets %d, %d and %d, and loss %+v; log start is %d and copied end is %d", step, m.LogStart(), m.LocalStart(), m.LogEnd(),
			m.Loss(), m.start, m.copied)
	}
	for at := m.start; at < m.LogEnd(); at++ {
		if got, want := m.epochs.At(at), m.records[at].epoch; got != want {
			m.t.Fatalf("step %d: got epoch %d at offset %d, want %d", step, got, at, want)
		}
	}
	got := map[kafka.ProducerID]kafka.Offset{}
	for _, e := range m.producers.All() {
		got[e.ID] = e.TransactionFirst
	}
	for id, first := range m.openTransactions() {
		if at, ok := got[id]; first >= m.start && (!ok || at != first) {
			m.t.Fatalf("step %d: got transactions %v, want producer %d at offset %d", step, got, id, first)
		}
	}
}

// TestTieredModel checks the log start offset, the leader epochs and the open transactions across random operations and crashes.
func TestTieredModel(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	for seed := range uint64(30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &tieredModel{tiered: emptyTiered(t), rng: rand.New(rand.NewPCG(seed, 1))}
			m.append()
			m.must(m.Flush())
			for step := range 200 {
				m.step()
				m.check(step)
			}
		})
	}
}
