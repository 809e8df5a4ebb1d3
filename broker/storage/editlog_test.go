package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/vfstest"
)

const editsPath = "/edits"

// stampBytes is the size of the first line, whose loss is harmless.
const stampBytes = 42

func readEdits(t *testing.T, fsys vfs.FS, expected editlog.Position) (*editlog.File, editlog.Condition) {
	t.Helper()
	f, condition, err := editlog.Read(fsys, editsPath, expected, 7)
	if err != nil {
		t.Fatal(err)
	}
	return f, condition
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// The counter crosses several blocks and a compaction. Every image must be intact, have the last synced value, and accept further edits.
func TestEditLogSurvivesAPowerLossAtEveryOperation(t *testing.T) {
	t.Parallel()
	mem := pebblevfs.NewCrashableMem()
	disk := vfstest.NewCrashing(mem)
	f, random := editlog.New(disk, editsPath, 7), rand.New(rand.NewPCG(1, 2))
	var synced int64
	for n := int64(1); n <= 400; n++ {
		expected := f.Durable()
		f.Set("counter", fmt.Sprint(n, " ", strings.Repeat("x", random.IntN(200))))
		write := []func() error{f.Save, f.Save, f.Sync}[n%3]
		succeed(t, write())
		images := append(disk.Images, mem.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: random}))
		for _, image := range images {
			again, condition := readEdits(t, image, expected)
			if got, _ := again.Numbers("counter", 1); condition == editlog.Damaged || got[0] < synced || got[0] > n {
				t.Fatalf("edit %d: got the counter %d in condition %d, want at least %d", n, got[0], condition, synced)
			}
			again.Set("counter", "0")
			succeed(t, again.Sync())
			if last, condition := readEdits(t, image, again.Durable()); condition != editlog.Intact || last.Get("counter") != "0" {
				t.Fatalf("edit %d: a later edit reads as %q in condition %d", n, last.Get("counter"), condition)
			}
		}
		if disk.Images, disk.At = nil, nil; n%3 == 2 {
			synced = n
		}
	}
	if info, err := mem.Stat(editsPath); err != nil || info.Size() > 48<<10 {
		t.Errorf("the file was not compacted: %v, %v", info.Size(), err)
	}
}

func TestEditLogDetectsEveryFlippedBitAndEveryOlderCopy(t *testing.T) {
	t.Parallel()
	mem := pebblevfs.NewMem()
	f := editlog.New(mem, editsPath, 7)
	versions := [][]byte{nil}
	for _, key := range []string{"a", "b", "c"} {
		f.Set(key, "1")
		succeed(t, f.Sync())
		data, err := logfile.Read(mem, editsPath)
		succeed(t, err)
		versions = append(versions, data)
	}
	intact := versions[len(versions)-1]
	damaged := versions[:len(versions)-1]
	for bit := 8 * stampBytes; bit < 8*len(bytes.TrimRight(intact, "\x00")); bit++ {
		flipped := bytes.Clone(intact)
		flipped[bit/8] ^= 1 << (bit % 8)
		damaged = append(damaged, flipped)
	}
	for _, data := range damaged {
		succeed(t, logfile.Write(mem, editsPath, data))
		if _, condition := readEdits(t, mem, f.Durable()); condition != editlog.Damaged {
			t.Fatalf("%q is in condition %d", bytes.TrimRight(data, "\x00"), condition)
		}
	}
	if found, err := f.Check(); !found || err != nil {
		t.Errorf("Check returns %t, %v", found, err)
	}
	if again, condition := readEdits(t, mem, f.Durable()); condition != editlog.Intact || len(again.Keys("")) != 3 {
		t.Errorf("after Check, the file has the keys %v in condition %d", again.Keys(""), condition)
	}
}

func TestEditLogRevealsDamageToItsLastEditsByItself(t *testing.T) {
	t.Parallel()
	mem := pebblevfs.NewMem()
	f := editlog.New(mem, editsPath, 7)
	succeed(t, f.Store(map[string]string{"a": "1"}), f.Store(map[string]string{"a": "2"}))
	intact, err := logfile.Read(mem, editsPath)
	succeed(t, err)
	for at := range len(bytes.TrimRight(intact, "\x00")) {
		flipped := bytes.Clone(intact)
		flipped[at] ^= 1
		for _, data := range [][]byte{flipped, intact[:at], append(intact[:at:at], make([]byte, len(intact)-at)...)} {
			succeed(t, logfile.Write(mem, editsPath, data))
			again, condition := readEdits(t, mem, editlog.Position{})
			if at >= stampBytes && condition != editlog.Damaged || condition == editlog.Intact && again.Get("a") != "2" {
				t.Fatalf("%q is in condition %d", bytes.TrimRight(data, "\x00"), condition)
			}
		}
	}
}

func TestEditLogOfALaterReleaseIsRefused(t *testing.T) {
	mem, body := pebblevfs.NewMem(), "1 0 kvorum 2 7"
	sum := crc32.Checksum([]byte(body), crc32.MakeTable(crc32.Castagnoli))
	succeed(t, logfile.Write(mem, editsPath, fmt.Appendf(make([]byte, stampBytes), "%08x %s\n", sum, body)))
	if _, _, err := editlog.Read(mem, editsPath, editlog.Position{}, 7); !errors.Is(err, editlog.ErrVersion) {
		t.Errorf("got %v", err)
	}
}

// FuzzEditLog checks that any file can be read and continued.
func FuzzEditLog(f *testing.F) {
	mem := pebblevfs.NewMem()
	seed := editlog.New(mem, editsPath, 7)
	seed.Set("a", "1")
	err := seed.Sync()
	data, unread := logfile.Read(mem, editsPath)
	if err := errors.Join(err, unread); err != nil {
		f.Fatal(err)
	}
	f.Add(bytes.TrimRight(data, "\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		mem := pebblevfs.NewMem()
		succeed(t, logfile.Write(mem, editsPath, data))
		edits, _, err := editlog.Read(mem, editsPath, editlog.Position{}, 7)
		if errors.Is(err, editlog.ErrVersion) {
			return
		}
		edits.Set("b", "2")
		succeed(t, err, edits.Sync())
		if again, condition := readEdits(t, mem, edits.Durable()); condition != editlog.Intact || again.Get("b") != "2" {
			t.Errorf("the new edit reads as %q in condition %d", again.Get("b"), condition)
		}
	})
}
