package replica

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// stopped returns a world with logs on disk and a restarted broker that has not opened any of them.
func stopped(t *testing.T, topics ...string) (w *world, next *image.Image) {
	t.Helper()
	w = newWorld(t)
	for _, name := range topics {
		w.createLocalTopic(name, 1)
		w.mustProduce(name, 3)
	}
	if err := w.dirs.Close(epochOf(self)); err != nil {
		t.Fatal(err)
	}
	w.start(nil)
	return w, w.image
}

func (w *world) cold(name string) bool {
	w.t.Helper()
	p := w.ps.known(tp(name, 0))
	if p == nil {
		w.t.Fatalf("%s is not hosted", name)
	}
	return p.cold.Load() != nil
}

// TestLogsAreOpenedOnDemand checks that publishing an image opens no existing log, and that a request opens only the log of its partition.
func TestLogsAreOpenedOnDemand(t *testing.T) {
	w, next := stopped(t, "wanted", "other")
	w.ps.Publish(image.Diff(image.Empty(), next), next)
	if !w.cold("wanted") || !w.cold("other") || w.ps.Counts().Leaders != 2 {
		t.Fatalf("the first image opened logs, or does not count leaders: %+v", w.ps.Counts())
	}
	var many sync.WaitGroup
	for range 8 {
		many.Go(func() {
			if got := w.fetch(consume(0), from("wanted", 0, 0))[0]; got.Err != nil || count(t, got.Records) != 3 {
				t.Errorf("fetched %+v", got)
			}
		})
	}
	many.Wait()
	if w.cold("wanted") || !w.cold("other") {
		t.Error("the wrong log was opened")
	}
	// Changes that arrive before a partition is opened apply when it is opened.
	w.publish(topicConfig("other", "retention.ms", "4711"), elect("other", 0, self), elect("other", 0, self))
	if !w.cold("other") {
		t.Error("an image opened a log")
	}
	p, err := w.ps.Lookup(tp("other", 0))
	if err != nil {
		t.Fatal(err)
	}
	if epoch, leads := p.LeaderEpoch(); epoch != 2 || !leads || p.Log().Config().RetentionMs != 4711 || p.Log().Epochs().Latest() != 2 {
		t.Errorf("opened with epoch %d (%t), %+v", epoch, leads, p.Log().Config())
	}
}

func TestColdLogsAreOpenedInBackground(t *testing.T) {
	w, next := stopped(t, "a", "b", "c")
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	var running sync.WaitGroup
	running.Go(func() { w.ps.openCold(ctx) })
	w.ps.Publish(image.Diff(image.Empty(), next), next)
	for _, name := range []string{"a", "b", "c"} {
		for w.cold(name) {
			if ctx.Err() != nil {
				t.Fatalf("%s is still cold", name)
			}
			time.Sleep(time.Millisecond)
		}
	}
	cancel()
	running.Wait()
}

// TestDeletedColdPartitionIsNotOpened checks that deleting a topic does not open its logs.
func TestDeletedColdPartitionIsNotOpened(t *testing.T) {
	w, next := stopped(t, "orders")
	w.ps.Publish(image.Diff(image.Empty(), next), next)
	p := w.ps.known(tp("orders", 0))
	w.publish(&record.RemoveTopicRecord{TopicID: topicID("orders")})
	p.ensureOpen()
	if p.Log() != nil {
		t.Error("a deleted partition has a log")
	}
	wantCode(t, p.fault(), errcode.UnknownTopicOrPartition)
	wantCode(t, w.produce(ProduceOptions{Acks: 1}, "orders", 1).Err, errcode.UnknownTopicOrPartition)
}

// In TestDeletionSparesTheLogOfAnotherTopic, old metadata has an earlier topic with the same name, and that topic is deleted before the log is opened.
func TestDeletionSparesTheLogOfAnotherTopic(t *testing.T) {
	w, _ := stopped(t, "orders")
	d := image.NewDelta(w.image)
	earlier := partition("orders", 0, self)
	earlier.TopicID = kafka.TopicID{0xee}
	for _, r := range []record.Record{removed("orders"), &record.TopicRecord{Name: "orders", TopicID: earlier.TopicID}, earlier} {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	w.ps.dirs.Forget(tp("orders", 0)) // as in a log directory from Apache Kafka, which has no inventory
	w.image = d.Apply(image.Position{Offset: w.image.At().Offset + 3})
	w.ps.Publish(image.Diff(image.Empty(), w.image), w.image)
	w.publish(&record.RemoveTopicRecord{TopicID: earlier.TopicID})
	if strays := w.ps.dirs.Strays.Inspect(); len(strays) != 1 || strays[0].TopicID != topicID("orders") {
		t.Errorf("got strays %+v, want the log of the other topic", strays)
	}
}

// In TestAnEarlierTopicsLogIsSetAside, a topic is deleted and recreated while the broker is down. The old records must be neither served nor lost.
func TestAnEarlierTopicsLogIsSetAside(t *testing.T) {
	w, _ := stopped(t, "orders")
	d := image.NewDelta(w.image)
	again := partition("orders", 0, self)
	again.TopicID = kafka.TopicID{0xee}
	for _, r := range []record.Record{
		&record.RemoveTopicRecord{TopicID: topicID("orders")}, &record.TopicRecord{Name: "orders", TopicID: again.TopicID}, again,
	} {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	w.image = d.Apply(image.Position{Offset: w.image.At().Offset + 3})
	w.ps.Publish(image.Diff(image.Empty(), w.image), w.image)
	if at := w.mustProduce("orders", 1); at != 0 {
		t.Errorf("the first record of the new topic is at %d", at)
	}
	names, err := w.fs.List("/logs")
	if err != nil {
		t.Fatal(err)
	}
	if all := strings.Join(names, " "); !strings.Contains(all, "-stray") {
		t.Errorf("the old log was not kept as a stray: %s", all)
	}
}

// unreadable is a file system that fails to open segments.
type unreadable struct {
	vfs.FS
	on atomic.Bool
}

func (f *unreadable) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	if f.on.Load() && strings.HasSuffix(name, ".log") {
		return nil, syscall.EMFILE
	}
	return f.FS.OpenReadWrite(name, c, o...)
}

// TestPartitionRecoversAfterOpenFailure checks that the broker leads a partition as soon as its log can be opened again.
func TestPartitionRecoversAfterOpenFailure(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 3)
	if err := w.dirs.Close(epochOf(self)); err != nil {
		t.Fatal(err)
	}
	disk := &unreadable{FS: w.fs}
	disk.on.Store(true)
	w.fs = disk
	w.start(nil)
	w.ps.Publish(image.Diff(image.Empty(), w.image), w.image)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.dirs.Run(ctx) })
	wantCode(t, w.produce(ProduceOptions{Acks: 1}, "orders", 1).Err, errcode.KafkaStorageError)
	disk.on.Store(false)
	deadline := time.Now().Add(testTimeout)
	for r := w.produce(ProduceOptions{Acks: 1}, "orders", 1); r.Err != nil; r = w.produce(ProduceOptions{Acks: 1}, "orders", 1) {
		// The broker is not the leader between opening the log and taking the role.
		if code := errcode.CodeOf(r.Err); code != errcode.KafkaStorageError && code != errcode.NotLeaderOrFollower {
			t.Fatalf("producer got the non-retriable error %v", r.Err)
		}
		if time.Now().After(deadline) {
			t.Fatal("the partition did not recover")
		}
		time.Sleep(time.Millisecond)
	}
	if got := w.fetch(consume(0), from("orders", 0, 0))[0]; got.Err != nil || count(t, got.Records) != 4 {
		t.Errorf("fetched %+v", got)
	}
	cancel()
	running.Wait()
}

// TestNothingIsDeletedBeforeTheFirstImage covers a broker that runs retention while it waits for a controller and does not know the topic configs
// yet.
func TestNothingIsDeletedBeforeTheFirstImage(t *testing.T) {
	w, next := stopped(t, "a")
	if c := w.ps.TopicConfig("a"); c.Delete || c.Compact {
		t.Errorf("before the first image: delete %t, compact %t", c.Delete, c.Compact)
	}
	if _, err := w.dirs.Get(tp("a", 0)); err != nil { // as retention and recovery do
		t.Fatal(err)
	}
	w.ps.Publish(image.Diff(image.Empty(), next), next)
	if c := w.led("a").Log().Config(); !c.Delete {
		t.Error("the topic's cleanup.policy does not apply after the first image")
	}
}
