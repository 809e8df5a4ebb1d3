package logdirs

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/vfstest"
)

// asLastRelease replaces the manifest, the journal and the marks of a stopped ledger with the files of release 0.10.0.
func (x *ledger) asLastRelease() {
	m, err := importer.Peek(x.mem, ledgerDir, storagetest.ListAll(x.t, x.mem, ledgerDir))
	mustSucceed(x.t, err)
	table := crc32.MakeTable(crc32.Castagnoli)
	var checksums string
	for _, key := range m.Keys("") {
		if _, _, ofFile := logfile.Parse(key); ofFile || key == "topic" || key == "closed" || key == checkpoint.EpochsFile {
			entry := key + " " + m.Get(key)
			checksums += fmt.Sprintf("%08x %s\n", crc32.Update(5, table, []byte(entry)), entry)
		}
	}
	list := "version 1\n"
	for _, base := range m.All(manifest.Listed) {
		list += fmt.Sprintf("segment %d\n", base)
	}
	state, _ := m.Deletions()
	name := deletion.Note{State: state}.Append([]byte{1})
	name = binary.BigEndian.AppendUint32(name, crc32.Checksum(name, table))
	x.remove(sidecar.Manifest.Name, sidecar.Journal.Name, journal.OwnMarks[0], journal.OwnMarks[1])
	for path, content := range map[string]string{
		ledgerDir + "/00000000000000000005.manifest.deleted": checksums,

		ledgerDir + "/00000000000000000000.segments.deleted": fmt.Sprintf("%scrc %08x\n", list, crc32.Checksum([]byte(list), table)),

		ledgerDir + "/" + logfile.Name(state.Start, "."+hex.EncodeToString(name)+".deletions.deleted"): "",
		ledgerDir + "/kvorum-mirrored": "",

		"/a/kvorum-partitions": "start 5\nadd t-0 " + topicA.String() + " 0\nadd gone-0 " + topicA.String() + " 0\nadd torn-0 qg",
	} {
		mustSucceed(x.t, vfs.Replace(x.mem, path, []byte(content)))
	}
}

// crashesOfStart starts the ledger, and returns a ledger for a kill and for a power loss at each file operation.
func (x *ledger) crashesOfStart() []*ledger {
	mustSucceed(x.t, vfs.SyncDir(x.mem, "/a"), vfs.SyncDir(x.mem, ledgerDir))
	disk := vfstest.NewCrashing(x.mem)
	x.wrap = disk
	all := x.killsDuring(x.open)
	for _, image := range disk.Images {
		all = append(all, &ledger{t: x.t, mem: image, starts: x.starts})
	}
	x.wrap = nil
	return all
}

func (x *ledger) hasFile(matches func(name string) bool) bool {
	return slices.ContainsFunc(x.files(), func(path string) bool { return matches(x.mem.PathBase(path)) })
}

func TestImportOfTheLastReleaseSurvivesACrashAtEveryOperation(t *testing.T) {
	t.Parallel()
	x := newLedger(t)
	want, state := x.observe(), x.l.Deletions().Note().State
	x.stop()
	x.asLastRelease()
	for i, crashed := range append(x.crashesOfStart(), x) {
		if crashed.hasFile(sidecar.Manifest.Matches) && !crashed.hasFile(sidecar.ReleaseMark.Matches) {
			t.Fatalf("crash %d: the last release could start on a converted log", i)
		}
		if crashed != x {
			crashed.open()
		}
		crashed.want(fmt.Sprint("after crash ", i), want)
		m, err := importer.Peek(crashed.mem, ledgerDir, nil)
		if got := crashed.l.Deletions().Note().State; err != nil || got != state || !m.Mirrored() || len(m.All(manifest.Listed)) != 3 {
			t.Fatalf("crash %d: got the deletion state %+v and the entries %v, %v; want %+v", i, got, m.Keys(""), err, state)
		}
		if crashed.d.Expected(part("gone", 0), topicA, kafka.DirectoryUnassigned) == nil {
			t.Fatalf("crash %d: a directory that the last release had listed is not missed", i)
		}
		if crashed.hasFile(importer.Obsolete) || crashed.hasFile(importer.ObsoleteInLogDir) {
			t.Fatalf("crash %d: old files remain in %v", i, crashed.files())
		}
	}
}

func TestImportRetainsTheEvidenceOfALostSegment(t *testing.T) {
	t.Parallel()
	x := newLedger(t)
	x.stop()
	x.asLastRelease()
	x.remove("12" + logfile.Log)
	for i, crashed := range x.crashesOfStart() {
		crashed.open()
		if found := crashed.l.Corruptions().All(); len(found) != 1 || found[0].From != 12 || found[0].To != 24 {
			t.Fatalf("crash %d: got %v, want offsets 12 to 23", i, found)
		}
	}
}

// Apache Kafka leaves the manifest in place while it deletes and compacts segments.
func TestVisitOfApacheKafkaOverridesAValidManifest(t *testing.T) {
	t.Parallel()
	x := newLedger(t)
	x.stop()
	x.visit()
	x.remove("12"+logfile.Log, "12"+logfile.Index, "12"+logfile.TimeIndex, "12"+logfile.TxnIndex)
	for i, crashed := range x.crashesOfStart() {
		crashed.open()
		storagetest.ReadAll(t, crashed.l, 1<<20)
		if found := crashed.l.Corruptions().All(); len(found) > 0 || crashed.l.LogEnd() != 36 {
			t.Fatalf("crash %d: the log ends at offset %d, and has the corruption %v", i, crashed.l.LogEnd(), found)
		}
	}
}

func TestOneSignOfAVisitIsNoImport(t *testing.T) {
	for name, sign := range map[string]func(*ledger){
		"an edited checkpoint": func(x *ledger) { x.visit(); mustSucceed(t, checkpoint.WriteCleanShutdown(x.mem, "/a", 1)) },
		"another marker":       func(x *ledger) { mustSucceed(t, checkpoint.WriteCleanShutdown(x.mem, "/a", 2)) },
		"a refused downgrade": func(x *ledger) {
			mustSucceed(t, checkpoint.RemoveCleanShutdown(x.mem, "/a"), vfs.Replace(x.mem, "/a/kvorum-partitions", []byte("start 5\n")))
		},
		"no release marks": func(x *ledger) { x.remove(journal.OwnMarks...) },
	} {
		x := newLedger(t)
		x.stop()
		sign(x)
		x.remove("12" + logfile.Log)
		if x.open(); x.l.Corruptions().First() == nil {
			t.Errorf("%s has hidden a lost segment", name)
		}
	}
}

// Any damage to the manifest and the journal together never hides a lost segment in the middle of the log. It changes no result either, except that only the
// journal reveals that the last edits of a manifest are missing, so the log may have to learn its start offset again.
func TestDamagedManifestAndJournal(t *testing.T) {
	t.Parallel()
	want := newLedger(t).observe()
	for state, end := range map[string]func(*ledger){"stopped": (*ledger).stop, "killed": (*ledger).kill} {
		for ofManifest := range damages {
			for ofJournal := range damages {
				damaged := func() *ledger {
					x := newLedger(t)
					end(x)
					x.damage(ledgerDir+"/"+sidecar.Manifest.Name, ofManifest)
					x.damage("/a/"+sidecar.Journal.Name, ofJournal)
					return x
				}
				name := fmt.Sprintf("%s, manifest %s, journal %s", state, ofManifest, ofJournal)
				x := damaged()
				x.open()
				if slices.Contains([]string{"older", "halved", "late bit"}, ofManifest) { // The guarantees page has this limit.
					x.l.SetHighWatermark(x.l.LogEnd())
					mustSucceed(t, x.l.Deletions().AdvanceDurably(3))
				}
				x.want(name, want)
				x = damaged()
				x.remove("12" + logfile.Log)
				x.mayLose = true
				if x.open(); x.l.Loss() == nil && x.l.Corruptions().First() == nil {
					t.Errorf("%s: the lost segment is not reported", name)
				}
			}
		}
	}
}

// visitedLedger returns a stopped ledger in which Apache Kafka has deleted the records below offset 9, and has compacted a segment away.
func visitedLedger(t *testing.T, keepsManifest bool) *ledger {
	x := newLedger(t)
	x.stop()
	x.visit()
	mustSucceed(t, vfs.Replace(x.mem, "/a/"+checkpoint.LogStart, checkpoint.Offsets{part("t", 0): 9}.Append(nil)))
	if x.remove("12"+logfile.Log, "12"+logfile.Index, "12"+logfile.TimeIndex, "12"+logfile.TxnIndex); !keepsManifest {
		x.remove(sidecar.Manifest.Name)
	}
	return x
}

// failJournal fails the writes of the journal, as on a disk that has space only for smaller files.
func failJournal(op errorfs.Op) error {
	if (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt) && strings.Contains(op.Path, sidecar.Journal.Name) {
		return syscall.ENOSPC
	}
	return nil
}

func TestPendingImportFollowsTheDirectory(t *testing.T) {
	p := part("t", 0)
	for name, before := range map[string]func(*ledger, *Dirs){
		"unassigned": func(_ *ledger, d *Dirs) { d.ForgetUnless(func(kafka.TopicPartition) bool { return false }) },
		"deleted and restored": func(_ *ledger, d *Dirs) {
			mustSucceed(t, d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}))
			_, err := d.Restore(p, topicA)
			mustSucceed(t, err)
		},
		"restarted": func(*ledger, *Dirs) {},
	} {
		for _, keepsManifest := range []bool{true, false} {
			x := visitedLedger(t, keepsManifest)
			d := mustOpenDirs(t, dirsOptions(t, x.mem, "/a"))
			before(x, d)
			mustSucceed(t, d.Close(3))
			x.open()
			if storagetest.ReadAll(t, x.l, 1<<20); x.l.LogStart() != 9 || x.l.Corruptions().First() != nil {
				t.Errorf("%s, manifest %t: got the start %d and the corruption %v", name, keepsManifest, x.l.LogStart(), x.l.Corruptions().First())
			}
		}
	}
}

func TestImportOutlivesAJournalThatCannotBeWritten(t *testing.T) {
	x := visitedLedger(t, true)
	_ = mustOpenDirs(t, dirsOptions(t, errorfs.Wrap(x.mem, errorfs.InjectorFunc(failJournal)), "/a")).Close(3) // It still writes the checkpoints.
	if x.open(); x.l.LogStart() != 9 || x.l.Corruptions().First() != nil {
		t.Errorf("after Apache Kafka: got the start %d and the corruption %v", x.l.LogStart(), x.l.Corruptions().First())
	}
	x = newLedger(t)
	want := x.l.Deletions().Note().State
	x.stop()
	x.asLastRelease()
	x.inject = failJournal
	x.open()
	x.kill()
	x.inject = nil
	if x.open(); x.l.Deletions().Note().State != want {
		t.Errorf("after the last release: got %+v, want %+v", x.l.Deletions().Note().State, want)
	}
}

func TestExpectationDoesNotApplyToANamesake(t *testing.T) {
	x, p := newLedger(t), part("t", 0)
	mustSucceed(t, x.l.Roll(testNow))
	e := x.d.detach(p)
	mustSucceed(t, x.l.Flush()) // The background flush can run until the log is closed.
	_, err := x.d.closeAndRename(e, deleting)
	mustSucceed(t, err)
	x.d.refreshCheckpoints(x.d.dirs[0])
	l, err := x.d.Create(p, kafka.TopicID{0xbb}, defaultConfig(), kafka.DirectoryUnassigned)
	mustSucceed(t, err, l.CreateDir())
	x.stop()
	if loss := mustGet(t, mustOpenDirs(t, dirsOptions(t, x.mem, "/a")), p).Loss(); loss != nil {
		t.Errorf("the new log reports %+v", loss)
	}
}

func TestRestoredLogWithoutItsManifestHidesNoLostSegment(t *testing.T) {
	x, p := newLedger(t), part("t", 0)
	x.mayLose = true
	mustSucceed(t, x.d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}))
	_, err := x.d.Restore(p, topicA)
	mustSucceed(t, err)
	if x.remove(sidecar.Manifest.Name, "12"+logfile.Log); mustGet(t, x.d, p).Loss() == nil {
		t.Error("the lost segment is not reported")
	}
}
