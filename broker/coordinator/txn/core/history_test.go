package core

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/owntag"
)

// openAt returns the report of a transaction that starts at the given offset of a partition of topic a.
func openAt(partition kafka.PartitionID, first kafka.Offset, outcome Outcome) Report {
	return Report{
		TopicPartition: kafka.TopicPartition{Topic: "a", Partition: partition}, TopicID: kafka.TopicID{1},
		Transaction: producer.Transaction{First: first, LeaderEpoch: 3}, Outcome: outcome,
	}
}

// reloaded returns the history that the next coordinator loads.
func reloaded(t *testing.T, h history) history {
	t.Helper()
	e, err := parse("x", (&entry{history: h}).value(2))
	if err != nil {
		t.Fatal(err)
	}
	return e.history
}

func TestHistoryHasOnlyKnownOutcomes(t *testing.T) {
	var h history
	complete := func(first kafka.Offset, outcome Outcome) { h = h.with([]Report{openAt(0, first, outcome)}, 1) }
	for first := range kafka.Offset(1000) {
		complete(10+first, Committed)
	}
	if len(h) != 1 {
		t.Errorf("consecutive commits use %d spans, want 1", len(h))
	}
	complete(2000, Aborted)
	complete(2010, Committed)
	h = h.with(nil, 1) // The leader has not reported the transaction at offset 2020.
	complete(2030, Committed)
	h = reloaded(t, h) // The log may have lost a transaction at offset 2040.
	complete(2050, Committed)
	h = reloaded(t, h)
	for first, want := range map[kafka.Offset]Outcome{
		9: Undecided, 10: Committed, 500: Committed, 2000: Aborted, 2010: Committed, 2020: Undecided, 2030: Committed, 2040: Undecided, 2050: Committed,
		2060: Undecided,
	} {
		if got := h.outcome(openAt(0, first, Undecided)); got != want {
			t.Errorf("offset %d: got outcome %d, want %d", first, got, want)
		}
	}
	recreated, truncated := openAt(0, 500, Undecided), openAt(0, 500, Undecided)
	recreated.TopicID = kafka.TopicID{2}
	truncated.LeaderEpoch++
	for _, r := range []Report{recreated, truncated, openAt(1, 500, Undecided)} {
		if got := h.outcome(r); got != Undecided {
			t.Errorf("%+v has the outcome %d of another transaction", r, got)
		}
	}
}

func TestHistoryIsLimited(t *testing.T) {
	var wide []Report
	for p := range kafka.PartitionID(maxSpans + 1) {
		wide = append(wide, openAt(p, 0, Committed))
	}
	h := reloaded(t, history(nil).with(wide, len(wide)))
	if len(h) != maxSpans {
		t.Errorf("after a wide transaction: got %d spans, want %d", len(h), maxSpans)
	}
	if h = h.with([]Report{openAt(0, 5, Aborted)}, 1); len(h) != 1+earlierSpans || h.outcome(openAt(0, 5, Undecided)) != Aborted {
		t.Errorf("after a narrow transaction: got %+v, want its span and %d others", h, earlierSpans)
	}
}

// Without a decision, the leader aborts an earlier epoch and continues the current one. It ends nothing if the coordinator has ignored the report.
func TestSettleWithoutAnOutcome(t *testing.T) {
	for epoch, want := range []Outcome{Undecided, Aborted} {
		if got := (InquiryResult{}).Settle(openAt(0, 0, Undecided), int16(epoch)); got != want {
			t.Errorf("batch of epoch %d: got outcome %d, want %d", epoch, got, want)
		}
		if got := (InquiryResult{Unknown: true}).Settle(openAt(0, 0, Undecided), int16(epoch)); got != Undecided {
			t.Errorf("batch of epoch %d: got outcome %d for a transaction that may have been committed", epoch, got)
		}
	}
}

func FuzzTaggedFields(f *testing.F) {
	var seeds kmsg.Tags
	SetReports(&seeds, []Report{openAt(1, 2, Committed)})
	history(nil).with([]Report{openAt(1, 2, Aborted)}, 1).store(&seeds)
	seeds.Each(func(_ uint32, value []byte) {
		f.Add(value)
		f.Add(value[:len(value)-1])
	})
	f.Fuzz(func(t *testing.T, value []byte) {
		var in, out kmsg.Tags
		in.Set(owntag.TxnReports, value)
		in.Set(owntag.TxnHistory, value)
		if h, err := loadHistory(&in); err == nil && !reflect.DeepEqual(h, reloaded(t, h)) {
			t.Errorf("history %+v changes when it is stored", h)
		}
		reports, _ := ReadReports(&in)
		for tp, r := range reports {
			SetReports(&out, []Report{r})
			if again, err := ReadReports(&out); err != nil || again[tp] != r {
				t.Errorf("report %+v became %+v, error %v", r, again, err)
			}
		}
	})
}
