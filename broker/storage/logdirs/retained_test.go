package logdirs

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// TestRetainedLogs checks that the log of a deleted topic can be restored intact until it expires, even after a restart and under another name.
func TestRetainedLogs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		mem := vfs.FS(pebblevfs.NewMem())
		o := dirsOptions(t, mem, "/a")
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		for i := range 3 {
			appendN(t, mustCreate(t, d, part("t", i)), 10, 1, 100, 0)
		}
		kept := func(i int) RetainedLog {
			return RetainedLog{Topic: "t", TopicID: topicA, Partition: kafka.PartitionID(i), Partitions: 3, Configs: map[string]string{"k": "v"}}
		}
		mustCreate(t, d, part("t", 3)) // This log has no directory yet.
		if err := d.DeleteAndRetain(day.Milliseconds(), kept(0), kept(1), kept(2), kept(3)); err != nil {
			t.Fatal(err)
		}
		if _, err := d.Get(part("t", 0)); !errors.Is(err, ErrNoLog) {
			t.Errorf("Get of a deleted log: got %v, want ErrNoLog", err)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		for _, k := range d.Retained.List() {
			if k.LogEnd != 10 && k.Partition != 3 || !k.Synced || k.Configs["k"] != "v" ||
				k.Directory != o.Directories[0].ID || k.LeftMs > (23*time.Hour).Milliseconds() {
				t.Errorf("unexpected retained log %+v", k)
			}
		}
		revive := func(p kafka.TopicPartition, topic kafka.TopicID, want bool) {
			t.Helper()
			if was, err := d.Restore(p, topic); was != want || err != nil {
				t.Fatalf("restore %s: unexpected result %t, %v", p, was, err)
			}
		}
		revive(part("t", 0), kafka.TopicID{0xbb}, false) // a different topic with the same name
		revive(part("t", 0), topicA, true)
		revive(part("t", 0), topicA, false)
		if l := mustGet(t, d, part("t", 0)); l.LogEnd() != 10 || l.TopicID() != topicA {
			t.Errorf("restored log: got log end offset %d, want 10", l.LogEnd())
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}

		d = mustOpenDirs(t, o)
		stop = runDirs(d)
		if n := len(d.Retained.List()); n != 3 {
			t.Errorf("got %d retained logs after a restart, want 3", n)
		}
		revive(part("other", 1), topicA, true)
		if l := mustGet(t, d, part("other", 1)); l.LogEnd() != 10 {
			t.Errorf("log restored under another name: got log end offset %d, want 10", l.LogEnd())
		}
		time.Sleep(day)
		synctest.Wait()
		if n := storagetest.CountSuffix(storagetest.ListAll(t, mem, "/a"), "-delete"); n != 0 || len(d.Retained.List()) != 0 {
			t.Errorf("got %d deleted directories after expiry, want 0", n)
		}
		if err := d.DeleteAndRetain(day.Milliseconds(), RetainedLog{Topic: "other", TopicID: topicA, Partition: 1, Partitions: 3}); err != nil {
			t.Fatal(err)
		}
		d.Retained.Purge(PurgedTopic{TopicID: topicA, MetadataOffset: 10})
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := storagetest.CountSuffix(storagetest.ListAll(t, mem, "/a"), "-delete"); n != 0 {
			t.Errorf("got %d deleted directories after the purge, want 0", n)
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}
