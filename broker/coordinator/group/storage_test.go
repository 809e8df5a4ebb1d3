package group

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	randv2 "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
)

// storedLog is an on-disk partition with a single replica, so every append is committed immediately.
type storedLog struct {
	*storage.Log
	epoch kafka.LeaderEpoch
}

func openStored(dir string, epoch kafka.LeaderEpoch) (*storedLog, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	c := storage.NewLogConfig(config.Layers{}, map[string]string{"segment.bytes": "1048576", "cleanup.policy": "compact"})
	l, err := storage.Open(storage.Options{
		Partition: kafka.TopicPartition{Topic: Topic}, TopicID: kafka.TopicID{1}, Dir: dir,
		Files: storage.NewFiles(vfs.Default, 100), Config: c, NowMs: time.Now().UnixMilli(),
	})
	if err != nil {
		return nil, err
	}
	l.AssignEpochStart(epoch, l.LogEnd())
	l.SetHighWatermark(l.LogEnd())
	return &storedLog{l, epoch}, nil
}

func (l *storedLog) Start() kafka.Offset { return l.LogStart() }
func (l *storedLog) End() kafka.Offset   { return l.LogEnd() }
func (l *storedLog) MaxBatch() int       { return 1 << 20 }
func (l *storedLog) Flushes() bool       { return false }

// HighWatermark adapts storage.Log.HighWatermark, which returns no error.
func (l *storedLog) HighWatermark() (kafka.Offset, error) { return l.Log.HighWatermark(), nil }

func (l *storedLog) Append(records []byte, o logcore.AppendOptions) (kafka.Offset, error) {
	done, err := l.AppendLeader(records, l.epoch, storage.AppendOptions{
		Origin: producer.Coordinator, NowMs: o.NowMs, TransactionVersion: o.TransactionVersion,
	})
	if err == nil {
		l.SetHighWatermark(done.Last + 1)
	}
	return done.First, err
}

func (l *storedLog) Read(dst []byte, from kafka.Offset, maxBytes int) ([]byte, error) {
	s, err := l.Log.Read(from, maxBytes, l.LogEnd(), true)
	if err != nil {
		return dst, err
	}
	defer s.Release()
	return s.AppendTo(dst)
}

func (l *storedLog) WaitCommitted(context.Context, kafka.Offset) error {
	return errors.New("unexpected WaitCommitted: appends are committed immediately")
}

// Repair skips the corrupt records, because there is no other replica.
func (l *storedLog) Repair(_ context.Context, corrupt kafka.Offset) (kafka.Offset, error) {
	c, _ := l.Corruptions().At(corrupt)
	return c.To, nil
}

// childDir is the environment variable that holds the child process's data directory.
const childDir = "COORDINATOR_CRASH_DIR"

// runUntilKilled is the process that TestAcknowledgedOffsetsSurviveAKill kills. It runs a coordinator whose clients report their acknowledgments to
// the parent.
func runUntilKilled(t *testing.T, dir string) {
	g, sent := startStored(t, dir)
	fmt.Println("begin", sent)
	acks := make(chan string)
	for i := range int32(8) {
		go func() {
			for next := sent + 1; ; next++ {
				if g.commit("simple", "t", i, next) == 0 {
					acks <- fmt.Sprintf("offset %d %d", i, next)
				}
			}
		}()
		go func() {
			for {
				j := g.join(context.Background(), "members", "")
				if s := g.sync(context.Background(), "members", j); s.ErrorCode == 0 && j.ErrorCode == 0 {
					acks <- fmt.Sprintf("generation %d", j.Generation)
				}
			}
		}()
	}
	for {
		fmt.Println(<-acks)
	}
}

// startStored recovers the log as it would after a kill, and loads it. It also returns the highest committed offset.
func startStored(t *testing.T, dir string) (*Groups, int64) {
	t.Helper()
	epoch := kafka.LeaderEpoch(time.Now().Unix())
	l, err := openStored(filepath.Join(dir, Topic+"-0"), epoch)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	rebalanceTimeoutMs = 100 // do not wait for members of the killed process
	t.Cleanup(func() { rebalanceTimeoutMs = 4_000 })
	c := core.Defaults
	c.InitialRebalanceDelayMs = 5
	g := New(Config{Group: c, Random: rand.Reader})
	t.Cleanup(g.Close)
	g.SetPartitions(1)
	g.Elect(0, epoch, l)
	for g.commit("loaded", "t", 0, 0) != 0 {
		time.Sleep(time.Millisecond) // the partition is still loading
	}
	highest := int64(0)
	for i := range int32(8) {
		o, _ := g.fetchOffset("simple", "t", i, true)
		highest = max(highest, o)
	}
	return g, highest
}

// A coordinator with a real log is repeatedly killed with SIGKILL. Every offset that it acknowledged must survive.
func TestAcknowledgedOffsetsSurviveAKill(t *testing.T) {
	testtier.Default(t)
	if dir := os.Getenv(childDir); dir != "" {
		runUntilKilled(t, dir)
	}
	dir := t.TempDir()
	acknowledged, generation := map[int32]int64{}, int32(0)
	for range 4 {
		startOffset := runAndKillChild(t, dir, acknowledged, &generation)
		t.Run("survives", func(t *testing.T) {
			g, _ := startStored(t, dir)
			for i, acked := range acknowledged {
				// One acknowledged commit and one further commit may not have been reported before the kill. A client that was never scheduled has reported
				// nothing.
				if o, code := g.fetchOffset("simple", "t", i, true); code != 0 || o < acked || o > max(acked, startOffset)+2 {
					t.Errorf("partition %d has offset %d (%v), last acknowledged offset is %d", i, o, code, acked)
				}
			}
			j := g.join(context.Background(), "members", "")
			if j.Generation <= generation {
				t.Errorf("got generation %d, want more than %d", j.Generation, generation)
			}
		})
	}
	if len(acknowledged) != 8 || generation == 0 {
		t.Errorf("clients made too little progress: offsets %v, generation %d", acknowledged, generation)
	}
}

// runAndKillChild runs a child process for a while and kills it. It returns the offset after which the child's clients started to commit.
func runAndKillChild(t *testing.T, dir string, acknowledged map[int32]int64, generation *int32) (startOffset int64) {
	t.Helper()
	child := exec.Command(os.Args[0], "-test.run=^TestAcknowledgedOffsetsSurviveAKill$")
	child.Env = append(os.Environ(), childDir+"="+dir)
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := 50 + randv2.IntN(2000)
	r := bufio.NewReader(out)
	for n, runAndKillChild := 0, false; ; n++ {
		// The first child runs until the group has completed a generation and each client has committed an offset.
		if !runAndKillChild && n >= lines && *generation > 0 && len(acknowledged) == 8 {
			runAndKillChild = true
			if err := child.Process.Kill(); err != nil {
				t.Fatal(err)
			}
		}
		line, err := r.ReadString('\n')
		if err == io.EOF {
			break // everything in the pipe was acknowledged before the kill
		} else if err != nil {
			t.Fatal(err)
		}
		var i, g int32
		var offset int64
		switch {
		case strings.HasPrefix(line, "begin"):
			if _, err := fmt.Sscanf(line, "begin %d", &startOffset); err != nil {
				t.Fatal(line, err)
			}
		case strings.HasPrefix(line, "offset"):
			if _, err := fmt.Sscanf(line, "offset %d %d", &i, &offset); err != nil {
				t.Fatal(line, err)
			}
			acknowledged[i] = max(acknowledged[i], offset)
		case strings.HasPrefix(line, "generation"):
			if _, err := fmt.Sscanf(line, "generation %d", &g); err != nil {
				t.Fatal(line, err)
			}
			*generation = max(*generation, g)
		default:
			t.Fatalf("unexpected output from the child: %q", line)
		}
	}
	if err := child.Wait(); err == nil {
		t.Error("child exited before it was killed")
	}
	return startOffset
}
