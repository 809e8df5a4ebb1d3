package logdirs

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/storage/verify"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// mustStray turns a new log with 100 records of leader epoch 3 into a stray. Its first 10 records are deleted. It returns the bytes in the segment.
func mustStray(t *testing.T, d *Dirs, p kafka.TopicPartition) []byte {
	t.Helper()
	l := mustCreate(t, d, p)
	written := appendN(t, l, 100, 1, 100, 3)
	l.SetHighWatermark(90)
	_, err := l.Deletions().DeleteRecordsTo(10)
	mustSucceed(t, err, d.Stray(p))
	return written
}

func onlyStray(t *testing.T, d *Dirs) storage.SetAside {
	t.Helper()
	all := d.Strays.Inspect()
	if len(all) != 1 {
		t.Fatalf("got strays %+v, want one", all)
	}
	return all[0]
}

func reopen(t *testing.T, d *Dirs) *Dirs {
	t.Helper()
	mustSucceed(t, d.Close(1))
	return mustOpenDirs(t, d.o)
}

func TestStrayIsListedAfterARestartUntilItIsRemoved(t *testing.T) {
	mem := pebblevfs.NewMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	written := mustStray(t, d, part("t", 0))
	id := onlyStray(t, d).ID
	mustSucceed(t, d.Strays.MarkUnique(id))
	d = reopen(t, d)
	a := onlyStray(t, d)
	want := deletion.Stray{Reason: deletion.StrayUnassigned, Readable: true, LastEpoch: 3, HighestEpoch: 3, Unique: true}
	if a.ID != id || a.TopicID != topicA || a.StartOffset != 10 || a.EndOffset != 100 || a.HighWatermark != 90 || a.Stray.Stray != want {
		t.Errorf("got %+v with %+v", a, a.Stray)
	}
	if got, err := d.Strays.Read(a, 5, 1<<20); err != nil || !bytes.Equal(got, written[5:]) || a.Bytes != int64(len(written)) {
		t.Errorf("read %d of %d bytes, want %d: %v", len(got), a.Bytes, len(written)-5, err)
	}
	mustSucceed(t, d.Strays.Remove(id))
	if err := d.Strays.Remove(id); !errors.Is(err, ErrNoStray) {
		t.Errorf("second removal: got %v, want ErrNoStray", err)
	}
	d.deleter.deleteDue()
	if names := storagetest.ListAll(t, mem, "/a"); storagetest.CountSuffix(names, "-stray")+storagetest.CountSuffix(names, "-delete") != 0 {
		t.Errorf("the log directory still has %v", names)
	}
}

func TestCorruptStrayIsNeitherTrustedNorTruncated(t *testing.T) {
	mem := pebblevfs.NewMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	written := mustStray(t, d, part("t", 0))
	lastBatch := int64(len(written) / 100 * 99)
	storagetest.Overwrite(t, mem, d.Strays.List()[0].Path+"/00000000000000000000.log", lastBatch+8, 0xff, 0xff, 0xff, 0xff)
	if a := onlyStray(t, d); a.Stray.Readable || a.EndOffset != 99 || a.Bytes != int64(len(written)) {
		t.Errorf("got %+v with %+v", a, a.Stray)
	}
}

func TestOnlyAPreparedStrayIsAdopted(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a"))
	mustStray(t, d, part("t", 0))
	id := onlyStray(t, d).ID
	if was, err := d.Restore(part("t", 0), topicA); was || err != nil {
		t.Fatalf("a stray became current without an adoption: %t, %v", was, err)
	}
	mustSucceed(t, d.Strays.PrepareAdoption(id))
	d = reopen(t, d)
	if was, err := d.Restore(part("other", 0), topicA); !was || err != nil {
		t.Fatal(was, err)
	}
	if l := mustGet(t, d, part("other", 0)); l.LogStart() != 10 || l.LogEnd() != 100 || l.HighWatermark() != 90 || len(d.Strays.List()) != 0 {
		t.Errorf("got offsets %d to %d, high watermark %d and strays %v", l.LogStart(), l.LogEnd(), l.HighWatermark(), d.Strays.List())
	}
}

func TestStrayOfADeletedTopicCanBeRestored(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a"))
	mustStray(t, d, part("t", 0))
	mustSucceed(t, d.Strays.Retain(1<<40, map[string]RetainedLog{onlyStray(t, d).ID: {Topic: "t", TopicID: topicA, Partitions: 1}}))
	d = reopen(t, d)
	if was, err := d.Restore(part("t", 0), topicA); !was || err != nil || len(d.Strays.List()) != 0 {
		t.Fatal(was, err, d.Strays.List())
	}
	if l := mustGet(t, d, part("t", 0)); l.LogStart() != 10 || l.LogEnd() != 100 {
		t.Errorf("got offsets %d to %d, want 10 to 100", l.LogStart(), l.LogEnd())
	}
}

func TestDoubtfulDirectoriesBecomeStraysAtStartup(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := dirsOptions(t, mem, "/a", "/b")
	for _, path := range []string{"/a/f-0.01-future", "/b/f-0.02-future", "/a/r-0.03-delete", "/a/s-0.04-stray"} {
		mustSucceed(t, mem.MkdirAll(path, 0o755))
	}
	mustSucceed(t, vfs.Replace(mem, "/a/r-0.03-delete/kvorum-deleted", []byte(`{"topic":`)), RemoveDeleted(mem, "/a", slog.New(slog.DiscardHandler)))
	d := reopen(t, mustOpenDirs(t, o))
	all := d.Strays.Inspect()
	if len(all) != 3 || all[0].Stray.Reason != deletion.StrayFuture || all[1].Topic != "r" || all[2].Stray.Reason != deletion.StrayUnknown {
		t.Fatalf("got strays %+v", all)
	}
	mustSucceed(t, mem.RemoveAll("/a/s-0.04-stray"))
	if all = d.Strays.Inspect(); len(all) != 2 {
		t.Errorf("a directory that an operator has removed is still listed: %+v", all)
	}
}

// TestHoldOutlastsWindowAndRestart covers a broker that is the only in-sync replica of a restored topic, and learns of the restore late.
func TestHoldOutlastsWindowAndRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := pebblevfs.NewMem()
		o := dirsOptions(t, mem, "/a")
		d := mustOpenDirs(t, o)
		appendN(t, mustCreate(t, d, part("t", 0)), 5, 1, 50, 0)
		mustSucceed(t, d.DeleteAndRetain(1000, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}))
		d.Retained.maintain()
		if d.Retained.Hold(topicA); d.Retained.List()[0].Synced {
			t.Error("the log is listed as synced before its hold is durable")
		}
		d.Retained.maintain()
		mustSucceed(t, d.Close(1), RemoveDeleted(mem, "/a", slog.New(slog.DiscardHandler)))
		d = mustOpenDirs(t, o)
		for _, needed := range []bool{true, false} {
			time.Sleep(2 * time.Hour)
			d.Retained.maintain()
			asOfMs, found := d.Retained.EndedHolds()
			if !found {
				t.Fatal("the log was removed without confirmed metadata")
			}
			d.Retained.ReleaseHolds(asOfMs, func(kafka.TopicID, kafka.PartitionID) bool { return needed })
		}
		if d.Retained.maintain(); d.Retained.Bytes() != 0 {
			t.Error("the log did not expire after its release")
		}
	})
}

func TestPurgesSurviveARestart(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a"))
	d.Retained.Purge(PurgedTopic{TopicID: topicA, MetadataOffset: 10})
	if d = reopen(t, d); len(d.Retained.Purges()) != 1 {
		t.Errorf("got purged topics %v", d.Retained.Purges())
	}
	d.Retained.ForgetPurges(func(PurgedTopic) bool { return true })
	if d = reopen(t, d); len(d.Retained.Purges()) != 0 {
		t.Errorf("a topic that exists again is still purged")
	}
}

func TestOutdatedPurgeSparesALaterDeletion(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a"))
	appendN(t, mustCreate(t, d, part("t", 0)), 1, 1, 50, 0)
	outdated := PurgedTopic{TopicID: topicA, MetadataOffset: 10}
	d.Retained.Purge(outdated)
	mustSucceed(t, d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1, MetadataOffset: 11}))
	d = reopen(t, d)
	if d.Retained.LearnPurge(outdated); len(d.Retained.List()) != 1 {
		t.Fatal("the purge of an earlier deletion removed the log")
	}
	if d.Retained.LearnPurge(PurgedTopic{TopicID: topicA, MetadataOffset: 12}); len(d.Retained.List()) != 0 {
		t.Error("the purge of this deletion did not remove the log")
	}
	if d.Retained.LearnPurge(outdated); d.Retained.Purges()[0].MetadataOffset != 12 {
		t.Errorf("an outdated purge replaced a later one: %v", d.Retained.Purges())
	}
}

// A description must not turn a manifest that is missing or corrupt into one that the log trusts.
func TestDescriptionDoesNotHideALostManifest(t *testing.T) {
	for _, content := range []string{"", strings.Repeat("x", 50)} {
		mem := pebblevfs.NewMem()
		o := dirsOptions(t, mem, "/a")
		d := mustOpenDirs(t, o)
		appendN(t, mustCreate(t, d, part("t", 0)), 5, 1, 50, 0)
		mustSucceed(t, d.Close(1), vfs.Replace(mem, "/a/t-0/"+sidecar.Manifest.Name, []byte(content)))
		d = mustOpenDirs(t, o)
		mustSucceed(t, d.Stray(part("t", 0)))
		a := onlyStray(t, reopen(t, d))
		if err := storage.CheckStraySegments(mem, a.Path); err == nil || a.Stray.Reason != deletion.StrayUnassigned {
			t.Errorf("got the reason %v, and the check returns %v", a.Stray.Reason, err)
		}
	}
}

func TestStrayWithoutAManifestIsNeitherTrustedNorRevived(t *testing.T) {
	mem := pebblevfs.NewMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	mustStray(t, d, part("t", 0))
	mustSucceed(t, mem.Remove(onlyStray(t, d).Path+"/"+sidecar.Manifest.Name))
	d = reopen(t, d)
	a := onlyStray(t, d)
	if mustSucceed(t, d.Strays.MarkUnique(a.ID)); storage.CheckStraySegments(mem, a.Path) == nil {
		t.Error("the new manifest counts as authoritative")
	}
	mustSucceed(t, d.Strays.Remove(a.ID))
	if all := reopen(t, d).Strays.List(); len(all) > 0 {
		t.Errorf("the removed stray is back: %+v", all)
	}
}

func TestSyncedRetainedLogKeepsAllItsFilesInAPowerLoss(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	l := mustCreate(t, d, part("t", 0))
	appendN(t, l, 5, 1, 50, 0)
	mustSucceed(t, vfs.SyncDir(mem, "/"), l.Flush(), logfile.Write(mem, "/a/t-0/later", nil))
	mustSucceed(t, d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}))
	d.Retained.maintain()
	path := "/a/" + d.Retained.byID[retainedID{topicA, 0}].name
	if got, want := storagetest.ListAll(t, mem.CrashClone(pebblevfs.CrashCloneCfg{}), path), storagetest.ListAll(t, mem, path); len(got) != len(want) {
		t.Errorf("got the files %v, want %v", got, want)
	}
}

// An earlier description lacks the promise, so the log must not expire on it.
func TestRetainedLogWithACorruptDescriptionBecomesAStray(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := dirsOptions(t, mem, "/a")
	d := mustOpenDirs(t, o)
	appendN(t, mustCreate(t, d, part("t", 0)), 5, 1, 50, 0)
	mustSucceed(t, d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}))
	d.Retained.Hold(topicA)
	d.Retained.maintain()
	path := "/a/" + d.Retained.byID[retainedID{topicA, 0}].name + "/" + sidecar.Manifest.Name
	text, err := vfs.ReadStart(mem, path, 1<<20)
	mustSucceed(t, err, d.Close(1), vfs.Replace(mem, path, bytes.Replace(text, []byte("promised"), []byte("promiset"), 1)))
	if d = mustOpenDirs(t, o); len(d.Retained.List()) != 0 || onlyStray(t, d).Stray.Reason != deletion.StrayUnknown {
		t.Errorf("got the retained logs %+v", d.Retained.List())
	}
}

func TestRetainedLogWithoutItsManifestBecomesAStray(t *testing.T) {
	for _, outdated := range []bool{false, true} {
		mem := pebblevfs.NewMem()
		o := dirsOptions(t, mem, "/a")
		d := mustOpenDirs(t, o)
		l := mustCreate(t, d, part("t", 0))
		appendN(t, l, 5, 1, 50, 0)
		mustSucceed(t, l.Flush(), pebblevfs.Copy(mem, "/a/t-0/"+sidecar.Manifest.Name, "/earlier"))
		mustSucceed(t, d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}))
		d.Retained.maintain()
		path := "/a/" + d.Retained.byID[retainedID{topicA, 0}].name + "/" + sidecar.Manifest.Name
		mustSucceed(t, d.Close(1), mem.Remove(path))
		if outdated {
			mustSucceed(t, mem.Rename("/earlier", path))
		}
		mustSucceed(t, RemoveDeleted(mem, "/a", slog.New(slog.DiscardHandler)))
		checked, err := verify.OpenLogDir(mem, "/a")
		mustSucceed(t, err)
		if found, err := checked.Files(); err != nil || len(found) != 1 || found[0].File != path {
			t.Errorf("outdated %t: a verification finds %+v, %v", outdated, found, err)
		}
		if a := onlyStray(t, mustOpenDirs(t, o)); a.EndOffset != 5 {
			t.Errorf("outdated %t: got the stray %+v", outdated, a)
		}
	}
}

func TestInterruptedRemovalOfARetainedLogLeavesNoStray(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := dirsOptions(t, mem, "/a")
	d := mustOpenDirs(t, o)
	appendN(t, mustCreate(t, d, part("t", 0)), 5, 1, 50, 0)
	mustSucceed(t, d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}))
	d.Retained.maintain()
	mustSucceed(t, d.Close(1))
	interrupted := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRemoveAll {
			return errors.Join(mem.Remove(op.Path+"/"+sidecar.Manifest.Name), syscall.EIO)
		}
		return nil
	}))
	if err := RemoveDeleted(interrupted, "/a", slog.New(slog.DiscardHandler)); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if all := mustOpenDirs(t, o).Strays.List(); len(all) > 0 {
		t.Errorf("got the strays %+v", all)
	}
}

func TestDescriptionsOfAnEarlierReleaseAreImported(t *testing.T) {
	mem := pebblevfs.NewMem()
	retained := `{"topic":"r","topic_id":"` + topicA.String() + `","partitions":2,"left_ms":9000000,"name":"r-0.01-delete"}`
	for path, text := range map[string]string{
		"/a/r-0.01-delete/kvorum-deleted": retained, "/a/r-1.02-delete/kvorum-deleted": strings.Replace(retained, `"partitions"`, `"partition":1,"partitions"`, 1),
		"/a/s-0.03-stray/kvorum-stray": `{"name":"s-0.03-stray","topic":"s","high_watermark":7,"unique":true}`,
	} {
		mustSucceed(t, mem.MkdirAll(mem.PathDir(path), 0o755), vfs.Replace(mem, path, []byte(sealed(text))))
	}
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	d.Retained.Hold(topicA)
	d.Retained.maintain()
	d = reopen(t, d)
	if k := d.Retained.byID[retainedID{topicA, 0}]; len(d.Retained.byID) != 1 || k == nil || !k.promised {
		t.Errorf("got the retained logs %+v, want the one whose file has its name, with the later promise", d.Retained.List())
	}
	if all := d.Strays.List(); len(all) != 1 || all[0].HighWatermark != 7 || !all[0].Stray.Unique {
		t.Errorf("got the strays %+v", all)
	}
}

func TestRemoveDeletedLogsWhatItSkips(t *testing.T) {
	mem := pebblevfs.NewMem()
	files := map[string]string{"empty": "", "corrupt": "{", "held": `{"topic_id":"` + topicA.String() + `","promised":true}`}
	for topic, text := range files {
		dir := "/a/" + topic + "-0.01-delete"
		mustSucceed(t, mem.MkdirAll(dir, 0o755), vfs.Replace(mem, dir+"/kvorum-deleted", []byte(text)))
	}
	var logged bytes.Buffer
	mustSucceed(t, RemoveDeleted(mem, "/a", slog.New(slog.NewTextHandler(&logged, nil))))
	for topic, text := range files {
		dir := "/a/" + topic + "-0.01-delete"
		if _, err := mem.Stat(dir); (err == nil) != (text != "") || strings.Contains(logged.String(), dir) != (text != "") {
			t.Errorf("%s: got %v, and the log %q", dir, err, &logged)
		}
	}
}

func TestStrayPrefixIsMeasured(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a"))
	written := mustStray(t, d, part("t", 0))
	p, err := d.Strays.MeasurePrefix(onlyStray(t, d), 60)
	if want := int64(len(written) / 100 * 40); err != nil || p.LaterBytes != want || p.WrittenMs <= 0 {
		t.Errorf("got %+v and %v, want %d later bytes and a time", p, err, want)
	}
}
