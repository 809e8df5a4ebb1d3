package bench

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/metadatalog"
	"kvorum/quorum/raft"
)

// TestOneController measures the time from the start of a single controller's process until the controller is active. Every start but the first finds
// an existing log.
func TestOneController(t *testing.T) {
	bench(t, func(t *testing.T, s side, format func(cluster.Options) *cluster.Quorum) {
		q := format(cluster.Options{Size: 1})
		var took []time.Duration
		for range sizes.starts {
			started := time.Now()
			q.Controllers[0].Start(t)
			if err := awaitActive(t.Context(), q.Addresses[0]); err != nil {
				t.Fatal(err)
			}
			took = append(took, time.Since(started))
			q.Controllers[0].Kill()
		}
		noteSpread(t, s, "Cold start: single controller, process start until active", took)
	})
}

// TestOneVoterElects measures, in this process, how long Raft takes to elect the only voter of a new quorum.
func TestOneVoterElects(t *testing.T) {
	var took []time.Duration
	for range sizes.starts {
		took = append(took, elect(t))
	}
	noteSpread(t, kvorum, "Election of a single voter", took)
}

func elect(t *testing.T) time.Duration {
	t.Helper()
	dir := t.TempDir()
	store, err := metadatalog.Open(filepath.Join(dir, "store"), metadatalog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	host, err := raft.New(raft.Config{
		ClusterID: "bench", NodeID: 1, DirectoryID: kafka.UUID{1, 2, 3}, Instance: 1, Dir: dir, ListenAddress: "127.0.0.1:0",
		Peers:  []raft.Peer{{NodeID: 1, DirectoryID: kafka.UUID{1, 2, 3}, RaftAddress: "127.0.0.1:1"}},
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	}, store)
	if err != nil {
		t.Fatal(err)
	}
	if err := host.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	started, timeout := time.Now(), time.After(time.Minute)
	for {
		select {
		case l := <-host.Leadership():
			if l.Self {
				return time.Since(started)
			}
		case <-timeout:
			t.Fatal("the only voter was not elected within a minute")
		}
	}
}

// TestFirstRecord measures the time from the start of three formatted controllers and three Apache Kafka brokers to the first acknowledged record
// with replication factor 3.
func TestFirstRecord(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	bench(t, func(t *testing.T, s side, format func(cluster.Options) *cluster.Quorum) {
		if s != kvorum {
			// Six Apache Kafka processes that start concurrently on two cores occasionally exceed their one-minute registration timeout. That failure would be
			// unrelated to kvorum.
			testtier.Manual(t, "KVORUM_BENCH")
		}
		kit := requireApache(t)
		q := format(cluster.Options{Size: 3})
		nodes := q.FormatBrokers(t.Context(), t, kit.StartDriver(t), nil, kit, kit, kit)
		var bootstrap []string
		started := time.Now()
		for _, c := range q.Controllers {
			c.Start(t)
		}
		for _, n := range nodes {
			n.Start(t)
			bootstrap = append(bootstrap, n.Listener)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		if err := firstRecord(ctx, bootstrap); err != nil {
			t.Fatal(err)
		}
		noteDuration(t, s, "Cold start: three controllers and three Apache Kafka brokers, until the first acknowledged record", time.Since(started))
	})
}

// firstRecord creates a topic and writes a record as soon as that is possible.
func firstRecord(ctx context.Context, bootstrap []string, options ...kgo.Opt) error {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(bootstrap...), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })}, options...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	admin, last := kadm.NewClient(client), error(nil)
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		_, last = admin.CreateTopic(attempt, 1, 3, nil, "first")
		cancel()
		if last == nil || errors.Is(last, kerr.TopicAlreadyExists) {
			return client.ProduceSync(ctx, &kgo.Record{Topic: "first", Value: []byte("record")}).FirstErr()
		}
		time.Sleep(20 * time.Millisecond)
	}
	return fmt.Errorf("timed out creating a topic: %w", last)
}

// TestTimings compares Raft timing configs. A short election timeout detects a failed controller sooner, but is more likely to depose a controller
// that is only busy. The last timing is the default, in which 0 heartbeat ticks means a third of the election ticks.
func TestTimings(t *testing.T) {
	testtier.Manual(t, "KVORUM_BENCH")
	for _, timing := range [][3]int{{5, 20, 2}, {10, 20, 2}, {10, 30, 0}} {
		label := fmt.Sprintf("%d/%d/%d", timing[0], timing[1], timing[2])
		t.Run(label, func(t *testing.T) {
			q := kvorum.format(t, cluster.Options{Size: 3, Properties: map[string]string{
				"kvorum.raft.rtt.ms":          fmt.Sprint(timing[0]),
				"kvorum.raft.election.ticks":  fmt.Sprint(timing[1]),
				"kvorum.raft.heartbeat.ticks": fmt.Sprint(timing[2]),
			}})
			q.Start(t.Context(), t)
			brokers(t, q)
			countElections(t, kvorum, "Elections under load without a fault, timing "+label, q, sizes.timingLoad)
			failover(t, kvorum, "Controller failover, timing "+label, q, sizes.kills[kvorum])
		})
	}
}
