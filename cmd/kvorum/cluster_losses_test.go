package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/health"
	"kvorum/admin/losses"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// lossCluster is one node whose files a test can remove. It flushes, as a real node does by default.
type lossCluster struct {
	*kvorumtest.Cluster
	t   *testing.T
	dir string
}

func startLossCluster(t *testing.T, options ...kvorumtest.Option) *lossCluster {
	dir := t.TempDir()
	options = append(options, kvorumtest.Property("log.dirs", filepath.ToSlash(dir)), kvorumtest.Property("kvorum.log.flush.before.ack", "true"))
	return &lossCluster{kvorumtest.StartCluster(t, 1, options...), t, dir}
}

// produce writes records to partition 0, and returns the offset of the last one.
func (c *lossCluster) produce(topic string, records int) (offset int64) {
	c.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	for range records {
		r, err := client.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic}).First()
		if err != nil {
			c.t.Fatal(err)
		}
		offset = r.Offset
	}
	return offset
}

// restart removes partition directories while the node is stopped.
func (c *lossCluster) restart(remove ...string) {
	c.t.Helper()
	c.Stop(1)
	for _, name := range remove {
		if err := os.RemoveAll(filepath.Join(c.dir, name)); err != nil {
			c.t.Fatal(err)
		}
	}
	if err := c.Start(c.t.Context(), 1); err != nil {
		c.t.Fatal(err)
	}
}

// await waits until the cluster lists exactly the given losses, and health fails because of them.
func (c *lossCluster) await(want ...string) {
	c.t.Helper()
	awaitHealth(c.t, c.Bootstrap, func(h *health.Report) bool {
		var all []losses.Entry
		var got []string
		if json.Unmarshal([]byte(kvorum(c.t, "cluster", "losses", "list", "-o", "json", "-b", c.Bootstrap).stdout), &all) != nil {
			return false
		}
		for _, e := range all {
			if e.KeptBy == nil {
				got = append(got, strings.TrimSpace(fmt.Sprint(e.Subject(), " ", e.Cause, " ", e.Offsets())))
			}
		}
		named := slices.ContainsFunc(h.Findings, func(f health.Finding) bool { return strings.Contains(f.Remedy, "kvorum cluster losses") })
		return slices.Equal(got, want) && len(all) == len(want) && h.Healthy == (len(want) == 0) && named != h.Healthy
	})
}

func TestLostLogStaysOfflineUntilAcceptedAndFailsHealthUntilCleared(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t)
	broker := c.Bootstrap
	done(t, "topic", "create", "orders", "payments", "empty", "--partitions", "1", "-b", broker)
	done(t, "topic", "create", "risky", "--partitions", "1", "-c", "unclean.leader.election.enable=true", "-b", broker)
	for _, topic := range []string{"orders", "payments", "risky"} {
		c.produce(topic, 10)
	}
	c.restart("orders-0", "payments-0", "risky-0", "empty-0")
	const lost, unaccepted = " lost-tail 0 to at least 9", " unaccepted-tail 0 to at least 9"
	c.await("orders-0"+unaccepted, "payments-0"+unaccepted, "risky-0"+lost)
	if offsets := []int64{c.produce("empty", 1), c.produce("risky", 1)}; !slices.Equal(offsets, []int64{0, 0}) {
		t.Errorf("the partitions that need no operator continue at %v", offsets)
	}

	// The files no longer show the loss, so only the ledger prevents an election.
	c.restart()
	want(t, done(t, "cluster", "losses", "accept", "--all", "--dry-run", "-b", broker), "payments-0")
	if r := kvorum(t, "cluster", "losses", "clear", "orders", "--yes", "-b", broker); r.code != exit.Failure {
		t.Errorf("clearing an unaccepted loss: %+v", r)
	}
	c.await("orders-0"+unaccepted, "payments-0"+unaccepted, "risky-0"+lost)

	done(t, "cluster", "losses", "accept", "--all", "--yes", "-b", broker)
	if offset := c.produce("orders", 1); offset != 0 {
		t.Errorf("orders continues at offset %d", offset)
	}
	c.restart()
	c.await("orders-0"+lost, "payments-0"+lost, "risky-0"+lost)
	done(t, "cluster", "losses", "clear", "orders", "--yes", "-b", broker)
	c.await("payments-0"+lost, "risky-0"+lost)
	done(t, "cluster", "losses", "clear", "--all", "--yes", "-b", broker)
	c.restart()
	c.await()
}

func TestAcceptedLossLowersTheOffsetsOfGroups(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t)
	done(t, "topic", "create", "orders", "--partitions", "1", "-b", c.Bootstrap)
	c.produce("orders", 10)
	consume := func(group, count string) string {
		return done(t, "topic", "consume", "orders", "-g", group, "-n", count, "-f", "%o", "-b", c.Bootstrap)
	}
	consume("early", "10")
	consume("late", "10")
	c.restart("orders-0")
	c.await("orders-0 unaccepted-tail 0 to at least 9")
	done(t, "cluster", "losses", "accept", "orders", "--yes", "-b", c.Bootstrap)
	c.produce("orders", 12)
	early := consume("early", "2")
	c.restart() // The entry must not lower a later commit.
	c.await("orders-0 lost-tail 0 to at least 9")
	early += consume("early", "1")
	done(t, "cluster", "losses", "clear", "orders", "--yes", "-b", c.Bootstrap)
	if late := consume("late", "1"); early != "012" || late != "0" {
		t.Errorf("the groups have consumed the offsets %s and %s", early, late)
	}
	if r := kvorum(t, "cluster", "losses", "list", "ordrs", "-b", c.Bootstrap); r.code != exit.Failure {
		t.Errorf("listing an unknown topic: %+v", r)
	}
}

func TestDirectoryThatIsPutBackEndsTheLoss(t *testing.T) {
	t.Parallel()
	c, away := startLossCluster(t), t.TempDir()
	topics := []string{"intact", "partial"}
	move := func(from, to string) {
		c.Stop(1)
		for _, topic := range topics {
			if err := errors.Join(os.RemoveAll(filepath.Join(to, topic+"-0")), os.Rename(filepath.Join(from, topic+"-0"), filepath.Join(to, topic+"-0"))); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Start(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
	}
	for _, topic := range topics {
		done(t, "topic", "create", topic, "--partitions", "1", "-b", c.Bootstrap)
		c.produce(topic, 10)
	}
	move(c.dir, away)
	c.await("intact-0 unaccepted-tail 0 to at least 9", "partial-0 unaccepted-tail 0 to at least 9")
	if err := os.Remove(filepath.Join(away, "partial-0", "kvorum-manifest")); err != nil { // Nothing then tells which segments the copy must have.
		t.Fatal(err)
	}
	move(away, c.dir)
	if c.await("partial-0 unaccepted-tail 10 and later"); c.produce("intact", 1) != 10 {
		t.Error("the partition does not continue after its records")
	}
}

func TestOlderCopyWithTheSameEndDoesNotEndTheLoss(t *testing.T) {
	t.Parallel()
	c, backup := startLossCluster(t), t.TempDir()
	copyLog := func(from, to string) {
		c.Stop(1)
		to = filepath.Join(to, "orders-0")
		if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(filepath.Join(from, "orders-0"))), c.Start(t.Context(), 1)); err != nil {
			t.Fatal(err)
		}
	}
	done(t, "topic", "create", "orders", "--partitions", "1", "-b", c.Bootstrap)
	c.produce("orders", 10)
	copyLog(c.dir, backup)
	done(t, "topic", "trim", "orders", "--offset", "5", "--yes", "-b", c.Bootstrap)
	c.restart("orders-0")
	c.await("orders-0 unaccepted-tail 0 to at least 9")
	copyLog(backup, c.dir)
	c.await("orders-0 unaccepted-tail 10 and later")
}

// The committed offset is beyond the end of the log, as if the checkpoints were too old to show a lost tail.
func TestIncompleteLogLowersOffsetsToItsEnd(t *testing.T) {
	t.Parallel()
	for _, compares := range []string{"true", "false"} {
		c := startLossCluster(t, kvorumtest.Property("unclean.recovery.manager.enabled", compares))
		done(t, "topic", "create", "orders", "--partitions", "1", "-c", "segment.ms=1", "-c", "unclean.leader.election.enable=true", "-b", c.Bootstrap)
		c.restart() // The records are then not in leader epoch 0.
		c.produceSegments("orders")
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap))
		if err != nil {
			t.Fatal(err)
		}
		err = kadm.NewClient(client).CommitAllOffsets(t.Context(), "g", kadm.Offsets{"orders": {0: {Topic: "orders", At: 7, LeaderEpoch: -1}}})
		if client.Close(); err != nil {
			t.Fatal(err)
		}
		c.loseSegment("orders")
		c.await("orders-0 incomplete-log 2 and later")
		c.produce("orders", 4)
		if got := done(t, "topic", "consume", "orders", "-g", "g", "-n", "1", "-f", "%o", "-b", c.Bootstrap); got != "5" {
			t.Errorf("comparing logs is %s: the group continues at offset %s", compares, got)
		}
	}
}

// loseSegmentAndManifest gives a new topic one segment per record, and restarts the node without the segment at offset 2 and the manifest.
func (c *lossCluster) loseSegmentAndManifest(topic string) {
	done(c.t, "topic", "create", topic, "--partitions", "1", "-c", "segment.ms=1", "-b", c.Bootstrap)
	c.produceSegments(topic)
	c.loseSegment(topic)
}

func (c *lossCluster) produceSegments(topic string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap))
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	start := time.Now()
	for i := range 5 {
		record := &kgo.Record{Topic: topic, Timestamp: start.Add(time.Duration(i) * time.Second)}
		if err := client.ProduceSync(c.t.Context(), record).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *lossCluster) loseSegment(topic string) {
	segment := filepath.Join(topic+"-0", "00000000000000000002")
	c.restart(segment+".log", segment+".index", segment+".timeindex", filepath.Join(topic+"-0", "kvorum-manifest"))
}

func TestIncompleteLogStaysOfflineUntilAccepted(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t)
	c.loseSegmentAndManifest("orders")
	c.await("orders-0 unaccepted-gap 2 and later")
	c.restart()
	c.await("orders-0 unaccepted-gap 2 and later")
	done(t, "cluster", "losses", "accept", "orders", "--yes", "-b", c.Bootstrap)
	if offset := c.produce("orders", 1); offset != 5 {
		t.Errorf("orders continues at offset %d", offset)
	}
	c.await("orders-0 incomplete-log 2 and later")
	done(t, "cluster", "losses", "clear", "orders", "--yes", "-b", c.Bootstrap)
	c.restart()
	c.await()
}

func TestUnacceptedLossOfADeletedTopicStaysUntilCleared(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t)
	done(t, "topic", "create", "orders", "--partitions", "1", "-b", c.Bootstrap)
	c.produce("orders", 10)
	c.restart("orders-0")
	c.await("orders-0 unaccepted-tail 0 to at least 9")
	done(t, "topic", "delete", "orders", "--yes", "-b", c.Bootstrap)
	c.await("orders-0 lost-tail 0 to at least 9")
	done(t, "cluster", "losses", "clear", "orders", "--yes", "-b", c.Bootstrap)
	c.await()
}

func TestBrokerReportsAnIncompleteLogIfTheControllerComparesNoLogs(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t, kvorumtest.Property("unclean.recovery.manager.enabled", "false"))
	c.loseSegmentAndManifest("orders")
	c.await("orders-0 incomplete-log 2 and later")
}

func TestBrokerReportsALostTailIfTheControllerComparesNoLogs(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t, kvorumtest.Property("unclean.recovery.manager.enabled", "false"))
	done(t, "topic", "create", "orders", "--partitions", "1", "-b", c.Bootstrap)
	c.produce("orders", 10)
	c.restart("orders-0")
	c.await("orders-0 lost-tail 0 to at least 9")
}

// renewals counts the log messages about a new incarnation.
type renewals struct{ atomic.Int32 }

func (r *renewals) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "registering again as after an unclean shutdown") {
		r.Add(1)
	}
	return len(line), nil
}

// The second restore needs a new incarnation too, although the broker has already registered as after an unclean shutdown.
func TestRestoringShortLogsRenewsTheIncarnationOnce(t *testing.T) {
	t.Parallel()
	var renewed renewals
	c := startLossCluster(t, kvorumtest.Logger(slog.New(slog.NewTextHandler(&renewed, nil))), kvorumtest.Property("kvorum.topic.restore.window.ms", "3600000"))
	var lost []string
	for i, topic := range []string{"first", "second"} {
		const partitions = 8
		done(t, "topic", "create", topic, "--partitions", fmt.Sprint(partitions), "-b", c.Bootstrap)
		for p := range partitions {
			if r := kvorumReads(t, "record\n", "topic", "produce", topic, "-p", fmt.Sprint(p), "-b", c.Bootstrap); r.code != exit.OK {
				t.Fatalf("produce: %+v", r)
			}
			lost = append(lost, fmt.Sprintf("%s-%d unaccepted-tail 0 to at least 0", topic, p))
		}
		done(t, "topic", "delete", topic, "--yes", "-b", c.Bootstrap)
		segments, _ := filepath.Glob(filepath.Join(c.dir, topic+"-*-delete", "*.log"))
		for _, path := range segments {
			if err := os.Truncate(path, 0); err != nil {
				t.Fatal(err)
			}
		}
		kvorum(t, "topic", "restore", topic, "-b", c.Bootstrap) // The partitions stay offline, so the command may fail.
		if c.await(lost...); renewed.Load() != int32(i+1) {
			t.Fatalf("%d restores have caused %d new incarnations", i+1, renewed.Load())
		}
	}
}
