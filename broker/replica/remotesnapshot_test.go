package replica

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

func TestLostProducerSnapshotIsRestoredFromTheBucket(t *testing.T) {
	const open = 257 // The manifest records at most 256 open transactions.
	for name, test := range map[string]struct{ inside, corrupt, outage bool }{
		"at the end of a remote segment": {},
		"inside a remote segment":        {inside: true},
		"corrupt remote snapshot":        {corrupt: true},
		"after an outage":                {outage: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTieredPairOf(t, func(w *tieredPair) {
				w.publish(topicConfig("orders", "internal.segment.bytes", "1000000"))
				for id := range kafka.ProducerID(open + 8) {
					if w.leader.transactional("orders", id, 0); id >= open && id%2 == 1 {
						must(t, w.leader.led("orders").Log().Roll(0))
					}
				}
			})
			w.leader.ps.client.Fetch.Timeout = testTimeout
			b, l, want := w.leader, w.leader.led("orders").Log(), open+5
			if test.inside { // The follower rolls after the first batch of the third remote segment.
				source := l
				b, l = w.follower, w.replica(t).Log()
				must(t, l.RestartAtStartOf(source))
				for range 2 {
					s, err := source.Read(l.LogEnd(), 1, source.LogEnd(), true)
					must(t, err)
					var records bytes.Buffer
					_, err = s.WriteTo(&records)
					s.Release()
					must(t, err)
					_, err = l.AppendFollower(records.Bytes(), 0)
					must(t, err)
					must(t, l.Roll(0))
				}
				l.SetHighWatermark(l.LogEnd())
				evictTo(t, l, l.Tiering().Layout().Segments[1].Base)
			}
			names, err := b.fs.List(l.Dir())
			must(t, err)
			for _, name := range names {
				if strings.HasSuffix(name, ".snapshot") {
					must(t, b.fs.Remove(b.fs.PathJoin(l.Dir(), name)))
				}
			}
			if _, err := l.Tiering().LendSegment(l.LocalStart()); err == nil || len(b.ps.repairer.Problems()) != 1 {
				t.Fatalf("got %v and the problems %v without a snapshot", err, b.ps.repairer.Problems())
			}
			if test.corrupt {
				indexes, err := filepath.Glob(filepath.Join(w.root, "*", "*", "*.indexes"))
				must(t, err)
				must(t, os.Truncate(indexes[1], 1))
			}
			if test.outage {
				w.wantHandoverDuringOutage(t)
			}
			eventually(t, "the restore", func() bool {
				b.ps.repairer.RepairAll(t.Context())
				return !l.Tiering().NeedsSnapshot()
			})
			s, err := l.Tiering().LendSegment(l.LocalStart())
			must(t, err)
			defer s.Release()
			entries, err := producer.ParseSnapshot(s.ProducerSnapshot)
			if problems := b.ps.repairer.Problems(); err != nil || len(entries) != want || len(problems) > 0 {
				t.Errorf("got %d producers, %v and the problems %v; want %d producers", len(entries), err, problems, want)
			}
		})
	}
}

// wantHandoverDuringOutage checks that a leader without a snapshot requests one handover, and only after its restore has failed.
func (w *tieredPair) wantHandoverDuringOutage(t *testing.T) {
	ps, controller := w.leader.ps, &handoverController{code: errcode.NewLeaderElected}
	ps.controller = controller
	w.publish(isr("orders", 0, other, self))
	w.unloaded.Store(true)
	defer w.unloaded.Store(false)
	r := &repairs{ps: ps, backoffs: map[*Partition]*repairBackoff{}}
	for _, want := range []int{0, 1, 1} {
		if r.maybeRepair(t.Context(), w.leader.led("orders")); controller.requests != want {
			t.Fatalf("got %d requests for a handover, want %d", controller.requests, want)
		}
		ps.repairer.RepairAll(t.Context())
	}
}
