package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
)

func rng() *rand.Rand { return rand.New(rand.NewPCG(1, 2)) }

func ids(d *Dir) string {
	var out []string
	for _, s := range d.List() {
		out = append(out, fmt.Sprintf("%d-%d", s.ID.Offset, s.ID.Epoch))
	}
	return strings.Join(out, " ")
}

func write(t testing.TB, fs vfs.FS, path, text string) {
	t.Helper()
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = f.Write([]byte(text))
	must(t, errors.Join(err, f.Close()))
}

func TestOpenDirMakesAnInterruptedRenameDurable(t *testing.T) {
	fs := vfs.NewCrashableMem()
	save(t, openDir(t, fs), at(10, 1), 1)
	must(t, fs.Rename("/d/"+Name(at(10, 1)), "/d/"+Name(at(20, 1))))
	found := ids(openDir(t, fs))
	if after := ids(openDir(t, fs.CrashClone(vfs.CrashCloneCfg{}))); found != "20-1" || after != found {
		t.Errorf("found the snapshots %q, and %q after a power loss", found, after)
	}
}

func TestDirLists(t *testing.T) {
	fs := vfs.NewMem()
	d := openDir(t, fs)
	save(t, d, at(30, 2), 3)
	save(t, d, at(10, 1), 1)
	save(t, d, at(20, 1), 2)
	save(t, d, Bootstrap, 0)
	for _, name := range []string{"00000000000000000000.log", Name(at(40, 2)) + ".part", Name(at(5, 1)) + ".deleted", "quorum-state",
		Name(at(6, 1)) + ".damaged"} {
		write(t, fs, "/d/"+name, "x")
	}
	for _, d := range []*Dir{d, openDir(t, fs)} {
		if got := ids(d); got != "30-2 20-1 10-1" {
			t.Errorf("snapshots %s", got)
		}
		latest, ok1 := d.Latest()
		earliest, ok2 := d.Earliest()
		if latest.ID != at(30, 2) || earliest.ID != at(10, 1) || !ok1 || !ok2 || latest.Size == 0 {
			t.Errorf("latest %+v, earliest %+v", latest, earliest)
		}
	}
	names, err := fs.List("/d")
	must(t, err)
	slices.Sort(names)
	want := []string{Name(Bootstrap), "00000000000000000000.log", Name(at(6, 1)) + ".damaged", Name(at(10, 1)), Name(at(20, 1)),
		Name(at(30, 2)), "quorum-state"}
	slices.Sort(want)
	if !slices.Equal(names, want) {
		t.Errorf("unexpected remaining files: %v", names)
	}
}

func TestChunksMakeUpTheFile(t *testing.T) {
	fs := vfs.NewMem()
	d := openDir(t, fs)
	id := at(20, 1)
	save(t, d, at(10, 1), 1, "old")
	save(t, d, id, 2, strings.Repeat("x", 5000), "y")
	save(t, d, at(30, 1), 3)
	save(t, d, Bootstrap, 0)
	want := readFile(t, fs, "/d/"+Name(id))
	var got []byte
	for i := 0; len(got) < len(want); i++ {
		c, err := d.ReadChunk(id, int64(len(got)), 1000)
		must(t, err)
		if c.Size != int64(len(want)) || len(c.Bytes) > 1000 {
			t.Fatalf("chunk of %d bytes, size %d", len(c.Bytes), c.Size)
		}
		got = append(got, c.Bytes...)
		if i == 1 { // delete the snapshot while it is being read
			must(t, d.DeleteBefore(25, 1000))
		}
	}
	if !bytes.Equal(got, want) || ids(d) != "30-1" {
		t.Fatalf("the chunks differ from the file, or the wrong snapshots remain: %s", ids(d))
	}
	must(t, d.Purge(1000+DeleteDelayMs-1))
	if _, err := d.ReadChunk(id, 0, 1); err != nil {
		t.Fatalf("within the delay: %v", err)
	}
	must(t, d.Purge(1000+DeleteDelayMs))
	for _, id := range []kafka.EpochOffset{id, at(11, 1), Bootstrap} {
		if _, err := d.ReadChunk(id, 0, 1); !errors.Is(err, ErrNotFound) {
			t.Errorf("%+v: %v", id, err)
		}
	}
	for _, position := range []int64{-1, 1 << 40} {
		if _, err := d.ReadChunk(at(30, 1), position, 1); !errors.Is(err, ErrPosition) {
			t.Errorf("position %d: %v", position, err)
		}
	}
	if names, _ := fs.List("/d"); len(names) != 2 {
		t.Errorf("unexpected remaining files: %v", names)
	}
}

func TestInstallRejectsInvalidSnapshots(t *testing.T) {
	from, fs := vfs.NewMem(), vfs.NewMem()
	source := openDir(t, from)
	save(t, source, at(20, 3), 2, "a", "b")
	data := readFile(t, from, "/d/"+Name(at(20, 3)))
	d := openDir(t, fs)
	for name, err := range map[string]error{
		"truncated":   d.Install(at(20, 3), bytes.NewReader(data[:len(data)-1])),
		"wrong epoch": d.Install(at(20, 4), bytes.NewReader(data)),
		"empty":       d.Install(at(20, 3), bytes.NewReader(nil)),
	} {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if names, _ := fs.List("/d"); len(names) != 0 || len(d.List()) != 0 {
		t.Fatalf("unexpected remaining files: %v", names)
	}
	must(t, d.Install(at(20, 3), bytes.NewReader(data)))
	if got := readFile(t, fs, "/d/"+Name(at(20, 3))); !bytes.Equal(got, data) || ids(d) != "20-3" {
		t.Fatalf("installed %d of %d bytes, %s", len(got), len(data), ids(d))
	}
}

func TestExpire(t *testing.T) {
	const nowMs = 1_000_000
	size := func() int64 {
		d := openDir(t, vfs.NewMem())
		save(t, d, at(10, 1), 0)
		latest, _ := d.Latest()
		return latest.Size
	}()
	for _, tc := range []struct {
		name     string
		keep     Retention
		logBytes int64
		want     string
		logStart kafka.Offset
	}{
		{"within the limits", Retention{MaxBytes: 3*size + 10, MaxAgeMs: nowMs}, 10, "30-1 20-1 10-1", 0},
		{"no limits", Retention{MaxBytes: -1, MaxAgeMs: -1}, 1 << 40, "30-1 20-1 10-1", 0},
		{"one byte over the limit", Retention{MaxBytes: 3*size + 9, MaxAgeMs: nowMs}, 10, "30-1 20-1", 20},
		{"two snapshots over the limit", Retention{MaxBytes: 2*size - 1, MaxAgeMs: nowMs}, 0, "30-1", 30},
		{"the last snapshot is kept", Retention{MaxBytes: 1, MaxAgeMs: 0}, 1 << 40, "30-1", 30},
		{"oldest snapshot expired", Retention{MaxBytes: 1 << 40, MaxAgeMs: nowMs - 101}, 0, "30-1 20-1", 20},
		{"exactly at the age limit", Retention{MaxBytes: 1 << 40, MaxAgeMs: nowMs - 100}, 0, "30-1 20-1 10-1", 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := openDir(t, vfs.NewMem())
			save(t, d, at(10, 1), 100)
			save(t, d, at(20, 1), 200)
			save(t, d, at(30, 1), 300)
			var logStart kafka.Offset
			for range 10 {
				start, deleted, err := d.Expire(tc.keep, nowMs, tc.logBytes)
				must(t, err)
				if !deleted {
					break
				}
				logStart = start
			}
			if ids(d) != tc.want || logStart != tc.logStart {
				t.Errorf("got snapshots %s, log start %d; want %s, %d", ids(d), logStart, tc.want, tc.logStart)
			}
		})
	}
}

func TestLoadLatestFallsBack(t *testing.T) {
	truncate := func(t *testing.T, fs vfs.FS, id kafka.EpochOffset, cut int) {
		data := readFile(t, fs, "/d/"+Name(id))
		write(t, fs, "/d/"+Name(id), string(data[:len(data)-cut]))
	}
	prepare := func(t *testing.T) (vfs.FS, *Dir) {
		fs := vfs.NewMem()
		d := openDir(t, fs)
		save(t, d, at(10, 1), 1, "ten")
		save(t, d, at(20, 1), 2, "twenty")
		return fs, d
	}
	var seen []string
	load := func(_ kafka.EpochOffset, r *Reader) error {
		seen = nil
		for r.Next() {
			seen = append(seen, string(r.Value()))
		}
		return nil // LoadLatest checks the reader's error itself
	}
	t.Run("latest is truncated", func(t *testing.T) {
		fs, d := prepare(t)
		truncate(t, fs, at(20, 1), 3)
		id, ok, corrupt, err := d.LoadLatest(10, load)
		must(t, err)
		if id != at(10, 1) || !ok || len(corrupt) != 1 || !slices.Equal(seen, []string{"ten"}) {
			t.Fatalf("%+v, %v, %v, %v", id, ok, corrupt, seen)
		}
		if !strings.Contains(corrupt[0].Error(), Name(at(20, 1))) {
			t.Errorf("%v does not name the file", corrupt[0])
		}
		if _, err := fs.Stat("/d/" + Name(at(20, 1)) + ".damaged"); err != nil || ids(d) != "10-1" {
			t.Errorf("not set aside: %v, %s", err, ids(d))
		}
	})
	t.Run("older snapshot does not reach the log start", func(t *testing.T) {
		fs, d := prepare(t)
		truncate(t, fs, at(20, 1), 3)
		_, ok, corrupt, err := d.LoadLatest(15, load)
		if ok || len(corrupt) != 1 || !errors.Is(err, ErrNotFound) || !strings.Contains(err.Error(), "offset 15") {
			t.Fatalf("%v, %v, %v", ok, corrupt, err)
		}
	})
	t.Run("all corrupt, log starts at 0", func(t *testing.T) {
		fs, d := prepare(t)
		truncate(t, fs, at(20, 1), 3)
		truncate(t, fs, at(10, 1), 200)
		_, ok, corrupt, err := d.LoadLatest(0, load)
		if ok || len(corrupt) != 2 || err != nil {
			t.Fatalf("%v, %v, %v", ok, corrupt, err)
		}
	})
	t.Run("an error other than corruption", func(t *testing.T) {
		_, d := prepare(t)
		other := errors.New("other")
		_, ok, corrupt, err := d.LoadLatest(0, func(kafka.EpochOffset, *Reader) error { return other })
		if ok || len(corrupt) != 0 || !errors.Is(err, other) || ids(d) != "20-1 10-1" {
			t.Fatalf("%v, %v, %v, %s", ok, corrupt, err, ids(d))
		}
	})
}
