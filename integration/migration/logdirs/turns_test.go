//go:build processes

package logdirs

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// timeout limits requests to a broker that has just started.
const timeout = 3 * time.Minute

// turn is one broker's run on the log directory, which ends with a kill or a clean shutdown.
type turn struct {
	name   string
	broker cluster.Server
	kill   bool
}

// TestBrokerImplementationsTakeTurns runs Apache Kafka 3.9.2, Apache Kafka 4.3.1 and kvorum in turn as the same broker of one cluster, on one log
// directory. Some turns end with a kill. Each broker must find all records and committed offsets from the earlier turns, and then adds its own.
func TestBrokerImplementationsTakeTurns(t *testing.T) {
	testtier.Soak(t) // TestApacheAndBack and TestMovesInTurns run for every change.
	kit39, kit43 := peer.Require(t, peer.V39), peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	// A killed broker's ID can be reused after its session times out.
	session := map[string]string{"broker.session.timeout.ms": "6000", "broker.heartbeat.interval.ms": "500"}
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, ReleaseVersion: "3.9-IV0", Properties: session})
	old := q.FormatBrokers(ctx, t, kit43.StartDriver(t), map[string]string{"broker.heartbeat.interval.ms": "500"}, kit39)[0]
	current := *old
	current.Kit = kit43
	ours := q.SameBroker(t, old, nil)
	w := &written{T: t, ctx: ctx, address: old.Listener}
	for i, next := range []turn{
		{"Apache Kafka 3.9.2", old, false},
		{"kvorum", ours, true},
		{"Apache Kafka 4.3.1", &current, true},
		{"kvorum", ours, false},
		{"Apache Kafka 4.3.1", &current, false},
		{"kvorum", ours, true},
		{"Apache Kafka 3.9.2", old, true},
		{"kvorum", ours, false},
	} {
		start := time.Now()
		cluster.StartReady(ctx, t, next.broker)
		w.check(next.name)
		w.write(i)
		w.check(next.name)
		if next.kill {
			next.broker.Kill()
		} else {
			next.broker.Stop(t)
		}
		if next.kill && next.broker == ours {
			replay(ctx, t, old.DataDir())
		}
		t.Logf("turn %d, %s: %v", i, next.name, time.Since(start).Round(time.Millisecond))
	}
}

// replay does what the manual requires after a crash of kvorum, before Apache Kafka opens the log directories.
func replay(ctx context.Context, t *testing.T, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		if out, err := exec.CommandContext(ctx, cluster.Binary(t), "storage", "replay", dir).CombinedOutput(); err != nil {
			t.Fatalf("kvorum storage replay: %v\n%s", err, out)
		}
	}
}

// written tracks the records and offsets from all turns.
type written struct {
	*testing.T
	ctx     context.Context
	address string
	values  []string // record values in the topic's only partition, indexed by offset
	commits int64
}

const turnsTopic, turnsGroup = "turns", "turns-group"

// write produces records idempotently with every codec, and commits an offset for the group.
func (w *written) write(turn int) {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, timeout)
	defer cancel()
	for _, codec := range codecs {
		c := newClient(w.T, w.address, kgo.ProducerBatchCompression(compression(codec)))
		if len(w.values) == 0 {
			small := map[string]*string{"segment.bytes": kadm.StringPtr("1048576")}
			if _, err := kadm.NewClient(c).CreateTopic(ctx, 1, 1, small, turnsTopic); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
				w.Fatal(err)
			}
		}
		for i := range 200 {
			value := fmt.Sprintf("%d-%s-%d-%s", turn, codec, i, strings.Repeat("x", 2000))
			w.values = append(w.values, value)
			send(ctx, c, &kgo.Record{Topic: turnsTopic, Value: []byte(value)})
		}
		if err := c.Flush(ctx); err != nil {
			w.Fatal(err)
		}
		c.Close()
	}
	c := newClient(w.T, w.address)
	defer c.Close()
	w.commits = int64(len(w.values))
	offsets := kadm.OffsetsFromRecords(kgo.Record{Topic: turnsTopic, Partition: 0, Offset: w.commits - 1})
	if err := kadm.NewClient(c).CommitAllOffsets(ctx, turnsGroup, offsets); err != nil {
		w.Fatal(err)
	}
}

// check verifies all records and the group's committed offset.
func (w *written) check(name string) {
	w.Helper()
	if len(w.values) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(w.ctx, timeout)
	defer cancel()
	c := newClient(w.T, w.address, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{turnsTopic: {0: kgo.NewOffset().AtStart()}}),
		kgo.FetchMaxWait(100*time.Millisecond))
	defer c.Close()
	for at := 0; at < len(w.values); {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			w.Fatalf("%s at offset %d: %v", name, at, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(at) || at >= len(w.values) || string(r.Value) != w.values[at] {
				w.Fatalf("%s has %.40s at offset %d, want record %d of %d", name, r.Value, r.Offset, at, len(w.values))
			}
			at++
		})
	}
	committed, err := kadm.NewClient(c).FetchOffsets(ctx, turnsGroup)
	if err != nil {
		w.Fatal(err)
	}
	if got, _ := committed.Lookup(turnsTopic, 0); got.At != w.commits {
		w.Fatalf("%s reports committed offset %d, want %d", name, got.At, w.commits)
	}
}
