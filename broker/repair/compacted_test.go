package repair

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// story writes transactions to a compacted partition whose leader is replica 0, and knows what a read_committed consumer must see.
type story struct {
	t tester
	partition
	day      int
	codec    batch.Codec
	sequence map[kafka.ProducerID]int32
	// writes has the records in offset order. A value is unique, so that it identifies its record.
	writes []*write
}

type write struct {
	producer   kafka.ProducerID // 0 once the outcome is known
	key, value string
	aborted    bool
}

func newStory(t tester, replicas int) *story {
	s := &story{t: t, partition: newPartition(t, replicas, true), sequence: map[kafka.ProducerID]int32{}}
	for _, r := range s.partition[1:] {
		r.follows = true
	}
	return s
}

// write appends a batch, in a transaction unless the producer is 0. Each letter is a key, and a capital one is its tombstone. It returns the base offset.
func (s *story) write(producer kafka.ProducerID, keys string) kafka.Offset {
	b, at := batch.NewBuilder(s.codec.Default()), s.partition[0].log.LogEnd()
	if producer != 0 {
		b.SetProducer(producer, 0, s.sequence[producer], true)
		s.sequence[producer] += int32(len(keys))
	}
	for i, letter := range keys {
		w := &write{producer: producer, key: strings.ToLower(string(letter))}
		var value []byte
		if w.key == string(letter) {
			w.value = fmt.Sprint("value", int(at)+i)
			value = []byte(w.value)
		}
		b.Add(testNow, []byte(w.key), value)
		s.writes = append(s.writes, w)
	}
	s.append(b.AppendTo(nil, 0, 0))
	return at
}

// end appends a marker, and returns its offset.
func (s *story) end(producer kafka.ProducerID, commit bool) kafka.Offset {
	for _, w := range s.writes {
		if w.producer == producer {
			w.producer, w.aborted = 0, !commit
		}
	}
	s.append(batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: producer, Commit: commit}))
	return s.partition[0].log.LogEnd() - 1
}

// compact compacts a replica on several consecutive days. The third round purges the tombstones and markers that the first has seen.
func (s *story) compact(replica, rounds int) {
	for range rounds {
		s.day++
		s.partition[replica].compact(s.day)
	}
}

// restart starts a replica again, with a cleaner checkpoint at the end of its compaction.
func (r *replica) restart() {
	cleaned := r.log.Deletions().Note().Compaction.End
	r.stop()
	must(r.t, vfs.Replace(r.options.FS, "/logs/"+checkpoint.Cleaner, checkpoint.Offsets{orders: cleaned}.Append(nil)))
	r.start()
}

// readCommitted returns the records that a consumer of Apache Kafka's Java client receives.
func (r *replica) readCommitted() (all []write) {
	for at, end := r.log.LogStart(), r.log.LastStable(); at < end; {
		slice, aborted, err := r.log.ReadCommitted(at, 400, end, true)
		must(r.t, err)
		records, err := slice.AppendTo(nil)
		slice.Release()
		must(r.t, err)
		if len(records) == 0 {
			break
		}
		skipping := map[kafka.ProducerID]bool{}
		for v := range batch.AllValidated(records) {
			at = v.EndOffset()
			for i, a := range aborted {
				if a.First <= v.LastOffset() {
					skipping[a.Producer], aborted[i].First = true, math.MaxInt64
				}
			}
			if m, ok, _ := v.EndTxn(); ok && !m.Commit {
				delete(skipping, m.ProducerID)
			}
			if !v.Transactional() || !skipping[v.ProducerID()] {
				must(r.t, new(recordReader).each(v, end, func(record batch.Record, _ kafka.Offset) {
					all = append(all, write{key: string(record.Key), value: string(record.Value)})
				}))
			}
		}
	}
	return all
}

// check compares a replica and a new copy of it with the story, also after further compaction. After a skip, keys may differ, but
// aborted records must still be hidden, and no transaction may hang.
func (s *story) check(r *replica, skipped bool) {
	s.t.Helper()
	copied := newPartition(s.t, 1, true)[0]
	if content := r.content(); len(content) > 0 {
		_, err := copied.log.AppendFollower(content, testNow)
		must(s.t, err)
		copied.log.SetHighWatermark(copied.log.LogEnd())
	}
	want, aborted := map[string]string{}, map[string]bool{}
	for _, w := range s.writes {
		if aborted[w.value] = w.aborted && w.value != ""; !w.aborted {
			want[w.key] = w.value
		}
	}
	maps.DeleteFunc(want, func(_, value string) bool { return value == "" })
	for round := range 4 {
		for name, r := range map[string]*replica{"the repaired replica": r, "its copy": copied} {
			got := map[string]string{}
			for _, w := range r.readCommitted() {
				if got[w.key] = w.value; aborted[w.value] {
					s.t.Fatalf("%s has revived the aborted %s after %d compactions", name, w.value, round)
				}
			}
			if maps.DeleteFunc(got, func(_, value string) bool { return value == "" }); !skipped && !maps.Equal(got, want) {
				s.t.Fatalf("%s has %v after %d compactions, want %v", name, got, round, want)
			}
			if open := r.log.Producers().Open(); len(open) > 0 {
				s.t.Fatalf("%s has the open transactions %+v", name, open)
			}
			r.compact(s.day + 1 + round)
		}
	}
}

// settle repairs until the verdicts are final.
func (s *story) settle() {
	for range 3 {
		s.heal()
	}
}

func (r *replica) sound() bool { return len(r.Status().Open) == 0 }

// obeyHealth runs the command that the leader's first problem names, as the CLI does.
func (s *story) obeyHealth() {
	s.t.Helper()
	leader := s.partition[0]
	remedy := leader.Problems()[0].Remedy
	if !strings.Contains(remedy, "`kvorum partitions skip-corrupt orders-0") {
		s.t.Fatalf("every replica is corrupt, and health names no command: %+v", leader.Problems())
	}
	o := SkipOptions{Force: strings.Contains(remedy, "--force"), DryRun: true}
	planned, err := leader.Skip(s.t.Context(), orders, 0, math.MaxInt64, o)
	must(s.t, err)
	o.DryRun = false
	for _, r := range planned {
		_, err := leader.Skip(s.t.Context(), orders, r.From, r.To, o)
		must(s.t, err)
	}
	s.settle()
}

// expectRecovery checks that every replica is repaired or can be rebuilt, and that the repaired ones are correct.
func (s *story) expectRecovery(skipped bool) {
	s.t.Helper()
	if !slices.ContainsFunc(s.partition, (*replica).sound) {
		s.t.Fatalf("every replica is still corrupt: %+v", s.partition[0].Problems())
	}
	for i, r := range s.partition {
		if open := r.Status().Open; len(open) > 0 && !slices.ContainsFunc(open, func(d Damage) bool { return d.State == Rebuilding }) {
			s.t.Fatalf("replica %d neither is repaired nor asks for a copy: %+v", i, open)
		}
	}
	for _, r := range s.partition {
		if r.sound() {
			s.check(r, skipped)
		}
	}
}

// drawStory returns a story of interleaved transactions, in which the replicas compact at different times.
func drawStory(t *rapid.T, replicas int) *story {
	s := newStory(t, replicas)
	s.codec = rapid.SampledFrom([]batch.Codec{batch.None, batch.Snappy}).Draw(t, "codec")
	open := map[kafka.ProducerID]bool{}
	for range rapid.IntRange(15, 60).Draw(t, "steps") {
		producer := kafka.ProducerID(rapid.IntRange(0, 3).Draw(t, "producer"))
		switch step := rapid.IntRange(0, 9).Draw(t, "step"); {
		case step >= 8:
			s.compact(rapid.IntRange(0, replicas-1).Draw(t, "replica"), rapid.IntRange(1, 4).Draw(t, "rounds"))
		case step >= 3 && open[producer]:
			s.end(producer, rapid.Bool().Draw(t, "commit"))
			delete(open, producer)
		default:
			s.write(producer, rapid.StringMatching(`[a-hA-H]{1,3}`).Draw(t, "keys"))
			open[producer] = producer != 0
		}
	}
	for producer := range kafka.ProducerID(4) {
		if open[producer] {
			s.end(producer, rapid.Bool().Draw(t, "commit"))
		}
	}
	s.write(0, "z")
	for _, r := range s.partition {
		if rapid.Bool().Draw(t, "checkpoint") {
			r.restart()
		}
	}
	return s
}

// drawDamage corrupts some batches of a replica.
func drawDamage(t *rapid.T, r *replica, batches int) {
	var bases []kafka.Offset
	for v := range batch.AllValidated(r.content()) {
		bases = append(bases, v.BaseOffset())
	}
	var edits []func()
	for _, at := range rapid.SliceOfNDistinct(rapid.SampledFrom(bases), 1, min(batches, len(bases)), rapid.ID).Draw(t, "offsets") {
		where, change := r.locate(at), func(b []byte) { b[len(b)-2] ^= 1 }
		if rapid.Bool().Draw(t, "zeroed") {
			change = func(b []byte) { clear(b) }
		}
		edits = append(edits, func() { r.edit(where, change) })
	}
	for _, edit := range edits {
		edit()
	}
	r.scrub()
}

func TestThreeReplicasWithDamageAtDifferentOffsetsNeedNoOperator(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawStory(t, 3)
		for i, r := range s.partition {
			drawDamage(t, r, 1)
			for _, earlier := range s.partition[:i] {
				if a, b := r.log.Corruptions().First(), earlier.log.Corruptions().First(); a.From < b.To && b.From < a.To {
					t.Skip("the damage overlaps")
				}
			}
		}
		s.settle()
		s.expectRecovery(false)
	})
}

func TestAnyDamageEndsWithARepairOrWithTheCommandThatHealthNames(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawStory(t, rapid.IntRange(1, 3).Draw(t, "replicas"))
		for _, r := range s.partition {
			drawDamage(t, r, 5)
		}
		s.settle()
		skipped := !slices.ContainsFunc(s.partition, (*replica).sound)
		if skipped {
			s.obeyHealth()
		}
		s.expectRecovery(skipped)
	})
}

func TestRepairRemovesWhatTheLogHasPurged(t *testing.T) {
	s := newStory(t, 2)
	first := s.write(0, "a")
	s.write(1, "b")
	s.write(2, "c")
	s.write(0, "de")
	last := s.write(0, "f")
	s.end(1, false)
	s.end(2, true)
	s.write(0, "CD")
	for producer := range kafka.ProducerID(2) {
		s.write(producer+1, "g")
		s.end(producer+1, producer == 0)
	}
	end := s.write(0, "z")
	s.compact(0, 4)
	s.partition[0].corruptAndScrub(first, last-1, last)
	s.partition[1].corruptAndScrub(end)
	s.settle()
	if !s.partition[0].sound() {
		t.Fatalf("got %+v", s.partition[0].Problems())
	}
	s.expectRecovery(false)
}

func TestRepairRecreatesAnAbortMarkerThatTheSourceHasPurged(t *testing.T) {
	s := newStory(t, 2)
	s.write(1, "a")
	s.write(0, "b")
	marker := s.end(1, false)
	s.write(1, "c")
	s.end(1, true)
	s.compact(0, 1)
	s.compact(1, 4)
	r := s.partition[0]
	r.restart()
	r.corruptAndScrub(marker)
	if s.settle(); !r.sound() {
		t.Fatalf("got %+v", r.Problems())
	}
	s.expectRecovery(false)
}

// Only the follower still has the aborted batch, and its copy of the marker is corrupt. The leader's skip must not supply a commit in its place.
func TestSkipCommitsNoTransactionThatASourceKnowsAsAborted(t *testing.T) {
	s := newStory(t, 2)
	s.write(1, "a")
	marker := s.end(1, false)
	next := s.write(0, "b")
	s.write(1, "c")
	s.end(1, false)
	s.write(0, "y")
	s.compact(0, 4)
	s.write(1, "d")
	s.end(1, false)
	s.write(1, "e")
	s.end(1, true)
	s.write(0, "z")
	s.partition[0].restart()
	s.partition[0].corruptAndScrub(next)
	s.partition[1].corruptAndScrub(marker)
	s.settle()
	s.obeyHealth()
	s.expectRecovery(true)
}

// The leader has purged the tombstone of key b, and the follower's copy of it is corrupt. No replica can tell whether the follower's value is deleted.
func TestHealthNamesASkipIfEveryCopyMayReviveAKey(t *testing.T) {
	s := newStory(t, 2)
	values := s.write(0, "ab")
	s.write(0, "c")
	tombstone := s.write(0, "B")
	s.write(0, "z")
	s.compact(0, 4)
	leader, follower := s.partition[0], s.partition[1]
	leader.corruptAndScrub(values)
	follower.corruptAndScrub(tombstone)
	s.settle()
	if got := [2]State{leader.Status().Open[0].State, follower.Status().Open[0].State}; got != [2]State{Unrecoverable, Waiting} {
		t.Fatalf("got the states %v", got)
	}
	if next, err := leader.Resolve(t.Context(), leader.log, values); err == nil {
		t.Fatalf("a coordinator continues at offset %d", next)
	}
	follower.down = true
	if got, err := leader.Skip(t.Context(), orders, 0, math.MaxInt64, SkipOptions{}); err == nil {
		t.Fatalf("skipped %v although a replica does not respond", got)
	}
	follower.down = false
	s.settle()
	s.obeyHealth()
	leader.expectKeys("abcz")
	s.expectRecovery(true)
}

// The leader has copied a compacted log, so no cleaner checkpoint explains its gap, and both followers are corrupt there.
func TestFollowersThatDoubtAGapOfAnIntactLeaderAskForACopy(t *testing.T) {
	s := newStory(t, 3)
	s.partition[0].appendAt(0, 2)
	for _, r := range s.partition[1:] {
		r.appendAt(0, 1, 2)
		r.corruptAndScrub(1)
	}
	s.settle()
	for _, r := range s.partition[1:] {
		if open := r.Status().Open; len(open) != 1 || open[0].State != Rebuilding {
			t.Errorf("got %+v", open)
		}
	}
}

// The leader loses a commit marker to a repair while the batch of that transaction is corrupt. A third corrupt range then hides that the marker is gone.
func TestOwnBatchIsNotRestoredWhileCorruptionHidesThatItsMarkerIsGone(t *testing.T) {
	s := newStory(t, 3)
	leader, purged, lagging := s.partition[0], s.partition[1], s.partition[2]
	s.write(0, "x")
	s.write(0, "x") // The leader's compaction removes a record.
	data := s.write(1, "a")
	afterData := s.write(0, "b")
	s.write(0, "c")
	marker := s.end(1, true)
	s.write(0, "d")
	s.compact(0, 1)
	leader.restart()
	later := s.write(0, "a")
	s.write(1, "e")
	s.end(1, false)
	s.write(0, "z")
	s.compact(1, 4)

	lagging.down = true // The only other source has purged the marker, and cannot vouch for its gap at the batch.
	purged.corruptAndScrub(afterData)
	leader.corruptAndScrub(data, marker)
	leader.retry()
	if open, purgeEnd := leader.Status().Open, leader.log.Deletions().Note().Purge.End; len(open) != 1 || open[0].From != data || purgeEnd <= marker {
		t.Fatalf("got the ranges %+v and the purge end %d", open, purgeEnd)
	}

	lagging.down = false
	leader.corruptAndScrub(later)
	leader.retry()
	if leader.retry(); !leader.sound() {
		t.Fatalf("got %+v", leader.Problems())
	}
	for v := range batch.AllValidated(leader.content()) {
		if v.BaseOffset() == data {
			t.Fatal("the committed batch is back, and the next marker of its producer is an abort")
		}
	}
	s.settle()
	s.expectRecovery(false)
}

func TestOwnBatchIsRestoredFromASourceThatReportsNoOutcomes(t *testing.T) {
	s := newStory(t, 2)
	data := s.write(1, "a")
	s.end(1, true)
	s.write(0, "b")
	s.write(0, "B")
	s.write(0, "z")
	s.compact(0, 4)
	s.partition[1].untagged = true
	s.partition[0].corruptAndScrub(data)
	if s.partition[0].retry(); !s.partition[0].sound() {
		t.Fatalf("got %+v", s.partition[0].Problems())
	}
}

func TestRangeThatWaitsForALaterMarkerNeedsNoRebuild(t *testing.T) {
	s := newStory(t, 2)
	data := s.write(1, "a")
	s.write(0, "c")
	marker := s.end(1, true)
	s.write(0, "b")
	s.write(0, "B")
	s.write(0, "z")
	s.compact(0, 4)
	leader := s.partition[0]
	leader.corruptAndScrub(data, marker)
	for range 2 {
		leader.retry()
		if d, found := leader.Find(leader.log, func(d Damage) bool { return d.State != Repairing }); found {
			t.Fatalf("got %+v", d)
		}
	}
	if !leader.sound() {
		t.Fatalf("got %+v", leader.Problems())
	}
}
