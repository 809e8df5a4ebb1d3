package core

import (
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

var usual = Rules{MaxLocks: 2000, MaxDeliveries: 5, LockMs: 30_000, Renew: true}

// tens are batches of ten records, from offset 0 on.
func tens(n int) (log []LogBatch) {
	for i := range n {
		log = append(log, LogBatch{Range: Range{kafka.Offset(10 * i), kafka.Offset(10*i + 9)}})
	}
	return log
}

// from is the part of a log that a read at an offset finds.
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

// fetch acquires what there is and says it as text: offsets, and how often they were delivered.
func fetch(p *Partition, rules Rules, log []LogBatch, q Fetch) string {
	q.From = p.Next()
	q.Log = from(log, q.From)
	return fmt.Sprint(p.Acquire(0, rules, q))
}

func acknowledge(t *testing.T, p *Partition, rules Rules, member MemberID, first, last kafka.Offset, verdicts ...Verdict) {
	t.Helper()
	if _, err := p.Acknowledge(0, rules, member, []Acknowledgement{{Range{first, last}, verdicts}}); err != nil {
		t.Fatalf("%d to %d: %v", first, last, err)
	}
	write(t, p, true)
}

func write(t *testing.T, p *Partition, ok bool) Stored {
	t.Helper()
	s, _, any := p.Write()
	if !any {
		t.Fatal("there is nothing to write")
	}
	p.Written(ok)
	return s
}

func TestHowManyRecordsAreGiven(t *testing.T) {
	tests := []struct {
		name string
		q    Fetch
		want string
	}{
		{"whole batches", Fetch{Max: 15, Size: 100}, "[{{0 19} 1}]"},
		{"no more than asked for", Fetch{Max: 15, Size: 100, Strict: true}, "[{{0 14} 1}]"},
		{"divided between batches", Fetch{Max: 40, Size: 15}, "[{{0 19} 1} {{20 39} 1}]"},
		{"not divided within a batch", Fetch{Max: 20, Size: 1}, "[{{0 9} 1} {{10 19} 1}]"},
		{"all there is", Fetch{Max: 1000, Size: 1000}, "[{{0 49} 1}]"},
		{"nothing", Fetch{Size: 1000}, "[]"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			p := mustLoad(t, Stored{}, usual)
			if got := fetch(p, usual, tens(5), test.q); got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}

func TestNoMoreInFlightThanAllowed(t *testing.T) {
	rules := usual
	rules.MaxLocks = 20
	p := mustLoad(t, Stored{}, rules)
	log := tens(5)
	if got := fetch(p, rules, log, Fetch{Member: "a", Max: 1000, Size: 1000}); got != "[{{0 19} 1}]" {
		t.Errorf("the first got %s", got)
	}
	if p.Open(rules) {
		t.Error("it is open, though full")
	}
	acknowledge(t, p, rules, "a", 5, 9, Release)
	if !p.Open(rules) {
		t.Error("what was given back is not to be had")
	}
	if got := fetch(p, rules, log, Fetch{Member: "b", Max: 1000, Size: 1000}); got != "[{{5 9} 2}]" {
		t.Errorf("the second got %s", got)
	}
	huge := []LogBatch{{Range: Range{0, 10_000_000}}}
	p = mustLoad(t, Stored{}, rules)
	fetch(p, rules, huge, Fetch{Member: "a", Max: 1000, Size: 1000})
	if n := p.InFlight(); n > mostOver+20 {
		t.Errorf("%d records of one batch are in flight", n)
	}
}

// TestSuspiciousRecordsTravelAlone breaks every consumer that gets offset 3: the others must not use up their
// deliveries with it.
func TestSuspiciousRecordsTravelAlone(t *testing.T) {
	p := mustLoad(t, Stored{}, usual)
	log := tens(2)
	var got []string
	for range 30 {
		next := p.Next()
		given := p.Acquire(0, usual, Fetch{Member: "m", Max: 10, Size: 10, From: next, Log: from(log, next)})
		if len(given) == 0 {
			break
		}
		got = append(got, fmt.Sprint(given))
		verdict := Accept
		for _, d := range given {
			if d.First <= 3 && 3 <= d.Last {
				verdict = Release
			}
		}
		for _, d := range given {
			acknowledge(t, p, usual, "m", d.First, d.Last, verdict)
		}
	}
	want := []string{"[{{0 9} 1}]", "[{{0 9} 2}]", "[{{0 9} 3}]", "[{{0 4} 4}]", "[{{0 0} 5}]", "[{{1 1} 5}]", "[{{2 2} 5}]", "[{{3 3} 5}]",
		"[{{4 4} 5}]", "[{{5 9} 4}]", "[{{10 19} 1}]"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("deliveries were\n%q, want\n%q", got, want)
	}
	if p.Start() != 20 {
		t.Errorf("the start is %d", p.Start())
	}
}

// TestLargeBatchInPieces gives back every other record of a large batch. If the time grew with the square of the pieces,
// it would be minutes.
func TestLargeBatchInPieces(t *testing.T) {
	const n = 32_000
	log := []LogBatch{{Range: Range{0, n - 1}}}
	p := mustLoad(t, Stored{}, usual)
	fetch(p, usual, log, Fetch{Member: "a", Max: 500, Size: 500})
	verdicts := make([]Verdict, n)
	for i := range verdicts {
		verdicts[i] = Accept + Verdict(i%2)
	}
	began := time.Now()
	acknowledge(t, p, usual, "a", 0, n-1, verdicts...)
	given := p.Acquire(0, usual, Fetch{Member: "a", Max: n, Size: n, From: p.Next(), Log: log})
	if len(given) != n/2 {
		t.Fatalf("%d pieces were given, not %d", len(given), n/2)
	}
	acks := make([]Acknowledgement, len(given))
	for i, d := range given {
		acks[i] = Acknowledgement{d.Range, []Verdict{Accept}}
	}
	if _, err := p.Acknowledge(0, usual, "a", acks); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("it took %v", took)
	}
}

func TestWhatNobodyMaySee(t *testing.T) {
	log := tens(4)
	log[1].Hidden = true
	p := mustLoad(t, Stored{}, usual)
	if got := fetch(p, usual, log, Fetch{Member: "a", Max: 1000, Size: 1000}); got != "[{{0 9} 1} {{20 39} 1}]" {
		t.Errorf("around a marker: %s", got)
	}
	acknowledge(t, p, usual, "a", 0, 9, Accept)
	if p.Start() != 20 {
		t.Errorf("the start is %d: what nobody sees is not in its way", p.Start())
	}
	p = mustLoad(t, Stored{}, usual)
	if got := fetch(p, usual, append(log[:1:1], log[3]), Fetch{Member: "a", Max: 1000, Size: 1000}); got != "[{{0 39} 1}]" {
		t.Errorf("around compacted batches: %s", got)
	}
}

// TestLagEnds: what nobody acknowledges, as nobody is given it, does not stay in the group's lag.
func TestLagEnds(t *testing.T) {
	p := mustLoad(t, Stored{}, usual)
	log := append(tens(1), LogBatch{Range: Range{10, 10}, Hidden: true})
	fetch(p, usual, log[:1], Fetch{Member: "a", Max: 10, Size: 10})
	acknowledge(t, p, usual, "a", 0, 9, Accept)
	if got := fetch(p, usual, log, Fetch{Member: "a", Max: 10, Size: 10}); got != "[]" {
		t.Errorf("of a marker %s was given", got)
	}
	if s := write(t, p, false); s.Start != 11 {
		t.Errorf("after the marker came, %+v was stored", s)
	}
	if s := write(t, p, true); s.Start != 11 {
		t.Errorf("after that had failed, %+v was stored", s)
	}
	p.MoveLogStart(50)
	if s := write(t, p, true); s.Start != 50 {
		t.Errorf("after the log was cut, %+v was stored", s)
	}
	if s, _, any := p.Write(); any {
		t.Errorf("%+v is stored though nothing is new", s)
	}
}

// TestRecordsAfterHoles: what the log lacks takes no room in flight.
func TestRecordsAfterHoles(t *testing.T) {
	rules := usual
	rules.MaxLocks = 20
	p := mustLoad(t, Stored{}, rules)
	log := []LogBatch{{Range: Range{0, 9}}, {Range: Range{100, 109}}}
	fetch(p, rules, log[:1], Fetch{Member: "a", Max: 1000, Size: 1000})
	if got := fetch(p, rules, log, Fetch{Member: "b", Max: 1000, Size: 1000}); got != "[{{100 109} 1}]" {
		t.Errorf("the second got %s while the first one holds offsets 0 to 9", got)
	}
	if p.Open(rules) {
		t.Error("it is open, though full")
	}
}

// TestNewLeader shows that what members held when the last leader ended is available again, and only that.
func TestNewLeader(t *testing.T) {
	s := Stored{Start: 5, Batches: []Batch{{Range{10, 14}, Acknowledged, 1}, {Range{15, 16}, Available, 2}, {Range{20, 29}, Archived, 1}}}
	p := mustLoad(t, s, usual)
	if got := fetch(p, usual, tens(4), Fetch{Member: "a", Max: 1000, Size: 1000}); got != "[{{5 9} 1} {{15 16} 3} {{17 19} 1} {{30 39} 1}]" {
		t.Errorf("got %s", got)
	}
	acknowledge(t, p, usual, "a", 5, 9, Accept)
	if p.Start() != 15 {
		t.Errorf("the start is %d", p.Start())
	}
	for _, bad := range []Stored{
		{Start: -1}, {Batches: []Batch{{Range{5, 4}, Available, 1}}}, {Batches: []Batch{{Range{5, 6}, 9, 1}}}, {Batches: []Batch{{Range{5, 6}, 0, -1}}},
	} {
		if _, err := Load(bad, usual); err == nil {
			t.Errorf("%+v is taken", bad)
		}
	}
}

func TestRefusedAcknowledgements(t *testing.T) {
	tests := []struct {
		name   string
		member MemberID
		acks   []Acknowledgement
		want   errors.Code
	}{
		{"not the holder", "b", []Acknowledgement{{Range{0, 9}, []Verdict{Accept}}}, errors.InvalidRecordState},
		{"not given yet", "a", []Acknowledgement{{Range{0, 10}, []Verdict{Accept}}}, errors.InvalidRequest},
		{"far away", "a", []Acknowledgement{{Range{0, math.MaxInt64}, []Verdict{Accept}}}, errors.InvalidRequest},
		{"twice", "a", []Acknowledgement{{Range{0, 5}, []Verdict{Accept}}, {Range{5, 9}, []Verdict{Accept}}}, errors.InvalidRecordState},
		{"unknown type", "a", []Acknowledgement{{Range{0, 5}, []Verdict{5}}}, errors.InvalidRequest},
		{"types for half of them", "a", []Acknowledgement{{Range{0, 9}, []Verdict{Accept, Accept}}}, errors.InvalidRequest},
		{"no types", "a", []Acknowledgement{{Range{0, 9}, nil}}, errors.InvalidRequest},
		{"the second one is wrong", "a", []Acknowledgement{{Range{0, 1}, []Verdict{Accept}}, {Range{2, 30}, []Verdict{Accept}}}, errors.InvalidRequest},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			p := mustLoad(t, Stored{}, usual)
			fetch(p, usual, tens(1), Fetch{Member: "a", Max: 10, Size: 10})
			before := fmt.Sprint(p)
			if _, err := p.Acknowledge(0, usual, test.member, test.acks); errors.CodeOf(err) != test.want {
				t.Errorf("got %v, want %v", err, test.want)
			}
			if after := fmt.Sprint(p); after != before {
				t.Errorf("it was refused, and changed\n%s to\n%s", before, after)
			}
		})
	}
	t.Run("renewal is off", func(t *testing.T) {
		rules := usual
		rules.Renew = false
		p := mustLoad(t, Stored{}, rules)
		fetch(p, rules, tens(1), Fetch{Member: "a", Max: 10, Size: 10})
		_, err := p.Acknowledge(0, rules, "a", []Acknowledgement{{Range{0, 9}, []Verdict{Renew}}})
		if errors.CodeOf(err) != errors.InvalidRecordState {
			t.Errorf("got %v", err)
		}
	})
}

func TestLateAcknowledgementWaitsForTheStartOffset(t *testing.T) {
	rules := usual
	rules.MaxDeliveries = 1
	p := mustLoad(t, Stored{}, rules)
	fetch(p, rules, tens(1), Fetch{Member: "a", Max: 10, Size: 10})
	p.Expire(rules.LockMs, rules)
	late := []Acknowledgement{{Range{0, 9}, []Verdict{Accept}}}
	if ticket, err := p.Acknowledge(0, rules, "a", late); ticket == 0 || err != nil {
		t.Fatalf("before the write: ticket %d, error %v", ticket, err)
	}
	if s := write(t, p, true); s.Start != 10 {
		t.Errorf("the stored start offset is %d", s.Start)
	}
	if ticket, err := p.Acknowledge(0, rules, "a", late); ticket != 0 || err != nil {
		t.Errorf("after the write: ticket %d, error %v", ticket, err)
	}
}

func TestRenewedLocksEndLater(t *testing.T) {
	p := mustLoad(t, Stored{}, usual)
	fetch(p, usual, tens(1), Fetch{Member: "a", Max: 10, Size: 10})
	if _, err := p.Acknowledge(20_000, usual, "a", []Acknowledgement{{Range{0, 4}, []Verdict{Renew}}}); err != nil {
		t.Fatal(err)
	}
	if at, ok := p.NextExpiry(); !ok || at != 30_000 {
		t.Errorf("the first lock ends at %d, %t", at, ok)
	}
	if n := p.Expire(30_000, usual); n != 5 {
		t.Errorf("%d locks ended, not the 5 that were not renewed", n)
	}
	if at, ok := p.NextExpiry(); !ok || at != 50_000 {
		t.Errorf("the next lock ends at %d, %t", at, ok)
	}
	if s := write(t, p, true); !reflect.DeepEqual(s.Batches, []Batch{{Range{5, 9}, Available, 1}}) {
		t.Errorf("stored were %+v", s)
	}
}

// TestDeadLetters follows a record that is rejected and one that is exhausted to the dead letters.
func TestDeadLetters(t *testing.T) {
	rules := usual
	rules.DeadLetters, rules.MaxDeliveries = true, 2
	p := mustLoad(t, Stored{Batches: []Batch{{Range{0, 4}, Available, 1}}}, rules)
	log := tens(1)
	for range 6 { // those that were delivered before come alone
		fetch(p, rules, log, Fetch{Member: "a", Max: 10, Size: 10})
	}
	if _, err := p.Acknowledge(0, rules, "a", []Acknowledgement{{Range{5, 5}, []Verdict{Reject}}, {Range{6, 9}, []Verdict{Accept}}}); err != nil {
		t.Fatal(err)
	}
	if got := p.DeadLetters(9); got != nil {
		t.Errorf("before it is written: %+v", got)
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
	p.Buried(letters[0])
	if p.Start() != 0 {
		t.Errorf("the start is %d, and a record on its way to the dead letters is forgotten", p.Start())
	}
	s := write(t, p, true)
	p.Buried(more[0])
	if p.Start() != 10 {
		t.Errorf("the start is %d", p.Start())
	}
	if want := []Batch{{Range{5, 5}, Archived, 1}}; !reflect.DeepEqual(s.Batches, want) || s.Done != 5 {
		t.Errorf("stored were %+v, want %+v", s, want)
	}
	stored := Stored{Batches: []Batch{{Range{0, 4}, Archiving, 2}, {Range{5, 5}, Archiving, 1}}}
	again := mustLoad(t, stored, rules)
	if want, got := []DeadLetter{more[0], letters[0]}, again.DeadLetters(9); !reflect.DeepEqual(got, want) {
		t.Errorf("the next leader has %+v, want %+v", got, want)
	}
	again = mustLoad(t, stored, rules)
	for _, want := range [][]DeadLetter{more, letters, nil} {
		if got := again.DeadLetters(1); !reflect.DeepEqual(got, want) {
			t.Errorf("one at a time: got %+v, want %+v", got, want)
		}
	}
}

func TestLogStartMoves(t *testing.T) {
	p := mustLoad(t, Stored{}, usual)
	fetch(p, usual, tens(2), Fetch{Member: "a", Max: 20, Size: 10})
	p.MoveLogStart(5)
	acknowledge(t, p, usual, "a", 0, 9, Accept)
	if p.Start() != 10 || p.InFlight() != 10 {
		t.Errorf("the start is %d, and %d are in flight", p.Start(), p.InFlight())
	}
	if _, err := p.Acknowledge(0, usual, "a", []Acknowledgement{{Range{0, 9}, []Verdict{Accept}}}); err != nil {
		t.Errorf("who acknowledges what is gone is told %v", err)
	}
	p.MoveLogStart(100)
	if p.Start() != 100 || p.Next() != 100 || p.InFlight() != 0 {
		t.Errorf("the start is %d, next is %d", p.Start(), p.Next())
	}
}
