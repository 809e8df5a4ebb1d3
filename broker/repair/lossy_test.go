package repair

import (
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"kvorum/broker/repair/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// put commits one batch. The keys are the letters of a string.
func (p partition) put(keys string, value []byte) {
	b := batch.NewBuilder(batch.Compression{})
	for _, key := range []byte(keys) {
		b.Add(testNow, []byte{key}, value)
	}
	p.append(b.AppendTo(nil, 0, 0))
}

// newLossyPartition returns three replicas with the keys a to l at offsets 0 to 11, in batches of two. Replica 1 is overcompacted and lacks the given keys.
// If purged is true, replica 2 has missed a tombstone for key d that the others have purged.
func newLossyPartition(t *testing.T, lacks string, purged bool) partition {
	p := newPartition(t, 3, true)
	for _, keys := range []string{"ab", "cd", "ef", "gh", "ij", "kl"} {
		p.put(keys, []byte("old"))
	}
	if purged {
		p[:2].put("d", nil)
		p[:2].put("l", []byte("new"))
		for day := range 4 {
			p[0].compact(day)
			p[1].compact(day)
		}
	}
	end := p[1].log.LogEnd()
	p[1:2].put(lacks, []byte("truncated"))
	p[1].compact(5)
	must(t, p[1].log.TruncateTo(end))
	return p
}

// soleISR is a replica whose sources are all outside the ISR.
type soleISR struct{ *replica }

func (r soleISR) Sources(l *storage.Log) ([]Source, func(), error) {
	all, closeAll, err := r.replica.Sources(l)
	for i := range all {
		all[i].InSync = false
	}
	return all, closeAll, err
}

func (r *replica) corruptAndScrub(offsets ...kafka.Offset) {
	for _, at := range slices.Backward(offsets) {
		r.corrupt(at)
	}
	r.scrub()
}

func (r *replica) expectKeys(want string) {
	r.t.Helper()
	if got := strings.Join(slices.Sorted(maps.Keys(r.table())), ""); got != want {
		r.t.Fatalf("got the keys %s, want %s", got, want)
	}
}

// forceSkip checks that the repair waits, and then sends the requests of skip-corrupt --force.
func (r *replica) forceSkip(want string) {
	r.t.Helper()
	ctx := r.t.Context()
	if got, err := r.Skip(ctx, orders, 0, math.MaxInt64, SkipOptions{}); err == nil || !strings.Contains(err.Error(), "--force") {
		r.t.Fatalf("without force: skipped %v, %v", got, err)
	}
	if next, err := r.Resolve(ctx, r.log, r.log.Corruptions().First().From); err == nil {
		r.t.Fatalf("a coordinator continues at offset %d", next)
	}
	planned, err := r.Skip(ctx, orders, 0, math.MaxInt64, SkipOptions{Force: true, DryRun: true})
	if err != nil || describe(planned) != want {
		r.t.Fatalf("planned %v, %v; want %s", planned, err, want)
	}
	for _, confirmed := range planned {
		before := r.setAside
		got, err := r.Skip(ctx, orders, confirmed.From, confirmed.To, SkipOptions{Force: true})
		if err != nil || len(got) != 1 || got[0] != confirmed || r.setAside == before {
			r.t.Fatalf("confirmed %v: skipped %v and set aside %d bytes, %v", confirmed, got, r.setAside-before, err)
		}
	}
	if !r.log.Deletions().Note().Overcompacted() {
		r.t.Fatalf("the log has not stored the loss")
	}
}

func TestForceAcceptsALossyCopyWhileASourceIsDown(t *testing.T) {
	p := newLossyPartition(t, "cg", false)
	p[2].down = true
	p[0].corruptAndScrub(2, 4, 6)
	p[1].corruptAndScrub(4)
	p[0].forceSkip("2-7")
	p[0].expectKeys("abdhijkl")
}

func TestForceAcceptsALossyCopyIfTheLogCannotBeRebuilt(t *testing.T) {
	p := newLossyPartition(t, "e", true)
	r := p[0]
	r.corruptAndScrub(2, 4)
	if _, err := r.Skip(t.Context(), orders, 0, math.MaxInt64, SkipOptions{Force: true}); err == nil || r.Status().Open[0].State != Rebuilding {
		t.Fatalf("got %v and %+v, want a rebuild from the in-sync replica", err, r.Status().Open)
	}
	r.cfg.Replicas = soleISR{r}
	r.forceSkip("2-5")
	r.expectKeys("abcfghijkl")
}

func TestForceAcceptsALossyCopyOnlyInTheConfirmedRange(t *testing.T) {
	p := newLossyPartition(t, "ci", false)
	p[2].down = true
	p[0].corruptAndScrub(2, 8)
	got, err := p[0].Skip(t.Context(), orders, 2, 4, SkipOptions{Force: true})
	if open := p[0].Status().Open; err != nil || describe(got) != "2-3" || len(open) != 1 || describe(open[0].Lost) != "8-9" {
		t.Fatalf("skipped %v, %v; open corruption: %+v", got, err, open)
	}
	p[2].down = false
	p[0].retry()
	p[0].expectKeys("abdefghijkl")
}

func TestLossyCopySuppliesOnlyWhatNoOtherSourceHas(t *testing.T) {
	for _, lacks := range []string{"ceg", "cdegh"} {
		p := newLossyPartition(t, lacks, false)
		p[0].corruptAndScrub(2, 4, 6)
		p[2].corruptAndScrub(4)
		p[0].retry()
		p[0].expectKeys("abcdfghijkl")
	}
}

func TestGapOfALossyCopyEndsWhereAnotherSourceContinues(t *testing.T) {
	p := newLossyPartition(t, "efgh", true)
	p[2] = newLossyPartition(t, "a", true)[0] // This replica is equal to replica 0.
	p[0].corruptAndScrub(4, 6)
	p[2].corruptAndScrub(4)
	p[0].retry()
	p[0].expectKeys("abcghijkl")
}

func TestIdenticalBatchOfALossyCopyNeedsNoForce(t *testing.T) {
	p := newLossyPartition(t, "c", false)
	p[2].down = true
	p[0].corruptAndScrub(6)
	p[0].retry()
	if p[0].expectKeys("abcdefghijkl"); p[0].log.Deletions().Note().Overcompacted() {
		t.Error("the log has stored a loss")
	}
}

// Replica 1 has purged the tombstone of key k, and replica 2 has only its value. The damaged log has applied the tombstone without purging it.
func TestRepairDoesNotCombineAValueWithItsPurgedTombstone(t *testing.T) {
	for _, lossy := range []bool{false, true} {
		p := newPartition(t, 3, true)
		p.put("ak", []byte("old"))
		p[:2].put("k", nil)
		p[:2].put("bc", []byte("old"))
		p[:2].put("z", []byte("old"))
		for day := range 4 {
			p[1].compact(day)
		}
		if lossy {
			p[1:2].put("c", []byte("truncated"))
			p[1].compact(5)
			must(t, p[1].log.TruncateTo(6))
		}
		r := p[0]
		r.compact(0)
		r.corruptAndScrub(0, 2, 3)
		a := r.newAttempt(r.log, core.Range{To: 6}, lossy)
		a.own = core.Compaction{Known: true, Cleaned: 6}
		a.sources = []Source{{Name: "uncompacted", Read: p[2].serve}, {Name: "purged", Read: p[1].serve}}
		segment, err := r.log.Corruptions().BeginRepair(t.Context(), 0, testNow)
		must(t, err)
		f, err := a.fill(t.Context(), segment.Patches[0])
		must(t, err)
		must(t, r.commit(t.Context(), a, segment, []*filling{f}))
		segment.Close()
		r.expectKeys(map[bool]string{false: "abcz", true: "abz"}[lossy])
	}
}
