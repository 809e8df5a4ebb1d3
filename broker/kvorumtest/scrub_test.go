package kvorumtest_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/health"
	"kvorum/admin/scrub"
	"kvorum/broker/kvorumtest"
	"kvorum/broker/scrub/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/sidecar"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/testkit/testwait"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/scrubbing"
)

// fixture is a cluster whose brokers all have a replica of orders-0. Each broker has its own segment size.
type fixture struct {
	*testing.T
	brokers *kvorumtest.Cluster
	dirs    map[int]string
	admin   *admin.Cluster
	client  *kgo.Client
}

var oneSegment = []kvorumtest.Option{kvorumtest.PropertyOf(1, "log.segment.bytes", "10000000"), kvorumtest.PropertyOf(2, "log.segment.bytes", "10000000")}

func scrubStart(t *testing.T, brokers int, options ...kvorumtest.Option) *fixture {
	t.Parallel()
	f := &fixture{T: t, dirs: map[int]string{}}
	for id := 1; id <= brokers; id++ {
		f.dirs[id] = t.TempDir()
		options = slices.Insert(options, 0, kvorumtest.PropertyOf(id, "log.dirs", filepath.ToSlash(f.dirs[id])),
			kvorumtest.PropertyOf(id, "log.segment.bytes", fmt.Sprint(800_000+id*300_000)))
	}
	f.brokers = kvorumtest.StartCluster(t, brokers, append(options, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Replicas: brokers}))...)
	f.connect()
	for i := range 80 {
		key := byte(min(i, 13+i%7)) // Only the keys from offset 13 on recur.
		f.check(f.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte{key}, Value: make([]byte, 50_000)}).FirstErr())
	}
	return f
}

func (f *fixture) connect() {
	var err error
	f.admin, err = admin.Connect(f.Context(), admin.Access{Brokers: []string{f.brokers.Bootstrap}, Timeout: 30 * time.Second})
	f.check(err)
	f.Cleanup(f.admin.Close)
	f.client, err = kgo.NewClient(kgo.SeedBrokers(f.brokers.Bootstrap), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	f.check(err)
	f.Cleanup(f.client.Close)
}

func (f *fixture) check(err error) {
	if f.Helper(); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) request(dryRun bool) *scrub.Scrub {
	s, err := scrub.Start(f.Context(), f.admin, scrubbing.Query{ValidateOnly: dryRun})
	f.check(err)
	return s
}

func (f *fixture) await(s *scrub.Scrub) (findings []scrubbing.Finding, repairs int64) {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()
	err := s.Wait(ctx, func() {})
	for _, b := range s.Brokers {
		if err != nil || b.Error != "" {
			f.Fatalf("%v: %+v", err, s.Brokers)
		}
		findings, repairs = append(findings, b.Findings...), repairs+b.Repairs
	}
	return findings, repairs
}

func (f *fixture) scrubFindsNothing() {
	f.Helper()
	if findings, repairs := f.await(f.request(false)); len(findings) > 0 || repairs > 0 {
		f.Fatalf("%d repairs, findings %+v", repairs, findings)
	}
}

func (f *fixture) firstSegment(broker int) string {
	return filepath.Join(f.dirs[broker], "orders-0", "00000000000000000000.log")
}

// edit replaces a batch in a broker's log. The returned function reports whether the segment has its original contents.
func (f *fixture) edit(broker, offset int, change func([]byte) []byte) (restored func() bool) {
	path := f.firstSegment(broker)
	segments, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "*.log"))
	for _, segment := range segments {
		if filepath.Base(segment) <= fmt.Sprintf("%020d.log", offset) {
			path = segment
		}
	}
	original, err := os.ReadFile(path)
	f.check(err)
	var edited []byte
	for v, err := range batch.All(original) {
		if f.check(err); int(v.BaseOffset()) == offset {
			v = change(slices.Clone(v))
		}
		edited = append(edited, v...)
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	f.check(err)
	defer file.Close()
	_, err = file.Write(edited)
	f.check(err)
	f.check(file.Truncate(int64(len(edited))))
	return func() bool { now, _ := os.ReadFile(path); return bytes.Equal(now, original) }
}

func flipBit(b []byte) []byte { b[1000] ^= 1; return b }

func (f *fixture) restart(broker int, stopped func()) {
	f.brokers.Stop(broker)
	stopped()
	f.check(f.brokers.Start(f.Context(), broker))
	f.connect()
	testwait.Until(f, "the ISR is complete", func() bool {
		topics, err := kadm.NewClient(f.client).ListTopics(kadm.WithAuthorizedOps(f.Context()), "orders")
		return err == nil && len(topics["orders"].Partitions[0].ISR) == len(f.dirs)
	})
}

func TestScrubRepairsEveryReplica(t *testing.T) {
	f := scrubStart(t, 3)
	f.scrubFindsNothing()
	restored := []func() bool{f.edit(1, 3, flipBit), f.edit(2, 9, flipBit), f.edit(3, 25, flipBit)}
	if findings, repairs := f.await(f.request(false)); len(findings) > 0 || repairs == 0 || !restored[0]() || !restored[1]() || !restored[2]() {
		t.Fatalf("%d repairs, findings %+v", repairs, findings)
	}
}

func TestBackgroundScrubRepairs(t *testing.T) {
	f := scrubStart(t, 2, kvorumtest.Property("kvorum.scrub.interval.ms", "1000"))
	testwait.Until(t, "the segment is repaired", f.edit(2, 3, flipBit))
}

// editStopped is like edit, and leaves no local evidence of the change: the directory looks as if Apache Kafka had written it.
func (f *fixture) editStopped(broker, offset int, change func([]byte) []byte) (restored func() bool) {
	f.restart(broker, func() {
		restored = f.edit(broker, offset, change)
		indexes, _ := filepath.Glob(filepath.Join(f.dirs[broker], "orders-0", "*index"))
		for _, path := range indexes {
			f.check(os.Remove(path))
		}
		f.check(checkpoint.WriteCleanShutdown(vfs.Default, f.dirs[broker], kafka.NoBrokerEpoch))
		path := filepath.Join(f.dirs[broker], checkpoint.RecoveryPoint)
		points, err := checkpoint.ReadOffsets(vfs.Default, path)
		f.check(errors.Join(err, os.WriteFile(path, points.Append(nil), 0o644)))
	})
	return restored
}

func remove([]byte) []byte { return nil }

func TestGapsThatOnlyAnotherReplicaRevealsAreRepaired(t *testing.T) {
	f := scrubStart(t, 2)
	first, second := f.editStopped(1, 5, remove), f.editStopped(2, 10, remove)
	testwait.Until(t, "the gaps are filled", func() bool { // A broker may not know yet that the other one is in sync.
		f.await(f.request(false))
		return first() && second()
	})
	f.scrubFindsNothing()
}

func TestGapInCompactedTopicIsCorruptionOnlyIfItsKeyIsLost(t *testing.T) {
	f := scrubStart(t, 2, kvorumtest.Property("log.cleanup.policy", "compact"), kvorumtest.Property("log.cleaner.enable", "false"))
	f.editStopped(2, 15, remove)
	before, _ := os.ReadFile(f.firstSegment(2))
	f.scrubFindsNothing()
	if after, _ := os.ReadFile(f.firstSegment(2)); !bytes.Equal(before, after) {
		t.Fatal("a superseded record was restored")
	}
	f.editStopped(2, 10, remove)
	testwait.Until(t, "offset 10 is restored", func() bool {
		f.await(f.request(false))
		data, _ := os.ReadFile(f.firstSegment(2))
		for v, err := range batch.All(data) {
			if err == nil && v.BaseOffset() == 10 {
				return true
			}
		}
		return false
	})
}

func TestGapFromBeforeTrackingMayBeCompaction(t *testing.T) {
	f := scrubStart(t, 2, oneSegment...)
	produce := func(keys ...[]byte) {
		for _, key := range keys {
			f.check(f.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: key, Value: []byte("v")}).FirstErr())
		}
	}
	has := func(offset int) bool {
		segments, _ := filepath.Glob(filepath.Join(f.dirs[2], "orders-0", "*.log"))
		for _, path := range segments {
			data, _ := os.ReadFile(path)
			for v, err := range batch.All(data) {
				if err == nil && int(v.BaseOffset()) == offset {
					return true
				}
			}
		}
		return false
	}
	loseAndRestore := func(offset int) {
		f.editStopped(2, offset, remove)
		testwait.Until(t, fmt.Sprintf("offset %d is restored", offset), func() bool { f.await(f.request(false)); return has(offset) })
	}
	produce(nil, nil)
	loseState := func(broker int) { f.changeState(broker, func([]core.Replica) []core.Replica { return nil }) }
	f.editStopped(2, 15, func([]byte) []byte { loseState(2); return nil }) // The log now looks like one from Apache Kafka.
	loseAndRestore(80)                                                     // It has no key.
	f.await(f.request(false))
	produce([]byte("k"), []byte("k"), []byte("k"))
	f.restart(1, func() { loseState(1) })
	loseAndRestore(83) // It is superseded, but was written after broker 2 began tracking.
	if has(15) {
		t.Fatal("a superseded record was restored")
	}
}

// changeState replaces the scrub state of a stopped broker.
func (f *fixture) changeState(broker int, change func([]core.Replica) []core.Replica) {
	epoch, _, err := checkpoint.ReadCleanShutdown(vfs.Default, f.dirs[broker])
	f.check(err)
	d, err := logdirs.Open(logdirs.Options{
		FS: vfs.Default, Directories: []logdirs.Directory{{Path: f.dirs[broker]}}, OpenFiles: 8, Clock: clock.System,
		Config: func(string) storage.LogConfig { return storage.NewLogConfig(config.Layers{}, nil) },
	})
	f.check(err)
	rows, _ := d.Table(sidecar.ScrubState).Rows()
	stored, changed := make([]core.Replica, len(rows)), map[string]string{}
	for i, row := range rows {
		f.check(json.Unmarshal([]byte(row), &stored[i]))
	}
	for _, r := range change(stored) {
		row, err := json.Marshal(r)
		f.check(err)
		changed[fmt.Sprint(len(changed))] = string(row)
	}
	f.check(d.Table(sidecar.ScrubState).StoreRows(changed))
	f.check(d.Close(epoch))
}

func TestBatchShiftedAcrossStepsIsNotCopied(t *testing.T) {
	f := scrubStart(t, 2, oneSegment...)
	f.editStopped(2, 21, remove) // The first step ends after offset 20.
	f.editStopped(2, 20, func(b []byte) []byte { b[7]++; return b })
	f.editStopped(1, 21, remove)
	for range 2 { // Each broker drives once.
		testwait.Until(t, "the mismatch is found", func() bool {
			findings, repairs := f.await(f.request(false))
			if repairs > 0 {
				t.Fatal("a batch was copied")
			}
			return len(findings) > 0 && findings[0].State == scrubbing.Mismatch
		})
		f.restart(2, func() { f.changeState(2, func([]core.Replica) []core.Replica { return nil }) })
	}
}

func TestDeletedActiveSegmentIsRestored(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports that an open file was deleted")
	}
	f := scrubStart(t, 2, oneSegment...)
	restored := f.edit(2, -1, nil)
	f.check(os.Remove(f.firstSegment(2)))
	if findings, _ := f.await(f.request(false)); len(findings) > 0 || !restored() {
		t.Fatalf("restored: %v, findings %+v", restored(), findings)
	}
}

func TestMismatchSurvivesRestartsAndIsNotRepaired(t *testing.T) {
	f := scrubStart(t, 2)
	alter := func(b []byte) []byte {
		binary.BigEndian.PutUint32(b[17:], crc32.Checksum(flipBit(b)[21:], crc32.MakeTable(crc32.Castagnoli)))
		return b
	}
	restored := f.edit(2, 4, alter)
	findings, repairs := f.await(f.request(false))
	if len(findings) == 0 || findings[0].State != scrubbing.Mismatch || findings[0].Offsets() != "4-4" || repairs > 0 {
		t.Fatalf("%d repairs, findings %+v", repairs, findings)
	}
	for broker := range f.dirs {
		f.restart(broker, func() {})
	}
	report, err := health.Check(t.Context(), f.admin)
	f.check(err)
	if restored() || !slices.ContainsFunc(report.Findings, func(f health.Finding) bool { return f.Kind == string(problem.ReplicasDiffer) }) {
		t.Fatalf("restored: %v, health: %+v", restored(), report)
	}
	f.edit(2, 4, alter)
	testwait.Until(t, "the mismatch is gone", func() bool { findings, _ := f.await(f.request(false)); return len(findings) == 0 })
}

func TestFormerCompactionAndDeletedRecordsAreNoMismatch(t *testing.T) {
	f := scrubStart(t, 2, kvorumtest.Property("log.cleaner.backoff.ms", "20"), kvorumtest.PropertyOf(1, "log.cleaner.enable", "false"))
	setPolicy := func(policy string) {
		_, err := kadm.NewClient(f.client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: &policy}}, "orders")
		f.check(err)
	}
	setPolicy("compact")
	testwait.Until(t, "broker 2 has compacted", func() bool {
		checkpoint, _ := os.ReadFile(filepath.Join(f.dirs[2], "cleaner-offset-checkpoint"))
		return bytes.Contains(checkpoint, []byte("orders"))
	})
	setPolicy("delete")
	f.scrubFindsNothing()
	_, err := kadm.NewClient(f.client).DeleteRecords(t.Context(), kadm.Offsets{"orders": {0: {Topic: "orders", At: 60}}})
	f.check(err)
	f.scrubFindsNothing()
}

func TestScrubResumesAfterRestart(t *testing.T) {
	f := scrubStart(t, 1, kvorumtest.Property("kvorum.scrub.bytes.per.second", "1048576"))
	s := f.request(false)
	testwait.Until(t, "the scrub has begun", func() bool { b := f.request(true).Brokers[0]; return b.PendingBytes < b.Bytes })
	f.restart(1, func() {
		f.changeState(1, func(stored []core.Replica) []core.Replica {
			if !slices.ContainsFunc(stored, func(r core.Replica) bool { return r.Pass.Next > 10 }) {
				t.Fatalf("the state has no progress: %+v", stored)
			}
			return stored
		})
		f.edit(1, 10, flipBit)
		f.edit(1, 70, flipBit)
	})
	if findings, _ := f.await(s); len(findings) != 1 || findings[0].From != 70 {
		t.Fatalf("the scrub did not continue where it stopped: %+v", findings)
	}
	f.restart(1, func() { f.check(os.WriteFile(filepath.Join(f.dirs[1], "kvorum-journal"), []byte("corrupt"), 0o600)) })
	testwait.Until(t, "a corrupt journal has caused a full scrub", func() bool { return len(f.request(true).Brokers[0].Findings) == 2 })
}

func TestFailureIsRetriedAfterRestartDuringRequestedScrub(t *testing.T) {
	f := scrubStart(t, 1)
	s := f.request(false)
	f.restart(1, func() {
		f.changeState(1, func(stored []core.Replica) []core.Replica {
			for i := range stored {
				r := &stored[i]
				if r.Requested = true; r.Key == core.NodeFiles {
					r.Fail("the metadata log is corrupt", 0, 0)
				}
			}
			return stored
		})
	})
	if findings, _ := f.await(s); len(findings) > 0 {
		t.Fatalf("got findings %+v", findings)
	}
}
