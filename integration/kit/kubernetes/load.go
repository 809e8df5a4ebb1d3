package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
)

const (
	// LoadTopic receives the records of a Load. The test creates it with LoadPartitions partitions.
	LoadTopic = "load"
	// LoadPartitions is high enough that each broker of a test leads a partition.
	LoadPartitions = 6

	// writePause is the time between an acknowledgement and the partition's next record.
	writePause = 100 * time.Millisecond
)

// Load continuously writes numbered records to each partition of LoadTopic, with the client's defaults: acks=all, idempotence and unlimited retries. Each
// partition has its own writer, so a partition that stalls does not hide the state of the others.
type Load struct {
	t       testing.TB
	options []kgo.Opt
	history *history.History
	stop    func()

	mu        sync.Mutex
	spans     []*Span                   // the spans that have not ended
	confirmed [LoadPartitions]time.Time // when each partition's last acknowledged record was sent
	lastError error
}

// Span is what a Load observed during one action.
type Span struct {
	Acknowledged int
	// Failed has the errors of the writes that failed despite the client's retries.
	Failed []error
	// Rejections counts the error codes in Produce responses by name, including those that a retry hid.
	Rejections map[string]int
	// LongestStall is the highest latency of a write, including its retries.
	LongestStall time.Duration
}

// Unwritable returns the number of responses that reported fewer in-sync replicas than min.insync.replicas.
func (s Span) Unwritable() int {
	return s.Rejections["NOT_ENOUGH_REPLICAS"] + s.Rejections["NOT_ENOUGH_REPLICAS_AFTER_APPEND"]
}

// String returns a summary for the log of the test.
func (s Span) String() string {
	text := fmt.Sprintf("%d writes acknowledged, %d failed, longest stall %v, error responses %v",
		s.Acknowledged, len(s.Failed), s.LongestStall.Round(time.Millisecond), s.Rejections)
	if len(s.Failed) > 0 {
		text += fmt.Sprintf(", first failure: %v", s.Failed[0])
	}
	return text
}

// StartLoad starts a load with the options that connect a client, and waits until each partition has acknowledged a record. The test must call Verify.
func StartLoad(t testing.TB, options ...kgo.Opt) *Load {
	t.Helper()
	l := &Load{t: t, options: options, history: history.New()}
	client, err := kgo.NewClient(append(slices.Clone(options), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithLogger(responseLog{l}))...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	for partition := range int32(LoadPartitions) {
		writers.Go(func() { l.write(ctx, client, partition) })
	}
	l.stop = func() {
		cancel()
		client.Close()
		writers.Wait()
		l.stop = nil
	}
	t.Cleanup(func() {
		if l.stop == nil {
			return
		}
		if l.stop(); !t.Failed() && !t.Skipped() {
			t.Error("the test did not call Verify on its load")
		}
	})
	l.awaitWrites()
	return l
}

func (l *Load) write(ctx context.Context, client *kgo.Client, partition int32) {
	for n := 0; ctx.Err() == nil; n++ {
		value, sent := fmt.Sprintf("partition%d-%d", partition, n), time.Now()
		l.history.Sent(value)
		record, err := client.ProduceSync(ctx, &kgo.Record{Topic: LoadTopic, Partition: partition, Value: []byte(value)}).First()
		if err == nil {
			l.history.Acked(value, history.Position{Partition: partition, Offset: record.Offset})
		}
		l.count(partition, sent, err)
		time.Sleep(writePause)
	}
}

func (l *Load) count(partition int32, sent time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.confirmed[partition] = sent
	} else {
		l.lastError = err
	}
	for _, s := range l.spans {
		s.LongestStall = max(s.LongestStall, time.Since(sent))
		if err == nil {
			s.Acknowledged++
		} else {
			s.Failed = append(s.Failed, fmt.Errorf("partition %d: %w", partition, err))
		}
	}
}

// awaitWrites waits until each partition has acknowledged a record that was sent after the call.
func (l *Load) awaitWrites() {
	l.t.Helper()
	start := time.Now()
	cluster.Eventually(l.t.Context(), l.t, "each partition of the load acknowledges a write", func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if partition := slices.IndexFunc(l.confirmed[:], start.After); partition >= 0 {
			return errors.Join(fmt.Errorf("partition %d is stalled", partition), l.lastError)
		}
		return nil
	})
}

// During runs an action, waits until every partition accepts writes, and logs and returns what the load observed.
func (l *Load) During(what string, action func()) Span {
	l.t.Helper()
	s := &Span{Rejections: map[string]int{}}
	l.mu.Lock()
	l.spans = append(l.spans, s)
	l.mu.Unlock()
	func() {
		defer func() { // The result also helps if the action ends the test.
			l.mu.Lock()
			defer l.mu.Unlock()
			l.spans = slices.DeleteFunc(l.spans, func(open *Span) bool { return open == s })
			l.t.Logf("load during %s: %v", what, s)
		}()
		action()
		l.awaitWrites()
	}()
	return *s
}

// NoWriteFails is like During, and fails the test if a write fails despite the client's retries.
func (l *Load) NoWriteFails(what string, action func()) Span {
	l.t.Helper()
	s := l.During(what, action)
	if len(s.Failed) > 0 {
		l.t.Errorf("%d writes failed during %s, the first with: %v", len(s.Failed), what, s.Failed[0])
	}
	return s
}

// StaysWritable is like NoWriteFails, and also fails the test if a broker responds that a partition has too few in-sync replicas.
func (l *Load) StaysWritable(what string, action func()) Span {
	l.t.Helper()
	s := l.NoWriteFails(what, action)
	if s.Unwritable() > 0 {
		l.t.Errorf("a partition was unwritable during %s: the error responses were %v", what, s.Rejections)
	}
	return s
}

// Verify stops the load, and checks that the topic has each acknowledged record exactly once, at its offset and in order.
func (l *Load) Verify() {
	l.t.Helper()
	l.awaitWrites()
	l.stop()
	var records map[history.Position]string
	cluster.Eventually(l.t.Context(), l.t, "the records of the load are read", func(ctx context.Context) (err error) {
		records, err = l.read(ctx)
		return err
	})
	if violations := l.history.CheckRecords(records); len(violations) > 0 {
		l.t.Errorf("the records of the load have %d violations, such as:\n%s", len(violations), strings.Join(violations[:min(len(violations), 10)], "\n"))
		return
	}
	_, _, acknowledged := l.history.Counts()
	l.t.Logf("verified the load's %d acknowledged records", acknowledged)
}

func (l *Load) read(ctx context.Context) (map[history.Position]string, error) {
	client, err := kgo.NewClient(append(slices.Clone(l.options), kgo.ConsumeTopics(LoadTopic))...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, LoadTopic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	return cluster.ReadRecords(ctx, client, ends[LoadTopic])
}

// responseLog counts the error codes in Produce responses. franz-go reports an error that it retries only in its debug log, as in
// "load[0{retrying@-1,1(NOT_ENOUGH_REPLICAS: Messages are rejected...)}]". TestLoadSeesRetriedErrors fails if that format changes.
type responseLog struct{ load *Load }

var errorName = regexp.MustCompile(`\(([A-Z_]+): `)

func (responseLog) Level() kgo.LogLevel { return kgo.LogLevelDebug }

func (r responseLog) Log(_ kgo.LogLevel, message string, attributes ...any) {
	if message != "produced" {
		return
	}
	r.load.mu.Lock()
	defer r.load.mu.Unlock()
	for _, match := range errorName.FindAllStringSubmatch(fmt.Sprint(attributes...), -1) {
		for _, s := range r.load.spans {
			s.Rejections[match[1]]++
		}
	}
}
