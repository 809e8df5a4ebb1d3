package metadata

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// TestExportOfAnImport checks that exporting an import reproduces the original log byte for byte, with the original controller's identity.
func TestExportOfAnImport(t *testing.T) {
	dirs := threeControllers(t)
	i := importer(t, 1, dirs...)
	if _, err := i.Run(); err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile(filepath.Join(dirs[2], nodedir.MetadataDir, "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	for node := 1; node <= 3; node++ {
		e := &Export{Source: i.MetadataLogDir, To: filepath.Join(t.TempDir(), "out"), NodeID: kafka.NodeID(node)}
		r, err := e.Run()
		if err != nil || r.DirectoryID != directoryID(node) || r.ClusterID != oldCluster || r.LastEpoch != 4 {
			t.Fatalf("%+v, %v", r, err)
		}
		s, err := readSource(e.To)
		if err != nil || s.meta.NodeID != kafka.NodeID(node) || s.meta.DirectoryID != directoryID(node) ||
			s.end != (kafka.EpochOffset{Offset: 7, Epoch: 4}) || s.highest != 4+epochMargin {
			t.Fatalf("%+v, %v", s, err)
		}
		if got, err := os.ReadFile(s.segments[0].path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got log\n%x\nwant\n%x (%v)", got, want, err)
		}
	}
}

func TestExportErrors(t *testing.T) {
	dirs := threeControllers(t)
	i := importer(t, 1, dirs...)
	if _, err := i.Run(); err != nil {
		t.Fatal(err)
	}
	full := t.TempDir()
	write(t, filepath.Join(full, "file"), nil)
	for _, c := range []struct {
		e    Export
		want string
	}{
		{Export{Source: dirs[0], To: t.TempDir(), NodeID: 1}, "is not a kvorum controller's"},
		{Export{Source: i.MetadataLogDir, To: t.TempDir(), NodeID: 9}, "node 9 is not one of the voters [1 2 3]"},
		{Export{Source: i.MetadataLogDir, To: full, NodeID: 1}, "must be an empty directory"},
	} {
		if _, err := c.e.Run(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v, want %q", c.e, err, c.want)
		}
		if _, err := os.Stat(filepath.Join(c.e.To, nodedir.MetadataDir)); err == nil {
			t.Errorf("%+v: the failed export wrote files", c.e)
		}
	}
}
