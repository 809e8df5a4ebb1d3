package core

import (
	"fmt"
	"reflect"
	"testing"

	"kvorum/protocol/errcode"
)

// These tests cover share group bugs that were reported against Apache Kafka.

// TestStartWithinBatch checks that acknowledged records are not redelivered when a new leader starts in the middle of a batch and a member fetches
// only a few of its records (KAFKA-19954).
func TestStartWithinBatch(t *testing.T) {
	p := mustLoad(t, Stored{Start: 5}, defaultRules)
	log := []LogBatch{{Range: Range{0, 99}}}
	for _, want := range []string{"[{{5 9} 1}]", "[{{10 14} 1}]", "[{{15 19} 1}]"} {
		first := p.Start()
		if got := fetch(p, defaultRules, log, Fetch{Member: "a", Max: 5, Size: 5, Strict: true}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		acknowledge(t, p, defaultRules, "a", first, first+4, Accept)
	}
}

// TestNewLeaderFillsGaps checks that records left unacknowledged under the previous leader are redelivered, regardless of log batch boundaries
// (KAFKA-18494, KAFKA-19632).
func TestNewLeaderFillsGaps(t *testing.T) {
	p := mustLoad(t, Stored{Start: 10, Batches: []Batch{{Range{15, 20}, Acknowledged, 1}, {Range{30, 40}, Acknowledged, 1}}}, defaultRules)
	log := []LogBatch{{Range: Range{0, 12}}, {Range: Range{13, 35}}, {Range: Range{36, 45}}}
	if got := fetch(p, defaultRules, log, Fetch{Member: "a", Max: 100, Size: 100}); got != "[{{10 14} 1} {{21 29} 1} {{41 45} 1}]" {
		t.Errorf("got %s", got)
	}
}

// TestAcknowledgedAfterLogStart checks that the start offset does not move back below the log start offset (KAFKA-19859).
func TestAcknowledgedAfterLogStart(t *testing.T) {
	p := mustLoad(t, Stored{}, defaultRules)
	fetch(p, defaultRules, tens(3), Fetch{Member: "a", Max: 30, Size: 30})
	ticket, err := p.Acknowledge(0, defaultRules, "a", []Acknowledgement{{Range{0, 9}, []AckType{Accept}}})
	if err != nil || ticket == 0 {
		t.Fatal(ticket, err)
	}
	p.MoveLogStart(15)
	write(t, p, true)
	acknowledge(t, p, defaultRules, "a", 10, 19, Accept)
	if p.Start() != 20 {
		t.Errorf("got start offset %d, want 20", p.Start())
	}
}

// TestLockExpiresDuringFailedWrite checks that the records do not stay acquired forever, and that records at the delivery count limit are archived
// (KAFKA-19476).
func TestLockExpiresDuringFailedWrite(t *testing.T) {
	for _, test := range []struct {
		deliveries int16
		want       State
	}{{0, Available}, {defaultRules.MaxDeliveries - 1, Archived}} {
		p := mustLoad(t, Stored{Batches: []Batch{{Range{0, 0}, Available, test.deliveries}, {Range{1, 1}, Available, 0}}}, defaultRules)
		fetch(p, defaultRules, tens(1), Fetch{Member: "a", Max: 1, Size: 1})
		if _, err := p.Acknowledge(0, defaultRules, "a", []Acknowledgement{{Range{0, 0}, []AckType{Accept}}}); err != nil {
			t.Fatal(err)
		}
		p.Write()
		if n := p.Expire(defaultRules.LockMs, defaultRules); n != 0 {
			t.Errorf("%d locks expired during the write, want 0", n)
		}
		p.Written(false)
		if n := p.Expire(defaultRules.LockMs, defaultRules); n != 1 {
			t.Errorf("%d locks expired after the write failed, want 1", n)
		}
		if done := p.Start() > 0; done != (test.want == Archived) {
			t.Errorf("after %d deliveries: got terminal=%t", test.deliveries+1, done)
		}
	}
}

// TestReleaseInFlight checks that released records cannot be acquired until the release is written (KAFKA-18084), and that a leaving member releases
// all of its own records and no others (KAFKA-19953).
func TestReleaseInFlight(t *testing.T) {
	p := mustLoad(t, Stored{}, defaultRules)
	log := tens(1)
	for _, member := range []MemberID{"a", "b", "a"} {
		fetch(p, defaultRules, log, Fetch{Member: member, Max: 3, Size: 3, Strict: true})
	}
	p.Release(defaultRules, "a")
	if got := fetch(p, defaultRules, log, Fetch{Member: "c", Max: 10, Size: 10}); got != "[{{9 9} 1}]" {
		t.Errorf("before the write, another member acquired %s", got)
	}
	if s := write(t, p, true); !reflect.DeepEqual(s.Batches, []Batch{{Range{0, 2}, Available, 1}, {Range{6, 8}, Available, 1}}) {
		t.Errorf("wrote %+v", s.Batches)
	}
	if got := fetch(p, defaultRules, log, Fetch{Member: "c", Max: 10, Size: 10}); got != "[{{0 2} 2} {{6 8} 2}]" {
		t.Errorf("after the write, another member acquired %s", got)
	}
	_, err := p.Acknowledge(0, defaultRules, "a", []Acknowledgement{{Range{0, 2}, []AckType{Accept}}})
	if errcode.CodeOf(err) != errcode.InvalidRecordState {
		t.Errorf("acknowledgement by a member that has left: got %v, want INVALID_RECORD_STATE", err)
	}
}

// TestAcknowledgementReopensFullPartition checks that an acknowledgement unblocks fetches that are waiting because of the in-flight limit
// (KAFKA-19227).
func TestAcknowledgementReopensFullPartition(t *testing.T) {
	rules := defaultRules
	rules.MaxLocks = 10
	p := mustLoad(t, Stored{}, rules)
	fetch(p, rules, tens(2), Fetch{Member: "a", Max: 10, Size: 10})
	open := []bool{p.Open(rules)}
	acknowledge(t, p, rules, "a", 0, 9, Accept)
	if open = append(open, p.Open(rules)); fmt.Sprint(open) != "[false true]" {
		t.Errorf("Open before and after the acknowledgement: got %v, want [false true]", open)
	}
}
