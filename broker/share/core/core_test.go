package core

import (
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

var defaultRules = Rules{MaxLocks: 2000, MaxDeliveries: 5, LockMs: 30_000, Renew: true}

// tens returns n batches of ten records each, starting at offset 0.
func tens(n int) (log []LogBatch) {
	for i := range n {
		log = append(log, LogBatch{Range: Range{kafka.Offset(10 * i), kafka.Offset(10*i + 9)}})
	}
	return log
}

// from returns the batches that a read at the given offset finds.
func from(log []LogBatch, at kafka.Offset) []LogBatch {
	for i := range log {
		if log[i].Last >= at {
			return log[i:]
		}
	}
	return nil
}

func mustLoad(t *testing.T, s Stored, rules Rules) *Partition {
	t.Helper()
	p, err := Load(s, rules)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// fetch acquires the available records and formats their offsets and delivery counts.
func fetch(p *Partition, rules Rules, log []LogBatch, q Fetch) string {
	q.From = p.Next()
	q.Log = from(log, q.From)
	return fmt.Sprint(p.Acquire(0, rules, q))
}

func acknowledge(t *testing.T, p *Partition, rules Rules, member MemberID, first, last kafka.Offset, ackTypes ...AckType) {
	t.Helper()
	if _, err := p.Acknowledge(0, rules, member, []Acknowledgement{{Range{first, last}, ackTypes}}); err != nil {
		t.Fatalf("%d to %d: %v", first, last, err)
	}
	write(t, p, true)
}

func write(t *testing.T, p *Partition, ok bool) Stored {
	t.Helper()
	s, _, any := p.Write()
	if !any {
		t.Fatal("nothing to write")
	}
	p.Written(ok)
	return s
}

func TestAcquiredRecordCount(t *testing.T) {
	tests := []struct {
		name string
		q    Fetch
		want string
	}{
		{"whole batches", Fetch{Max: 15, Size: 100}, "[{{0 19} 1}]"},
		{"record limit", Fetch{Max: 15, Size: 100, Strict: true}, "[{{0 14} 1}]"},
		{"split at batch boundaries", Fetch{Max: 40, Size: 15}, "[{{0 19} 1} {{20 39} 1}]"},
		{"not split within a batch", Fetch{Max: 20, Size: 1}, "[{{0 9} 1} {{10 19} 1}]"},
		{"entire log", Fetch{Max: 1000, Size: 1000}, "[{{0 49} 1}]"},
		{"nothing", Fetch{Size: 1000}, "[]"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			p := mustLoad(t, Stored{}, defaultRules)
			if got := fetch(p, defaultRules, tens(5), test.q); got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}

func TestNoMoreInFlightThanAllowed(t *testing.T) {
	rules := defaultRules
	rules.MaxLocks = 20
	p := mustLoad(t, Stored{}, rules)
	log := tens(5)
	if got := fetch(p, rules, log, Fetch{Member: "a", Max: 1000, Size: 1000}); got != "[{{0 19} 1}]" {
		t.Errorf("first member acquired %s", got)
	}
	if p.Open(rules) {
		t.Error("partition is open at the in-flight limit")
	}
	acknowledge(t, p, rules, "a", 5, 9, Release)
	if !p.Open(rules) {
		t.Error("released records are not available")
	}
	if got := fetch(p, rules, log, Fetch{Member: "b", Max: 1000, Size: 1000}); got != "[{{5 9} 2}]" {
		t.Errorf("second member acquired %s", got)
	}
	huge := []LogBatch{{Range: Range{0, 10_000_000}}}
	p = mustLoad(t, Stored{}, rules)
	fetch(p, rules, huge, Fetch{Member: "a", Max: 1000, Size: 1000})
	if n := p.InFlight(); n > maxOvershoot+20 {
		t.Errorf("%d records of one batch are in flight", n)
	}
}

// TestPoisonRecordIsIsolated simulates consumers that always fail on offset 3. The other records must not use up their delivery attempts because of
// it.
func TestPoisonRecordIsIsolated(t *testing.T) {
	p := mustLoad(t, Stored{}, defaultRules)
	log := tens(2)
	var got []string
	for range 30 {
		next := p.Next()
		acquired := p.Acquire(0, defaultRules, Fetch{Member: "m", Max: 10, Size: 10, From: next, Log: from(log, next)})
		if len(acquired) == 0 {
			break
		}
		got = append(got, fmt.Sprint(acquired))
		ackType := Accept
		for _, d := range acquired {
			if d.First <= 3 && 3 <= d.Last {
				ackType = Release
			}
		}
		for _, d := range acquired {
			acknowledge(t, p, defaultRules, "m", d.First, d.Last, ackType)
		}
	}
	want := []string{"[{{0 9} 1}]", "[{{0 9} 2}]", "[{{0 9} 3}]", "[{{0 4} 4}]", "[{{0 0} 5}]", "[{{1 1} 5}]", "[{{2 2} 5}]", "[{{3 3} 5}]",
		"[{{4 4} 5}]", "[{{5 9} 4}]", "[{{10 19} 1}]"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got deliveries\n%q, want\n%q", got, want)
	}
	if p.Start() != 20 {
		t.Errorf("got start offset %d, want 20", p.Start())
	}
}

// TestFragmentedLargeBatchIsNotQuadratic releases every other record of a large batch. It would take minutes if the cost were quadratic in the number
// of runs.
func TestFragmentedLargeBatchIsNotQuadratic(t *testing.T) {
	const n = 32_000
	log := []LogBatch{{Range: Range{0, n - 1}}}
	p := mustLoad(t, Stored{}, defaultRules)
	fetch(p, defaultRules, log, Fetch{Member: "a", Max: 500, Size: 500})
	ackTypes := make([]AckType, n)
	for i := range ackTypes {
		ackTypes[i] = Accept + AckType(i%2)
	}
	start := time.Now()
	acknowledge(t, p, defaultRules, "a", 0, n-1, ackTypes...)
	acquired := p.Acquire(0, defaultRules, Fetch{Member: "a", Max: n, Size: n, From: p.Next(), Log: log})
	if len(acquired) != n/2 {
		t.Fatalf("acquired %d ranges, want %d", len(acquired), n/2)
	}
	acks := make([]Acknowledgement, len(acquired))
	for i, d := range acquired {
		acks[i] = Acknowledgement{d.Range, []AckType{Accept}}
	}
	if _, err := p.Acknowledge(0, defaultRules, "a", acks); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(start); took > 20*time.Second {
		t.Errorf("took %v, want at most 20s", took)
	}
}

func TestHiddenBatchesAreSkipped(t *testing.T) {
	log := tens(4)
	log[1].Hidden = true
	p := mustLoad(t, Stored{}, defaultRules)
	if got := fetch(p, defaultRules, log, Fetch{Member: "a", Max: 1000, Size: 1000}); got != "[{{0 9} 1} {{20 39} 1}]" {
		t.Errorf("acquired %s around a marker", got)
	}
	acknowledge(t, p, defaultRules, "a", 0, 9, Accept)
	if p.Start() != 20 {
		t.Errorf("got start offset %d, want 20: hidden records must not hold it back", p.Start())
	}
	p = mustLoad(t, Stored{}, defaultRules)
	if got := fetch(p, defaultRules, append(log[:1:1], log[3]), Fetch{Member: "a", Max: 1000, Size: 1000}); got != "[{{0 39} 1}]" {
		t.Errorf("acquired %s around compacted batches", got)
	}
}

// TestUndeliveredOffsetsDoNotCountAsLag checks that offsets that are never delivered, and therefore never acknowledged, do not remain in the group's
// lag.
func TestUndeliveredOffsetsDoNotCountAsLag(t *testing.T) {
	p := mustLoad(t, Stored{}, defaultRules)
	log := append(tens(1), LogBatch{Range: Range{10, 10}, Hidden: true})
	fetch(p, defaultRules, log[:1], Fetch{Member: "a", Max: 10, Size: 10})
	acknowledge(t, p, defaultRules, "a", 0, 9, Accept)
	if got := fetch(p, defaultRules, log, Fetch{Member: "a", Max: 10, Size: 10}); got != "[]" {
		t.Errorf("acquired %s from a marker, want nothing", got)
	}
	if s := write(t, p, false); s.Start != 11 {
		t.Errorf("after the marker: wrote %+v, want start offset 11", s)
	}
	if s := write(t, p, true); s.Start != 11 {
		t.Errorf("after the failed write: wrote %+v, want start offset 11", s)
	}
	p.MoveLogStart(50)
	if s := write(t, p, true); s.Start != 50 {
		t.Errorf("after the log start offset advanced: wrote %+v, want start offset 50", s)
	}
	if s, _, any := p.Write(); any {
		t.Errorf("wrote %+v although nothing changed", s)
	}
}

// TestRecordsAfterGaps checks that a gap in the log does not count toward the in-flight limit.
func TestRecordsAfterGaps(t *testing.T) {
	rules := defaultRules
	rules.MaxLocks = 20
	p := mustLoad(t, Stored{}, rules)
	log := []LogBatch{{Range: Range{0, 9}}, {Range: Range{100, 109}}}
	fetch(p, rules, log[:1], Fetch{Member: "a", Max: 1000, Size: 1000})
	if got := fetch(p, rules, log, Fetch{Member: "b", Max: 1000, Size: 1000}); got != "[{{100 109} 1}]" {
		t.Errorf("second member acquired %s while the first held offsets 0 to 9", got)
	}
	if p.Open(rules) {
		t.Error("partition is open at the in-flight limit")
	}
}

// TestNewLeader checks that records acquired under the previous leader become available again and that terminal records do not.
func TestNewLeader(t *testing.T) {
	s := Stored{Start: 5, Batches: []Batch{{Range{10, 14}, Acknowledged, 1}, {Range{15, 16}, Available, 2}, {Range{20, 29}, Archived, 1}}}
	p := mustLoad(t, s, defaultRules)
	if got := fetch(p, defaultRules, tens(4), Fetch{Member: "a", Max: 1000, Size: 1000}); got != "[{{5 9} 1} {{15 16} 3} {{17 19} 1} {{30 39} 1}]" {
		t.Errorf("got %s", got)
	}
	acknowledge(t, p, defaultRules, "a", 5, 9, Accept)
	if p.Start() != 15 {
		t.Errorf("got start offset %d, want 15", p.Start())
	}
	for _, bad := range []Stored{
		{Start: -1}, {Batches: []Batch{{Range{5, 4}, Available, 1}}}, {Batches: []Batch{{Range{5, 6}, 9, 1}}}, {Batches: []Batch{{Range{5, 6}, 0, -1}}},
	} {
		if _, err := Load(bad, defaultRules); err == nil {
			t.Errorf("Load accepted invalid state %+v", bad)
		}
	}
}

func TestRejectedAcknowledgements(t *testing.T) {
	tests := []struct {
		name   string
		member MemberID
		acks   []Acknowledgement
		want   errcode.Code
	}{
		{"acquired by another member", "b", []Acknowledgement{{Range{0, 9}, []AckType{Accept}}}, errcode.InvalidRecordState},
		{"not delivered yet", "a", []Acknowledgement{{Range{0, 10}, []AckType{Accept}}}, errcode.InvalidRequest},
		{"far beyond the end offset", "a", []Acknowledgement{{Range{0, math.MaxInt64}, []AckType{Accept}}}, errcode.InvalidRequest},
		{"twice", "a", []Acknowledgement{{Range{0, 5}, []AckType{Accept}}, {Range{5, 9}, []AckType{Accept}}}, errcode.InvalidRecordState},
		{"unknown type", "a", []Acknowledgement{{Range{0, 5}, []AckType{5}}}, errcode.InvalidRequest},
		{"too few types", "a", []Acknowledgement{{Range{0, 9}, []AckType{Accept, Accept}}}, errcode.InvalidRequest},
		{"no types", "a", []Acknowledgement{{Range{0, 9}, nil}}, errcode.InvalidRequest},
		{"second batch is invalid", "a", []Acknowledgement{{Range{0, 1}, []AckType{Accept}}, {Range{2, 30}, []AckType{Accept}}}, errcode.InvalidRequest},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			p := mustLoad(t, Stored{}, defaultRules)
			fetch(p, defaultRules, tens(1), Fetch{Member: "a", Max: 10, Size: 10})
			before := fmt.Sprint(p)
			if _, err := p.Acknowledge(0, defaultRules, test.member, test.acks); errcode.CodeOf(err) != test.want {
				t.Errorf("got %v, want %v", err, test.want)
			}
			if after := fmt.Sprint(p); after != before {
				t.Errorf("rejected acknowledgement changed the state from\n%s to\n%s", before, after)
			}
		})
	}
	t.Run("renewal disabled", func(t *testing.T) {
		rules := defaultRules
		rules.Renew = false
		p := mustLoad(t, Stored{}, rules)
		fetch(p, rules, tens(1), Fetch{Member: "a", Max: 10, Size: 10})
		_, err := p.Acknowledge(0, rules, "a", []Acknowledgement{{Range{0, 9}, []AckType{Renew}}})
		if errcode.CodeOf(err) != errcode.InvalidRecordState {
			t.Errorf("got %v", err)
		}
	})
}

func TestLateAcknowledgementWaitsForTheStartOffset(t *testing.T) {
	rules := defaultRules
	rules.MaxDeliveries = 1
	p := mustLoad(t, Stored{}, rules)
	fetch(p, rules, tens(1), Fetch{Member: "a", Max: 10, Size: 10})
	p.Expire(rules.LockMs, rules)
	late := []Acknowledgement{{Range{0, 9}, []AckType{Accept}}}
	if ticket, err := p.Acknowledge(0, rules, "a", late); ticket == 0 || err != nil {
		t.Fatalf("before the write: ticket %d, error %v", ticket, err)
	}
	if s := write(t, p, true); s.Start != 10 {
		t.Errorf("got stored start offset %d, want 10", s.Start)
	}
	if ticket, err := p.Acknowledge(0, rules, "a", late); ticket != 0 || err != nil {
		t.Errorf("after the write: ticket %d, error %v", ticket, err)
	}
}

func TestRenewExtendsLock(t *testing.T) {
	p := mustLoad(t, Stored{}, defaultRules)
	fetch(p, defaultRules, tens(1), Fetch{Member: "a", Max: 10, Size: 10})
	if _, err := p.Acknowledge(20_000, defaultRules, "a", []Acknowledgement{{Range{0, 4}, []AckType{Renew}}}); err != nil {
		t.Fatal(err)
	}
	if at, ok := p.NextExpiry(); !ok || at != 30_000 {
		t.Errorf("got first expiry %d, %t, want 30000, true", at, ok)
	}
	if n := p.Expire(30_000, defaultRules); n != 5 {
		t.Errorf("%d locks expired, want the 5 that were not renewed", n)
	}
	if at, ok := p.NextExpiry(); !ok || at != 50_000 {
		t.Errorf("got next expiry %d, %t, want 50000, true", at, ok)
	}
	if s := write(t, p, true); !reflect.DeepEqual(s.Batches, []Batch{{Range{5, 9}, Available, 1}}) {
		t.Errorf("wrote %+v", s)
	}
}

// TestDeadLetters checks that rejected records and records that reach the delivery count limit go to the dead-letter topic.
func TestDeadLetters(t *testing.T) {
	rules := defaultRules
	rules.DeadLetters, rules.MaxDeliveries = true, 2
	p := mustLoad(t, Stored{Batches: []Batch{{Range{0, 4}, Available, 1}}}, rules)
	log := tens(1)
	for range 6 { // redelivered records are acquired one at a time
		fetch(p, rules, log, Fetch{Member: "a", Max: 10, Size: 10})
	}
	if _, err := p.Acknowledge(0, rules, "a", []Acknowledgement{{Range{5, 5}, []AckType{Reject}}, {Range{6, 9}, []AckType{Accept}}}); err != nil {
		t.Fatal(err)
	}
	if got := p.DeadLetters(9); got != nil {
		t.Errorf("got dead letters before the state was written: %+v", got)
	}
	write(t, p, true)
	letters := p.DeadLetters(9)
	if want := []DeadLetter{{Range{5, 5}, 1, Rejected}}; !reflect.DeepEqual(letters, want) {
		t.Fatalf("got %+v, want %+v", letters, want)
	}
	p.Expire(30_000, rules)
	write(t, p, true)
	more := p.DeadLetters(9)
	if want := []DeadLetter{{Range{0, 4}, 2, Exhausted}}; !reflect.DeepEqual(more, want) {
		t.Fatalf("got %+v, want %+v", more, want)
	}
	p.DeadLetterDone(letters[0])
	if p.Start() != 0 {
		t.Errorf("got start offset %d, want 0 while a dead-letter write is pending", p.Start())
	}
	s := write(t, p, true)
	p.DeadLetterDone(more[0])
	if p.Start() != 10 {
		t.Errorf("got start offset %d, want 10", p.Start())
	}
	if want := []Batch{{Range{5, 5}, Archived, 1}}; !reflect.DeepEqual(s.Batches, want) || s.Done != 5 {
		t.Errorf("wrote %+v, want %+v", s, want)
	}
	stored := Stored{Batches: []Batch{{Range{0, 4}, Archiving, 2}, {Range{5, 5}, Archiving, 1}}}
	again := mustLoad(t, stored, rules)
	if want, got := []DeadLetter{more[0], letters[0]}, again.DeadLetters(9); !reflect.DeepEqual(got, want) {
		t.Errorf("next leader: got dead letters %+v, want %+v", got, want)
	}
	again = mustLoad(t, stored, rules)
	for _, want := range [][]DeadLetter{more, letters, nil} {
		if got := again.DeadLetters(1); !reflect.DeepEqual(got, want) {
			t.Errorf("one at a time: got %+v, want %+v", got, want)
		}
	}
}

func TestLogStartMoves(t *testing.T) {
	p := mustLoad(t, Stored{}, defaultRules)
	fetch(p, defaultRules, tens(2), Fetch{Member: "a", Max: 20, Size: 10})
	p.MoveLogStart(5)
	acknowledge(t, p, defaultRules, "a", 0, 9, Accept)
	if p.Start() != 10 || p.InFlight() != 10 {
		t.Errorf("got start offset %d with %d records in flight, want 10 and 10", p.Start(), p.InFlight())
	}
	if _, err := p.Acknowledge(0, defaultRules, "a", []Acknowledgement{{Range{0, 9}, []AckType{Accept}}}); err != nil {
		t.Errorf("acknowledging records before the start offset failed: %v", err)
	}
	p.MoveLogStart(100)
	if p.Start() != 100 || p.Next() != 100 || p.InFlight() != 0 {
		t.Errorf("got start offset %d and next offset %d, want 100 and 100", p.Start(), p.Next())
	}
}
