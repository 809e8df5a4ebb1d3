//go:build processes

package upgrade

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/storage/wal"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs/powerloss"
)

// TestApacheKafkaRejectsAWriteAheadLog runs the handover with Apache Kafka 4.3.1, on two log directories.
func TestApacheKafkaRejectsAWriteAheadLog(t *testing.T) {
	handOverToApache(t, peer.Require(t, peer.V43), 2)
}

// TestOtherApacheKafkaRejectsAWriteAheadLog covers Apache Kafka 3.9.2, and a single log directory.
func TestOtherApacheKafkaRejectsAWriteAheadLog(t *testing.T) {
	testtier.Soak(t)
	t.Run("3.9.2/dirs=1", func(t *testing.T) { handOverToApache(t, peer.Require(t, peer.V39), 1) })
	t.Run("3.9.2/dirs=2", func(t *testing.T) { handOverToApache(t, peer.Require(t, peer.V39), 2) })
	t.Run("4.3.1/dirs=1", func(t *testing.T) { handOverToApache(t, peer.Require(t, peer.V43), 1) })
}

// shortSessions lets the next process use a broker ID soon after a process that failed to start.
var shortSessions = map[string]string{"broker.session.timeout.ms": "4000", "broker.heartbeat.interval.ms": "500"}

func handOverToApache(t *testing.T, kit *peer.Kit, directories int) {
	q := cluster.StartKvorum(t.Context(), t, cluster.Options{Size: 1, ReleaseVersion: "3.9-IV0", Properties: shortSessions})
	h := newHandover(t, directories)
	apache := q.FormatBrokers(t.Context(), t, kit.StartDriver(t), h.properties(), kit)[0]
	h.check(q.SameBroker(t, apache, nil), apache, "'"+wal.DirName+"' is not in the form of topic-partition")
}

const flushedPartitions = 12

// handover passes the log directories of a broker from this version to a broker that does not know the write-ahead log.
type handover struct {
	*cluster.Clients
	t       *testing.T
	dirs    []string // The last directory holds the topic.
	history *history.History
	written int
}

func newHandover(t *testing.T, directories int) *handover {
	h := &handover{t: t, history: history.New()}
	for range directories {
		h.dirs = append(h.dirs, filepath.Join(t.TempDir(), "data"))
	}
	return h
}

func (h *handover) properties() map[string]string {
	p := maps.Clone(shortSessions)
	p["log.dirs"] = strings.Join(h.dirs, ",")
	return p
}

// check cuts the power of our broker after it has acknowledged records from its write-ahead log. The other broker must then fail to start, with the given
// message, and change no log. It must serve every record after `kvorum storage replay`, and again after a clean shutdown of our broker.
func (h *handover) check(ours *cluster.Node, other cluster.Server, message string) {
	t, last := h.t, h.dirs[len(h.dirs)-1]
	journal := filepath.Join(t.TempDir(), "journal")
	h.Clients, ours.Binary = cluster.Connect(t, []string{ours.Client}, reconnecting...), cluster.PlantedBinary(t)
	ours.Wrap = []string{"env", "KVORUM_POWERLOSS=" + journal, "KAFKA_CORDONED_LOG_DIRS=" + strings.Join(h.dirs[:len(h.dirs)-1], ",")}
	cluster.StartReady(t.Context(), t, ours)
	_, err := h.Admin().CreateTopic(t.Context(), flushedPartitions, 1, map[string]*string{"flush.messages": new("1")}, flushedTopic)
	h.NoError(err)
	h.write()
	ours.Kill()
	_, err = powerloss.Lose(journal, rand.New(rand.NewPCG(1, 1)))
	h.NoError(err)

	before := h.checksums(last)
	h.checkRejects(other, message)
	if after := h.checksums(last); !maps.Equal(before, after) {
		t.Fatalf("%s has changed the logs:\nbefore %v\nafter  %v", other, before, after)
	}
	if out, err := exec.CommandContext(t.Context(), cluster.Binary(t), "storage", "replay", last).CombinedOutput(); err != nil {
		t.Fatalf("kvorum storage replay: %v\n%s", err, out)
	}
	h.checkServes(other)

	ours.Binary, ours.Wrap = cluster.Binary(t), nil
	cluster.StartReady(t.Context(), t, ours)
	h.write()
	ours.Stop(t)
	h.checkServes(other)
}

// write sends several batches to each partition, because the first batch of a log does not use the write-ahead log.
func (h *handover) write() {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), waitTimeout)
	defer cancel()
	client := h.NewClient(kgo.DefaultProduceTopic(flushedTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.AllowIdempotentProduceCancellation())
	defer client.Close()
	for range 5 {
		var records []*kgo.Record
		for partition := range int32(flushedPartitions) {
			value := fmt.Sprint("record-", h.written)
			h.written++
			h.history.Sent(value)
			records = append(records, &kgo.Record{Partition: partition, Value: []byte(value)})
		}
		h.NoError(client.ProduceSync(ctx, records...).FirstErr())
		for _, r := range records {
			h.history.Acked(string(r.Value), history.Position{Partition: r.Partition, Offset: r.Offset})
		}
	}
	for i, dir := range h.dirs {
		if _, err := os.Stat(filepath.Join(dir, wal.DirName)); (err == nil) != (i == len(h.dirs)-1) {
			h.t.Fatalf("only the last of %q should have a write-ahead log, but looking for it in %s returned %v", h.dirs, dir, err)
		}
	}
}

// checksums returns the checksum of each file of the topic and of the write-ahead log.
func (h *handover) checksums(dir string) map[string]string {
	logs, err1 := filepath.Glob(filepath.Join(dir, flushedTopic+"-*", "*"))
	wals, err2 := filepath.Glob(filepath.Join(dir, wal.DirName, "*"))
	h.NoError(errors.Join(err1, err2))
	sums := map[string]string{}
	for _, path := range append(logs, wals...) {
		content, err := os.ReadFile(path)
		h.NoError(err)
		sums[path] = fmt.Sprintf("%.4x", sha256.Sum256(content))
	}
	return sums
}

func (h *handover) checkRejects(s cluster.Server, message string) {
	h.t.Helper()
	s.Start(h.t)
	select {
	case <-s.Process().Done():
	case <-time.After(waitTimeout):
		h.t.Fatalf("%s is running although a log directory has a write-ahead log", s)
	}
	log, err := os.ReadFile(s.Process().Log())
	h.NoError(err)
	if s.Process().Err() == nil || !strings.Contains(string(log), message) {
		h.t.Fatalf("%s exited with %v, want a failure with the message %q", s, s.Process().Err(), message)
	}
}

func (h *handover) checkServes(s cluster.Server) {
	h.t.Helper()
	cluster.StartReady(h.t.Context(), h.t, s)
	defer s.Stop(h.t)
	ctx, cancel := context.WithTimeout(h.t.Context(), waitTimeout)
	defer cancel()
	client := h.NewClient(kgo.ConsumeTopics(flushedTopic), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	records := map[history.Position]string{}
	for len(records) < h.written {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			h.t.Fatalf("%s has served %d of %d records: %v", s, len(records), h.written, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			records[history.Position{Partition: r.Partition, Offset: r.Offset}] = string(r.Value)
		})
	}
	for _, v := range h.history.CheckRecords(records) {
		h.t.Errorf("%s: %s", s, v)
	}
}
