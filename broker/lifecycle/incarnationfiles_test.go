package lifecycle

import (
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"

	"kvorum/broker/incarnation"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// A directory whose disk failed may be missing data that was written to it. A broker that restarts in the same boot, with the disk working again,
// must not resume its incarnation, whether or not there is another directory to record the failure.
func TestAFailedDirectoryEndsTheIncarnation(t *testing.T) {
	for _, n := range []int{1, 2} {
		m := &IncarnationFiles{
			fs: vfs.Default, logger: slog.New(slog.NewTextHandler(io.Discard, nil)), now: incarnation.Record{
				ID: kafka.UUID{1}, Epoch: 7, Previous: kafka.NoBrokerEpoch,
			},
		}
		for i := range n {
			d := incarnation.Directory{Path: t.TempDir(), ID: kafka.DirectoryID{2, byte(i)}, Place: incarnation.Place{Boot: "this", Mount: 1}}
			m.dirs = append(m.dirs, d)
			m.now.Directories = append(m.now.Directories, d.ID)
		}
		all := slices.Clone(m.dirs)
		if err := m.write(func(*incarnation.Record) {}); err != nil {
			t.Fatal(err)
		}
		begin := func() incarnation.Start {
			var found []incarnation.Directory
			for _, d := range all {
				ReadIncarnationFile(&d)
				d.Place = incarnation.Place{Boot: "this", Mount: 1}
				found = append(found, d)
			}
			return incarnation.Begin(true, found, kafka.UUID{9})
		}
		if s := begin(); !s.Resumes() {
			t.Fatalf("%d directories: broker does not resume after a kill: %s", n, s.Reason)
		}
		m.DropDirectory(all[0].ID)
		if s := begin(); s.Resumes() {
			t.Errorf("%d directories: broker resumes after a directory failure", n)
		}
		if _, err := vfs.Default.Stat(filepath.Join(all[0].Path, sidecar.Incarnation.Name)); err == nil {
			t.Errorf("%d directories: the failed directory still has its incarnation file", n)
		}
	}
}
