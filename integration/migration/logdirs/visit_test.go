//go:build processes

package logdirs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// The topics from which Apache Kafka removes segments, by the way in which it does that.
const visitCompacted, visitExpired, visitTrimmed = "compacted", "expired", "trimmed"

var visitTopics = []string{visitCompacted, visitExpired, visitTrimmed}

// TestApacheKafkaRemovesSegmentsDuringItsTurn lets Apache Kafka compact and delete segments that kvorum's manifests list. kvorum must then import the logs
// again, and not report a loss or corruption. Both brokers shut down cleanly in the first round, and are killed in the second one.
func TestApacheKafkaRemovesSegmentsDuringItsTurn(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	// A killed broker's ID can be reused after its session times out.
	session := map[string]string{"broker.session.timeout.ms": "6000", "broker.heartbeat.interval.ms": "500"}
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: session})
	apache := q.FormatBrokers(ctx, t, kit.StartDriver(t), map[string]string{
		"broker.heartbeat.interval.ms": "500", "log.cleaner.backoff.ms": "200", "log.initial.task.delay.ms": "200", "log.retention.check.interval.ms": "200",
		"log.flush.start.offset.checkpoint.interval.ms": "200",
	}, kit)[0]
	ours := q.SameBroker(t, apache, map[string]string{"log.cleaner.enable": "false", "log.initial.task.delay.ms": "3600000"})
	d := q.Deployment(t, ours)
	v := &visit{Clients: cluster.Connect(t, []string{ours.Client}, kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(100*time.Millisecond)), t: t, ctx: ctx}
	cluster.StartReady(ctx, t, ours)
	v.createTopics()
	for _, kill := range []bool{false, true} {
		end := func(s cluster.Server) {
			if kill {
				s.Kill()
			} else {
				s.Stop(t)
			}
		}
		v.write()
		end(ours)
		replay(ctx, t, apache.DataDir())
		var doomed []string
		for _, topic := range visitTopics {
			segments, err := filepath.Glob(filepath.Join(apache.DataDir(), topic+"-0", "*.log"))
			v.NoError(err)
			doomed = append(doomed, segments[1]) // Compaction merges this segment into the first one.
		}

		cluster.StartReady(ctx, t, apache)
		v.write()
		v.trim()
		v.awaitRemoval(doomed)
		// Apache Kafka itself forgets a log start offset if it is killed before this checkpoint.
		d.Await(ctx, "cat "+filepath.Join(apache.DataDir(), "log-start-offset-checkpoint"), fmt.Sprint(visitTrimmed, " 0 ", v.end-visitKeys))
		want := v.read()
		end(apache)

		cluster.StartReady(ctx, t, ours)
		v.check(want)
		d.Must(ctx, "kvorum cluster scrub -b "+ours.Client)
		d.Await(ctx, "kvorum cluster health -b "+ours.Client, "healthy")
	}
	ours.Stop(t)
	d.Must(ctx, "kvorum storage verify "+apache.DataDir())
	log, err := os.ReadFile(ours.Process().Log())
	v.NoError(err)
	if found := regexp.MustCompile(`(WARN|ERROR).*(corrupt|manifest|missing segment|lost).*`).FindAll(log, -1); found != nil {
		t.Errorf("kvorum has taken the changes for damage: %s", found)
	}
}

// visit is the client of whichever broker runs on the log directory.
type visit struct {
	*cluster.Clients
	t   *testing.T
	ctx context.Context
	end int64 // the log end offset of every topic
}

const (
	// visitRecords fill about four segments.
	visitRecords, visitValueBytes = 400, 10_000
	visitKeys                     = 10
)

func (v *visit) createTopics() {
	for topic, configs := range map[string]map[string]*string{
		visitCompacted: {"cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0")},
		visitExpired:   {"retention.bytes": new("1500000")},
		visitTrimmed:   {},
	} {
		configs["segment.bytes"] = new("1048576")
		_, err := v.Admin().CreateTopic(v.ctx, 1, 1, configs, topic)
		v.NoError(err)
	}
}

func visitValue(offset int64) string { return fmt.Sprint(offset, strings.Repeat("x", visitValueBytes)) }

func (v *visit) write() {
	producer := v.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(10*visitValueBytes))
	defer producer.Close()
	var records []*kgo.Record
	for range visitRecords {
		for _, topic := range visitTopics {
			records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, v.end%visitKeys), Value: []byte(visitValue(v.end))})
		}
		v.end++
	}
	v.NoError(producer.ProduceSync(v.ctx, records...).FirstErr())
}

// trim deletes all but the last records of visitTrimmed.
func (v *visit) trim() {
	var offsets kadm.Offsets
	offsets.AddOffset(visitTrimmed, 0, v.end-visitKeys, -1)
	results, err := v.Admin().DeleteRecords(v.ctx, offsets)
	v.NoError(errors.Join(err, results.Error()))
}

// awaitRemoval waits until the given segments are gone.
func (v *visit) awaitRemoval(segments []string) {
	for _, path := range segments {
		v.WaitUntil("Apache Kafka removes "+path, func() bool {
			_, err := os.Stat(path)
			return errors.Is(err, os.ErrNotExist)
		})
	}
}

// read returns the offsets of each topic's records, and checks their values.
func (v *visit) read() map[string][]int64 {
	ctx, cancel := context.WithTimeout(v.ctx, timeout)
	defer cancel()
	consumer := v.NewClient(kgo.ConsumeTopics(visitTopics...), kgo.FetchMaxWait(100*time.Millisecond))
	defer consumer.Close()
	all := map[string][]int64{}
	for slices.ContainsFunc(visitTopics, func(topic string) bool { return !slices.Contains(all[topic], v.end-1) }) {
		fetches := consumer.PollFetches(ctx)
		v.NoError(fetches.Err())
		for r := range fetches.RecordsAll() {
			if string(r.Value) != visitValue(r.Offset) {
				v.t.Fatalf("%s has %.20s at offset %d", r.Topic, r.Value, r.Offset)
			}
			all[r.Topic] = append(all[r.Topic], r.Offset)
		}
	}
	return all
}

// check compares the records with those that Apache Kafka has served. Its compaction and retention may have continued after that, but have to leave
// the last record of each key.
func (v *visit) check(before map[string][]int64) {
	for topic, got := range v.read() {
		want := before[topic]
		if topic == visitTrimmed {
			if !slices.Equal(got, want) {
				v.t.Errorf("%s has the offsets %v, want %v", topic, got, want)
			}
			continue
		}
		revived := slices.ContainsFunc(got, func(offset int64) bool { return !slices.Contains(want, offset) })
		if revived || len(got) < visitKeys || got[len(got)-visitKeys] != v.end-visitKeys {
			v.t.Errorf("%s has the offsets %v, and had %v under Apache Kafka", topic, got, want)
		}
	}
}
