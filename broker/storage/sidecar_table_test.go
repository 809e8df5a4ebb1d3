package storage_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/diskspace"
	"kvorum/metadatalog/nodedir"
)

func TestPageDescribesEveryKindOfFile(t *testing.T) {
	const page = "../../docs/internals/formats/broker-files.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var described, defined []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|( [^|]+ \\|){5}$").FindAllStringSubmatch(string(text), -1) {
		described = append(described, row[1])
	}
	for _, f := range sidecar.All {
		defined = append(defined, f.Name)
	}
	if !slices.Equal(described, defined) {
		t.Errorf("%s has complete rows for %q, want %q", page, described, defined)
	}
}

func TestEntriesAreConsistent(t *testing.T) {
	for _, f := range sidecar.All {
		if found := sidecar.Find(f.At(7)); found != f {
			t.Errorf("%s is not recognized as %s", f.At(7), f.Name)
		}
		if strings.HasSuffix(f.Name, ".deleted") {
			t.Errorf("%s: the name invites the deletion of a file that is in use", f.Name)
		}
	}
}

// Packages in lower layers cannot import the table.
func TestTableHasTheFilesOfLowerLayers(t *testing.T) {
	if sidecar.Find(diskspace.ReserveFile) != sidecar.Reserve || sidecar.Find(nodedir.RestoreFile) != sidecar.Restored {
		t.Errorf("the table lacks %s or %s", diskspace.ReserveFile, nodedir.RestoreFile)
	}
}

// Each kind of file can be lost or outdated on its own, so new state belongs in the manifest or the journal.
func TestNoKindOfFileIsAdded(t *testing.T) {
	if limit := 12; len(sidecar.All) > limit {
		t.Errorf("the table has %d kinds of files, want at most %d", len(sidecar.All), limit)
	}
}
