package metadatalog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

const (
	goldenLogs  = "../protocol/batch/testdata/golden"
	firstLog    = "00000000000000000000.log"
	firstIndex  = "00000000000000000000.index"
	firstTime   = "00000000000000000000.timeindex"
	epochsFile  = "leader-epoch-checkpoint"
	topicIDFile = "partition.metadata"
)

var goldenNames = []string{"3.9.2-main", "3.9.2-old", "4.3.1-main", "4.3.1-old", "4.3.1-small"}

func goldenLog(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(goldenLogs, name, firstLog))
	must(t, err)
	return data
}

// appendSegment appends the batches of a segment file, up to the first error.
func appendSegment(s *Store, r io.Reader) error {
	for b, err := range Batches(r) {
		if err == nil {
			err = s.Append(Append{Batches: b})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func imported(t testing.TB, fs vfs.FS, data []byte) *Store {
	t.Helper()
	s := open(t, fs, "/store")
	must(t, appendSegment(s, bytes.NewReader(data)))
	return s
}

func exportDir(t testing.TB, s *Store, dir string, segmentBytes int64) {
	t.Helper()
	v, err := s.View()
	must(t, err)
	must(t, v.ExportDir(s.opts.FS, dir, segmentBytes))
	must(t, v.Close())
}

// TestGoldenRoundTrip imports a log written by Apache Kafka, exports it again, and checks that the files are byte-for-byte identical.
func TestGoldenRoundTrip(t *testing.T) {
	for _, name := range goldenNames {
		t.Run(name, func(t *testing.T) {
			data := goldenLog(t, name)
			dir := filepath.Join(t.TempDir(), "out")
			s, err := Open(filepath.Join(t.TempDir(), "store"), Options{})
			must(t, err)
			defer s.Close()
			must(t, appendSegment(s, bytes.NewReader(data)))
			exportDir(t, s, dir, 0)
			checkEpochs(t, s, filepath.Join("testdata/golden", name, epochsFile))
			for _, file := range []string{firstLog, firstIndex, firstTime, topicIDFile} {
				want := data
				if file != firstLog {
					want, err = os.ReadFile(filepath.Join("testdata/golden", name, file))
					must(t, err)
				}
				got, err := os.ReadFile(filepath.Join(dir, file))
				must(t, err)
				if name != "4.3.1-small" && filepath.Ext(file) != ".log" && file != topicIDFile {
					// Apache Kafka was restarted within this segment, which changes how it indexes. Compare only the entries from before the restart.
					got, want = got[:4*entryBytes(file)], want[:4*entryBytes(file)]
				}
				if !bytes.Equal(got, want) {
					t.Errorf("%s: got %d bytes, Apache Kafka's file has %d\n%x\n%x", file, len(got), len(want), head(got), head(want))
				}
			}
		})
	}
}

func entryBytes(file string) int {
	if file == firstTime {
		return 12
	}
	return 8
}

// checkEpochs compares the store's epochs with Apache Kafka's leader-epoch-checkpoint. If Apache Kafka had advanced its log start offset, its first
// epoch starts there.
func checkEpochs(t *testing.T, s *Store, file string) {
	t.Helper()
	want, err := os.ReadFile(file)
	must(t, err)
	var version, count, epoch int
	var start kafka.Offset
	_, err = fmt.Sscanf(string(want), "%d\n%d\n%d %d\n", &version, &count, &epoch, &start)
	must(t, err)
	must(t, s.TrimTo(start))
	var got bytes.Buffer
	must(t, writeEpochs(&got, s.Epochs()))
	if got.String() != string(want) {
		t.Errorf("got epochs\n%s, want Apache Kafka's\n%s", got.String(), want)
	}
}

func head(b []byte) []byte { return b[:min(len(b), 120)] }

// TestSegmentsInOrder exports a log as several segments and imports them in order.
func TestSegmentsInOrder(t *testing.T) {
	data := goldenLog(t, "4.3.1-main")
	fs := vfs.NewMem()
	s := imported(t, fs, data)
	exportDir(t, s, "/out", 5000)
	names, err := fs.List("/out")
	must(t, err)
	slices.Sort(names)
	again := open(t, vfs.NewMem(), "/store")
	segments, total := 0, 0
	for _, name := range names {
		if filepath.Ext(name) != ".log" {
			continue
		}
		segments++
		if want := fmt.Sprintf("%020d.log", again.EndOffset()); name != want {
			t.Fatalf("segment %s, want %s", name, want)
		}
		f, err := fs.Open(fs.PathJoin("/out", name))
		must(t, err)
		info, err := f.Stat()
		must(t, err)
		if info.Size() > 5000 {
			t.Errorf("%s has %d bytes", name, info.Size())
		}
		total += int(info.Size())
		must(t, appendSegment(again, f))
		must(t, f.Close())
	}
	if segments < 5 || total != len(data) {
		t.Fatalf("%d segments, %d of %d bytes", segments, total, len(data))
	}
	if !slices.Equal(again.Epochs(), s.Epochs()) || again.EndOffset() != s.EndOffset() {
		t.Fatalf("epochs %v, want %v", again.Epochs(), s.Epochs())
	}
}

func TestExportStartsAfterSnapshot(t *testing.T) {
	data := goldenLog(t, "4.3.1-main")
	var at kafka.EpochOffset
	var tail []byte
	for v, err := range batch.All(data) {
		must(t, err)
		if at.Offset < 300 {
			at = kafka.EpochOffset{Offset: v.EndOffset(), Epoch: v.Epoch()}
			continue
		}
		tail = append(tail, v...)
	}
	s := open(t, vfs.NewMem(), "/store")
	must(t, s.Reset(at, 0, nil))
	must(t, appendSegment(s, bytes.NewReader(tail)))
	exportDir(t, s, "/out", 0)
	f, err := s.opts.FS.Open(fmt.Sprintf("/out/%020d.log", at.Offset))
	must(t, err)
	defer f.Close()
	if got, err := io.ReadAll(f); err != nil || !bytes.Equal(got, tail) {
		t.Fatalf("exported bytes differ: %v", err)
	}
}

// TestTornTail checks that a truncated or corrupt tail is reported as torn, but corruption in the middle is not.
func TestTornTail(t *testing.T) {
	data := goldenLog(t, "3.9.2-old")
	var lastStart int
	var last batch.View
	for v, err := range batch.All(data) {
		must(t, err)
		lastStart, last = lastStart+len(last), v
	}
	change := func(at int) []byte { b := bytes.Clone(data); b[at] ^= 1; return b }
	zeroes := append(bytes.Clone(data), make([]byte, 100_000)...)
	for _, tc := range []struct {
		name     string
		data     []byte
		offset   kafka.Offset
		position int
	}{
		{"last byte missing", data[:len(data)-1], last.BaseOffset(), lastStart},
		{"only the header", data[:lastStart+batch.HeaderSize], last.BaseOffset(), lastStart},
		{"one byte of the header", data[:lastStart+1], last.BaseOffset(), lastStart},
		{"last checksum wrong", change(len(data) - 1), last.BaseOffset(), lastStart},
		{"zeroes at the end", zeroes, last.EndOffset(), len(data)},
		{"few zeroes at the end", zeroes[:len(data)+20], last.EndOffset(), len(data)},
		{"nothing but zeroes", make([]byte, 4096), 0, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := open(t, vfs.NewMem(), "/store")
			err := appendSegment(s, bytes.NewReader(tc.data))
			var torn *TornError
			if !errors.As(err, &torn) || torn.Offset != tc.offset || torn.Position != int64(tc.position) {
				t.Fatalf("got %v, want a torn tail at offset %d, byte %d", err, tc.offset, tc.position)
			}
			if s.EndOffset() != tc.offset {
				t.Fatalf("imported up to %d", s.EndOffset())
			}
		})
	}
	for name, bad := range map[string][]byte{
		"changed bit in the middle": change(lastStart - 5),
		"zeroes in the middle":      append(zeroes[:len(data)+200:len(data)+200], 1),
		"huge length, then more":    append(bytes.Clone(data), append(hugeHeader(), 1)...),
	} {
		var torn *TornError
		err := appendSegment(open(t, vfs.NewMem(), "/store"), bytes.NewReader(bad))
		if err == nil || errors.As(err, &torn) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := appendSegment(imported(t, vfs.NewMem(), data), bytes.NewReader(data)); !errors.Is(err, ErrNotContiguous) {
		t.Errorf("the same segment twice: %v", err)
	}
}

// hugeHeader declares a batch of 2 GiB.
func hugeHeader() []byte {
	b := bytes.Clone(someBatch(0, 1, 1)[:batch.HeaderSize])
	copy(b[8:], []byte{0x7f, 0xff, 0xff, 0xff})
	return b
}

func TestExportDirRejectsExistingDirectory(t *testing.T) {
	fs := vfs.NewMem()
	s := imported(t, fs, goldenLog(t, "3.9.2-old"))
	must(t, fs.MkdirAll("/out", 0o755))
	v, err := s.View()
	must(t, err)
	defer v.Close()
	if err := v.ExportDir(fs, "/out", 0); err == nil {
		t.Fatal("ExportDir accepted an existing directory")
	}
}

func FuzzSegmentReader(f *testing.F) {
	data := goldenLog(f, "3.9.2-old")
	f.Add(data[:3000])
	f.Add(append(someBatch(0, 1, 2), make([]byte, 100)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		in := &segmentReader{in: bytes.NewReader(data)}
		var dst bytes.Buffer
		for {
			if err := in.next(&dst); err != nil {
				break
			}
		}
		if !bytes.HasPrefix(data, dst.Bytes()) || in.position != int64(dst.Len()) {
			t.Fatalf("read %d bytes that are not a prefix of the segment", dst.Len())
		}
	})
}
