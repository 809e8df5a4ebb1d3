//go:build processes

package mirroring

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/peer"
)

// The topics of programs/WordCount.java.
const (
	linesTopic      = "lines"
	countsTopic     = "counts"
	changelogTopic  = "wordcount-counts-changelog"
	wordCountTopics = linesTopic + "|" + countsTopic + "|wordcount-.*"
)

// wordCount is an exactly-once Kafka Streams application with a repartition topic and a changelog topic.
type wordCount struct {
	// written counts the words in the input.
	written map[string]int
	lines   int
	running *peer.Running
}

func newWordCount(s *site) *wordCount {
	s.t.Helper()
	s.createTopic(linesTopic, loadedPartitions, nil)
	s.createTopic(countsTopic, loadedPartitions, nil)
	return &wordCount{written: map[string]int{}}
}

// start runs the application without local state, so that it has to restore its counts from the changelog.
func (w *wordCount) start(s *site) {
	s.t.Helper()
	program, err := filepath.Abs(filepath.Join("programs", "WordCount.java"))
	if err != nil {
		s.t.Fatal(err)
	}
	w.running = peer.StartStreams(s.t, peer.V44, program, strings.Join(s.bootstrap, ","), s.t.TempDir(), s.adminFile)
}

// feed writes more input.
func (w *wordCount) feed(s *site) {
	s.t.Helper()
	var records []*kgo.Record
	for range 300 {
		w.lines++
		words := []string{fmt.Sprint("a", w.lines%7), fmt.Sprint("b", w.lines%31)}
		for _, word := range words {
			w.written[word]++
		}
		records = append(records, &kgo.Record{Topic: linesTopic, Partition: int32(w.lines % loadedPartitions), Value: []byte(strings.Join(words, " "))})
	}
	s.produce(s.client, records...)
}

// awaitCounts waits until the committed output covers all input. The counts of each word must be 1, 2, 3 and so on, without a gap or a repetition.
func (w *wordCount) awaitCounts(s *site) {
	s.t.Helper()
	consumer, ctx := s.NewClient(kgo.ConsumeTopics(countsTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted())), s.context()
	defer consumer.Close()
	for counts := map[string]int{}; !maps.Equal(counts, w.written); {
		fetches := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			s.t.Fatalf("%s: the word counts are %v, want %v", s.name, counts, w.written)
		}
		for r := range fetches.RecordsAll() {
			word := string(r.Key)
			if counts[word]++; string(r.Value) != strconv.Itoa(counts[word]) || counts[word] > w.written[word] {
				s.t.Fatalf("%s: count number %d of the word %s is %s, and the input has the word %d times", s.name, counts[word], word, r.Value, w.written[word])
			}
		}
	}
}

// awaitUncommittedOutput feeds the application and returns as soon as it has written output, which it commits only later.
func (w *wordCount) awaitUncommittedOutput(s *site) {
	s.t.Helper()
	consumer, ctx := s.NewClient(kgo.ConsumeTopics(countsTopic)), s.context()
	defer consumer.Close()
	before := s.ends(countsTopic)
	w.feed(s)
	for ctx.Err() == nil {
		for r := range consumer.PollFetches(ctx).RecordsAll() {
			if r.Offset >= before[r.Partition].Offset {
				return
			}
		}
	}
	s.t.Fatalf("%s: the application writes no output", s.name)
}

// awaitLeft waits until the session of the stopped application has expired.
func (w *wordCount) awaitLeft(s *site) {
	s.t.Helper()
	s.Eventually("the application to leave its group", func(ctx context.Context) error {
		groups, err := s.Admin().DescribeGroups(ctx, "wordcount")
		if state := groups["wordcount"].State; err == nil && state != "Empty" {
			err = fmt.Errorf("the group is in the state %q", state)
		}
		return err
	})
}
