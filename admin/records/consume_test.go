package records

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/topicpart"
)

// TestConsumeToleratesNewTopic checks that UNKNOWN_TOPIC_ID is tolerated briefly for a new topic, regardless of its partition count, and is an
// error if it persists.
func TestConsumeToleratesNewTopic(t *testing.T) {
	topic := kgo.FetchTopic{Topic: "new"}
	for p := range int32(10 * maxUnknownTopicErrors) {
		topic.Partitions = append(topic.Partitions, kgo.FetchPartition{Partition: p, Err: kerr.UnknownTopicID})
	}
	responses := kgo.Fetches{{Topics: []kgo.FetchTopic{topic}}}
	r := &reading{Consume: &Consume{}, unknown: map[topicpart.Key]int{}}
	for i := range maxUnknownTopicErrors {
		if err := r.failure(t.Context(), nil, responses); err != nil {
			t.Fatalf("response %d: %v", i+1, err)
		}
	}
	if err := r.failure(t.Context(), nil, responses); !errors.Is(err, kerr.UnknownTopicID) {
		t.Errorf("after %d responses: got %v, want UNKNOWN_TOPIC_ID", maxUnknownTopicErrors+1, err)
	}
}

// TestConsumeProgress checks that skipped offsets count as read once a later record arrives, and that a finished partition counts in full.
func TestConsumeProgress(t *testing.T) {
	filter, err := ParseFilter([]string{"key=a"})
	if err != nil {
		t.Fatal(err)
	}
	var reports []ConsumeProgress
	r := &reading{
		Consume: &Consume{Filter: filter, Progress: func(p ConsumeProgress) { reports = append(reports, p) }},
		each:    func(*kgo.FetchPartition, *kgo.Record) error { return nil },
		bounded: true, total: 110,
		ends: map[string]map[int32]int64{"t": {0: 100, 1: 10}}, next: map[string]map[int32]int64{"t": {0: 0, 1: 0}},
	}
	read := func(records ...*kgo.Record) {
		t.Helper()
		r.lastReport = time.Time{}
		topic := kgo.FetchTopic{Topic: "t", Partitions: []kgo.FetchPartition{{Partition: records[0].Partition, Records: records}}}
		if err := r.take(t.Context(), kgo.Fetches{{Topics: []kgo.FetchTopic{topic}}}); err != nil {
			t.Fatal(err)
		}
		r.reportProgress()
	}
	read(&kgo.Record{Topic: "t", Offset: 19, Key: []byte("a")}) // the earlier records were removed
	read(&kgo.Record{Topic: "t", Partition: 1, Offset: 2}, &kgo.Record{Topic: "t", Partition: 1, Offset: 12})
	want := []ConsumeProgress{{Records: 1, Matched: 1, Offsets: 20, Total: 110}, {Records: 3, Matched: 1, Offsets: 30, Total: 110}}
	if !slices.Equal(reports, want) {
		t.Errorf("got %+v, want %+v", reports, want)
	}
}

func TestLastingUnavailabilityIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []Stall
		r := &reading{Consume: &Consume{Stalled: func(s Stall) { got = append(got, s) }}, stalls: map[topicpart.Key]stallState{}}
		r.positions.Begin("t", 2, 40)
		unavailable, records := kgo.FetchPartition{Err: kerr.ReplicaNotAvailable}, kgo.FetchPartition{Records: []*kgo.Record{{Offset: 49}}}
		for i, step := range []struct {
			after    time.Duration
			response kgo.FetchPartition
			reports  int
		}{
			{0, unavailable, 0}, {time.Hour, unavailable, 0}, {time.Second, unavailable, 0}, {stallDelay, unavailable, 1}, {stallDelay, unavailable, 1},
			{0, records, 1}, {stallDelay, unavailable, 1}, {stallDelay, unavailable, 2},
		} {
			time.Sleep(step.after)
			step.response.Partition = 2
			err := r.failure(t.Context(), nil, kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: "t", Partitions: []kgo.FetchPartition{step.response}}}}})
			if err != nil || len(got) != step.reports {
				t.Fatalf("step %d: got %v and the reports %v", i, err, got)
			}
		}
		if want := []Stall{{"t", 2, 40}, {"t", 2, 50}}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
