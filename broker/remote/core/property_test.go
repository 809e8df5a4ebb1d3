package core

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
)

// modelReplica is a replica whose records are represented by their leader epochs.
type modelReplica struct {
	records []kafka.LeaderEpoch // indexed by offset
	start   kafka.Offset
	bases   []kafka.Offset
}

func (r *modelReplica) end() kafka.Offset { return kafka.Offset(len(r.records)) }

func (r *modelReplica) log() Log {
	l := LogOf(tier.Layout{Start: r.start, ProvenStart: r.start, ProvenEpoch: math.MaxInt32, LastStable: r.end(), End: r.end(), Segments: local(r.bases...)})
	l.Segments[len(r.bases)-1].Size = int64(r.end() - r.bases[len(r.bases)-1])
	for o := r.start; o < r.end(); o++ {
		if o == r.start || r.records[o] != r.records[o-1] {
			l.Epochs = append(l.Epochs, kafka.EpochStart{Epoch: r.records[o], Start: o})
		}
	}
	return l
}

// model is a partition with two replicas and a bucket. Only the leader learns of a new log start offset, as if it crashed right after each deletion.
type model struct {
	leader, follower *modelReplica
	epoch            kafka.LeaderEpoch
	catalog          Catalog
	bucket           map[SegmentID][]kafka.LeaderEpoch // the records up to the segment's end
	// copying and deleting list the operations whose records have yet to reach the catalog, which can happen after an election.
	copying, deleting []SegmentID
	// expired is the highest log start offset that retention has chosen.
	expired kafka.Offset
}

const modelRetentionBytes = 25

func (m *model) decisions() Leader {
	policy := Policy{RetentionMs: -1, RetentionBytes: modelRetentionBytes}
	return Leader{Log: m.leader.log(), Epoch: m.epoch, Catalog: &m.catalog, Policy: policy, CatalogCurrent: true, Confirmed: true, Leads: true}
}

// update applies a state change, which the catalog may drop because another leader has changed the segment first.
func (m *model) update(id SegmentID, to State) {
	_ = m.catalog.Apply(Record{Type: SegmentUpdated, Segment: Segment{ID: id, State: to}})
}

func (m *model) produce(t *rapid.T) {
	for range rapid.IntRange(1, 8).Draw(t, "records") {
		for _, r := range []*modelReplica{m.leader, m.follower} {
			if r.records = append(r.records, m.epoch); rapid.IntRange(0, 3).Draw(t, "roll") == 0 {
				r.bases = append(r.bases, r.end())
			}
		}
	}
}

func (m *model) elect(*rapid.T) { m.leader, m.follower, m.epoch = m.follower, m.leader, m.epoch+1 }

// electUnclean elects the follower without its latest local records. The former leader then copies the new leader's log.
func (m *model) electUnclean(t *rapid.T) {
	r := m.follower
	r.records = slices.Clone(r.records[:rapid.Int64Range(int64(r.log().LocalStart()), int64(r.end())).Draw(t, "end")])
	r.bases = slices.DeleteFunc(r.bases, func(base kafka.Offset) bool { return base > r.end() })
	*m.leader = modelReplica{slices.Clone(r.records), r.start, slices.Clone(r.bases)}
	m.elect(t)
}

func (m *model) startCopy(*rapid.T) {
	if s, ok := m.decisions().NextCopy(0); ok {
		s.ID = SegmentID{1, byte(len(m.bucket)), byte(len(m.bucket) >> 8)}
		m.bucket[s.ID], m.copying = slices.Clone(m.leader.records[:s.Last+1]), append(m.copying, s.ID)
		_ = m.catalog.Apply(Record{Segment: s}) // An added segment is never dropped.
	}
}

func (m *model) finishCopy(t *rapid.T) {
	if len(m.copying) > 0 {
		i := rapid.IntRange(0, len(m.copying)-1).Draw(t, "copy")
		m.update(m.copying[i], CopyFinished)
		m.copying = slices.Delete(m.copying, i, i+1)
	}
}

func (m *model) copyAll(t *rapid.T) {
	for n := -1; n < len(m.bucket); {
		n = len(m.bucket)
		m.startCopy(t)
		m.finishCopy(t)
	}
}

func (m *model) deleteLocal(t *rapid.T) {
	r := rapid.SampledFrom([]*modelReplica{m.leader, m.follower}).Draw(t, "replica")
	for copied := m.catalog.CopiedEnd(r.log()); len(r.bases) > 1 && r.bases[1] <= copied; {
		r.bases = r.bases[1:]
	}
}

func (m *model) expire(t *rapid.T) {
	l := m.decisions()
	m.leader.start = l.NextStart(0)
	if m.leader.start > l.skipDeleted() {
		if m.expired = max(m.expired, m.leader.start); m.leader.end()-m.leader.start < modelRetentionBytes {
			t.Fatalf("retention left only offsets %d to %d", m.leader.start, m.leader.end())
		}
	}
	for _, s := range m.decisions().Deletable(0) {
		m.deleting = append(m.deleting, s.ID)
	}
}

func (m *model) deleteRemote(t *rapid.T) {
	for _, id := range m.deleting {
		if m.update(id, DeleteStarted); rapid.Bool().Draw(t, "finish") {
			m.update(id, DeleteFinished)
		}
	}
	m.deleting = nil
}

// check reads the leader's log from the offset at which the leader would start it.
func (m *model) check(t *rapid.T) {
	l := m.decisions()
	l.Policy.RetentionBytes = -1
	next := l.NextStart(0)
	if next > m.expired {
		t.Fatalf("the log starts at offset %d, but retention has deleted only the offsets below %d", next, m.expired)
	}
	for e := range m.catalog.Extents(l.Log, next) {
		if got, want := m.bucket[e.Segment.ID][e.From:e.End], m.leader.records[e.From:e.End]; !slices.Equal(got, want) {
			t.Fatalf("offsets %d to %d have epochs %v in remote storage, but %v in the log", e.From, e.End, got, want)
		}
		next = e.End
	}
	if next < l.Log.LocalStart() {
		t.Fatalf("offset %d is in neither tier: %+v", next, l.Log)
	}
}

func TestEveryRetainedRecordIsReadable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{leader: &modelReplica{bases: []kafka.Offset{0}}, follower: &modelReplica{bases: []kafka.Offset{0}}, bucket: map[SegmentID][]kafka.LeaderEpoch{}}
		for range 4 { // One sequence of actions is too short to reach the retention limit.
			t.Repeat(map[string]func(*rapid.T){
				"produce": m.produce, "elect": m.elect, "electUnclean": m.electUnclean, "startCopy": m.startCopy, "finishCopy": m.finishCopy,
				"copyAll": m.copyAll, "deleteLocal": m.deleteLocal, "expire": m.expire, "deleteRemote": m.deleteRemote, "": m.check,
			})
		}
	})
}
