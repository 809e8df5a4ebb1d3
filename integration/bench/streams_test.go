package bench

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// streamsLines is the number of input records, which is more than one round consumes.
const streamsLines = 4_000_000

// TestKafkaStreams logs the throughput of a Kafka Streams word count with exactly-once semantics and a commit interval of 100 ms. The input is produced
// in advance. The result is only logged.
func TestKafkaStreams(t *testing.T) {
	testtier.Manual(t, "KVORUM_BENCH")
	var both []*testCluster
	for _, s := range comparedSides() {
		c, _ := startCluster(t, s, "lines", transactionPartitions)
		both = append(both, c)
		createOn(t, c.clients[0], "counts", transactionPartitions, 3)
		c.writeLines(t)
	}
	const row = "Kafka Streams word count, exactly-once, input records"
	rates := compare(t, row, both, clusterWarmup, func(c *testCluster) (rate, cost float64) {
		group := name()
		if !t.Run(group, func(t *testing.T) { rate = c.countWords(t, group) }) { // the subtest stops the application when it ends
			t.FailNow()
		}
		return rate, 1e3 / rate
	})
	for _, c := range both {
		notePerSecond(t, c.side, row, rates[c.side])
	}
}

// writeLines writes lines of five words each.
func (c *testCluster) writeLines(t *testing.T) {
	t.Helper()
	client := c.client(t, kgo.DefaultProduceTopic("lines"), kgo.ProducerLinger(10*time.Millisecond), kgo.MaxBufferedRecords(200_000))
	written, random := kgo.AbortingFirstErrPromise(client), rand.New(rand.NewPCG(1, 2))
	for range streamsLines {
		line := fmt.Appendf(nil, "w%d w%d w%d w%d w%d", random.IntN(1000), random.IntN(1000), random.IntN(1000), random.IntN(1000), random.IntN(1000))
		client.Produce(t.Context(), &kgo.Record{Value: line}, written.Promise())
	}
	if err := written.Err(); err != nil {
		t.Fatal(err)
	}
	client.Close()
}

// countWords runs the application and returns the number of input records that it commits per second after its warm-up.
func (c *testCluster) countWords(t *testing.T, group string) float64 {
	t.Helper()
	program, err := filepath.Abs(filepath.Join("programs", "WordCount.java"))
	if err != nil {
		t.Fatal(err)
	}
	peer.StartStreams(t, peer.V44, program, c.clients[0], group, t.TempDir())
	admin := kadm.NewClient(c.client(t))
	awaitCommit(t, admin, group, 0)
	time.Sleep(sizes.streamsWarm)
	from, before := awaitCommit(t, admin, group, committedLines(t, admin, group))
	to, lines := from, before
	for to.Sub(from) < 2*sizes.transactions {
		to, lines = awaitCommit(t, admin, group, lines)
	}
	return float64(lines-before) / to.Sub(from).Seconds()
}

// awaitCommit waits until the group has committed more than before records. It returns the time and the new count.
func awaitCommit(t *testing.T, admin *kadm.Client, group string, before int64) (time.Time, int64) {
	t.Helper()
	for started := time.Now(); time.Since(started) < 2*time.Minute; time.Sleep(5 * time.Millisecond) {
		if lines := committedLines(t, admin, group); lines > before {
			return time.Now(), lines
		}
	}
	t.Fatalf("Kafka Streams has not committed for two minutes after %d records", before)
	return time.Time{}, 0
}

func committedLines(t *testing.T, admin *kadm.Client, group string) (lines int64) {
	t.Helper()
	offsets, err := admin.FetchOffsets(t.Context(), group)
	if err != nil {
		return 0 // the group does not exist yet
	}
	for _, o := range offsets["lines"] {
		lines += max(0, o.At)
	}
	return lines
}
