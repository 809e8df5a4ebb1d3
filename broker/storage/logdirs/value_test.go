package logdirs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/diskspace"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/vfstest"
)

const proposal = "3Xq0FQ6xQ4qk1YfEHk2Fog 4 12 31 1 101:5021,102:5077"

func sealed(text string) string { return string(textsum.Seal([]byte(text), 1)) }

func storedValue(t *testing.T, d *Dirs, key sidecar.Key) string {
	t.Helper()
	var text json.RawMessage
	mustSucceed(t, d.Value("/a", key).Load(&text))
	return string(text)
}

// diskWith returns a disk that has an incarnation file and the given files.
func diskWith(t *testing.T, files map[string]string) *pebblevfs.MemFS {
	mem := pebblevfs.NewCrashableMem()
	mustSucceed(t, mem.MkdirAll("/a", 0o755), mem.MkdirAll("/m", 0o755), vfs.SyncDir(mem, "/"), vfs.Replace(mem, "/a/"+sidecar.Incarnation.Name, nil))
	for path, content := range files {
		mustSucceed(t, vfs.Replace(mem, path, []byte(content)))
	}
	return mem
}

func canResume(fs vfs.FS) bool {
	_, err := fs.Stat("/a/" + sidecar.Incarnation.Name)
	return err == nil
}

func TestImportOfValuesSurvivesACrashAtEveryOperation(t *testing.T) {
	const purges, ages = `[{"topic_id":"oapJ-ZjVT2CS8i1wBqAv2Q","metadata_offset":7}]`, `{"0123456789abcdef":5}`
	const topics = `{"oapJ-ZjVT2CS8i1wBqAv2Q":{"left_ms":9,"witnessed":true}}`
	const scrubbed = `{"topic_id":"oapJ-ZjVT2CS8i1wBqAv2Q","partition":1,"since_ms":5}`
	for _, metadata := range []string{"/a", "/m"} {
		mem := diskWith(t, map[string]string{
			"/a/kvorum-purged-topics": sealed(purges), "/a/kvorum-set-aside-ages": ages, "/a/kvorum-isr-journal": sealed("0\n1\n" + proposal + "\n"),
			metadata + "/kvorum-producer-ids":          "version=1\nfirst=7000\nend=8000\ncrc=a2832fb5\n",
			metadata + "/kvorum-remote-deleted-topics": sealed(`{"version":1,"topics":` + topics + "}"),
			metadata + "/kvorum-scrub-state": fmt.Sprintf(`{"version":1,"crc":%d,"replicas":[%s]}`,
				crc32.Checksum([]byte("["+scrubbed+"]"), crc32.MakeTable(crc32.Castagnoli)), scrubbed),
			"/a/kvorum-metadata-mark": "{\n  \"instance\": 9223372036854775809\n}\n",
		})
		start := func(fs vfs.FS) *Dirs {
			d := mustOpenDirs(t, dirsOptions(t, fs, "/a"))
			mustSucceed(t, d.ImportMetadataDir(metadata))
			return d
		}
		disk := vfstest.NewCrashing(mem)
		start(disk)
		for i, image := range append(disk.Images, mem.CrashClone(pebblevfs.CrashCloneCfg{})) {
			d := start(image)
			for key, want := range map[sidecar.Key]string{
				sidecar.PurgedTopics: purges, sidecar.SetAsideAges: ages, sidecar.ISRJournal: `["` + proposal + `"]`,
				sidecar.ProducerIDs: `{"end":8000,"first":7000}`, sidecar.DeletedTieredTopics: topics, sidecar.MetadataMark: `{"instance":9223372036854775809}`,
			} {
				if got := storedValue(t, d, key); got != want {
					t.Fatalf("crash %d: got %s for %s, want %s", i, got, key, want)
				}
			}
			if rows, lost := d.Table(sidecar.ScrubState).Rows(); lost || !slices.Equal(rows, []string{scrubbed}) {
				t.Fatalf("crash %d: got the scrub state %q, lost: %t", i, rows, lost)
			}
			names := slices.Concat(storagetest.ListAll(t, image, "/a"), storagetest.ListAll(t, image, "/m"))
			if slices.ContainsFunc(names, importer.ObsoleteInLogDir) || slices.ContainsFunc(names, importer.ObsoleteInMetadataDir) || !canResume(image) {
				t.Fatalf("crash %d: got the files %v", i, names)
			}
			mustSucceed(t, d.Value("/a", sidecar.ProducerIDs).Store(1))
			if got := storedValue(t, start(image.CrashClone(pebblevfs.CrashCloneCfg{})), sidecar.ProducerIDs); got != "1" {
				t.Fatalf("crash %d: a second import has brought back the producer IDs %s", i, got)
			}
		}
	}
}

func TestCorruptISRJournalOfAnEarlierReleaseEndsTheIncarnation(t *testing.T) {
	written := sealed("0\n1\n" + proposal + "\n")
	for content, corrupt := range map[string]bool{
		"": true, "0\n0\n": false, "0\n1\n": true, "7\n0\n": true, "0\n1\nnonsense\n": true,
		written: false, strings.TrimSpace(written) + "\n": false, strings.TrimSpace(written): true, strings.Replace(written, "101:", "103:", 1): true,
	} {
		mem := diskWith(t, map[string]string{"/a/kvorum-isr-journal": content})
		if mustOpenDirs(t, dirsOptions(t, mem, "/a")); canResume(mem) == corrupt {
			t.Errorf("%q: the broker can resume: %t", content, corrupt)
		}
	}
}

func TestVisitOfApacheKafkaEndsTheIncarnation(t *testing.T) {
	x := newLedger(t)
	x.stop()
	mustSucceed(t, vfs.Replace(x.mem, "/a/"+sidecar.Incarnation.Name, nil))
	x.visit()
	if mustOpenDirs(t, dirsOptions(t, x.mem, "/a")); canResume(x.mem) {
		t.Error("the broker would report the epoch from before the visit")
	}
}

func TestDamagedJournalNeverYieldsAnEarlierValue(t *testing.T) {
	const path = "/a/kvorum-journal"
	mem := diskWith(t, nil)
	v := mustOpenDirs(t, dirsOptions(t, mem, "/a")).Value("/a", sidecar.ISRJournal)
	mustSucceed(t, v.Store(1), v.Store(2))
	intact, err := logfile.Read(mem, path)
	mustSucceed(t, err)
	for at := range len(bytes.TrimRight(intact, "\x00")) {
		flipped := bytes.Clone(intact)
		flipped[at] ^= 1
		for kind, text := range [][]byte{flipped, intact[:at], append(intact[:at:at], make([]byte, len(intact)-at)...)} {
			damaged := mem.CrashClone(pebblevfs.CrashCloneCfg{})
			mustSucceed(t, vfs.Replace(damaged, path, text))
			disk := vfstest.NewCrashing(damaged)
			mustOpenDirs(t, dirsOptions(t, disk, "/a"))
			images := []*pebblevfs.MemFS{damaged.CrashClone(pebblevfs.CrashCloneCfg{})}
			if at%32 == 0 {
				images = append(images, disk.Images...)
			}
			for _, image := range images {
				got := storedValue(t, mustOpenDirs(t, dirsOptions(t, image, "/a")), sidecar.ISRJournal)
				if onlyStamp := kind == 0 && at <= bytes.IndexByte(intact, '\n'); onlyStamp && got == "2" {
					continue
				}
				if got != "" || canResume(image) {
					t.Fatalf("damage %d at byte %d: got the value %q, or the broker can resume", kind, at, got)
				}
			}
		}
	}
}

// A journal grows with the number of partitions, and a value must cost only what it changes.
func TestStoreWritesOnlyWhatHasChanged(t *testing.T) {
	const path = "/a/kvorum-journal"
	mem, rows := diskWith(t, nil), map[string]string{}
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	edits := func() []byte {
		text, err := logfile.Read(mem, path)
		mustSucceed(t, err)
		_, text, _ = bytes.Cut(bytes.TrimRight(text, "\x00"), []byte("\n"))
		return text
	}
	for i := range 1000 {
		rows[fmt.Sprint(i)] = "{}"
	}
	mustSucceed(t, d.Table(sidecar.ScrubState).StoreRows(rows))
	before := edits()
	delete(rows, "7")
	mustSucceed(t, d.Table(sidecar.ScrubState).StoreRows(rows), d.Value("/a", sidecar.ISRJournal).Store(1))
	if added, appended := bytes.CutPrefix(edits(), before); !appended || bytes.Count(added, []byte("\n")) != 3 {
		t.Errorf("got %d bytes of new edits, appended: %t", len(added), appended)
	}
	d = mustOpenDirs(t, dirsOptions(t, mem.CrashClone(pebblevfs.CrashCloneCfg{}), "/a"))
	if got, lost := d.Table(sidecar.ScrubState).Rows(); len(got) != 999 || lost {
		t.Errorf("got %d rows after a power loss, lost: %t", len(got), lost)
	}
}

func TestTableOutlivesItsDirectoryAndIgnoresItsReturn(t *testing.T) {
	o := dirsOptions(t, pebblevfs.NewMem(), "/a", "/b")
	d := mustOpenDirs(t, o)
	mustSucceed(t, d.Table(sidecar.ScrubState).StoreRows(map[string]string{"x": "1"}))
	d.fail(d.dirs[0], syscall.EIO)
	mustSucceed(t, d.Table(sidecar.ScrubState).StoreRows(map[string]string{"x": "2"}))
	_ = d.Close(1) // It reports the failed directory.
	if rows, _ := mustOpenDirs(t, o).Table(sidecar.ScrubState).Rows(); !slices.Equal(rows, []string{"2"}) {
		t.Errorf("got the rows %q", rows)
	}
}

func TestValueCannotBeStoredAfterClose(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, diskWith(t, nil), "/a"))
	if mustSucceed(t, d.Close(1)); d.Value("/a", sidecar.ProducerIDs).Store(1) == nil {
		t.Error("Store has succeeded without a write")
	}
}

func TestValueOnAFullDiskReleasesTheReserve(t *testing.T) {
	var full atomic.Bool
	o := dirsOptions(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full.Load() && op.Kind == errorfs.OpFileWrite {
			return syscall.ENOSPC
		}
		return nil
	})), "/a")
	disk, err := diskspace.Open("/a", diskspace.Options{Logger: o.Logger, Measure: func(string) (diskspace.Usage, error) {
		full.Store(false)
		return diskspace.Usage{Free: 1 << 30, Total: 1 << 30}, nil
	}})
	mustSucceed(t, err)
	o.Disks = map[string]*diskspace.Disk{"/a": disk}
	d := mustOpenDirs(t, o)
	full.Store(true)
	mustSucceed(t, d.Value("/a", sidecar.ISRJournal).Store("evidence"))
	if got := storedValue(t, d, sidecar.ISRJournal); got != `"evidence"` {
		t.Errorf("got %s", got)
	}
}
