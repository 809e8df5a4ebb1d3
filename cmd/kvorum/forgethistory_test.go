package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/metadatalog/nodedir"
)

func TestForgetHistoryNamesAFileAndARemainingMetadataLog(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t)
	c.Stop(1)
	forget := func(path string) (int, string) {
		r := kvorum(t, "storage", "forget-history", path, "--yes")
		return r.code, r.stderr
	}
	if code, text := forget(filepath.Join(c.dir, nodedir.MetaFile)); code != exit.Failure || !strings.Contains(text, "is a file, not a log directory") {
		t.Errorf("a file: status %d, %s", code, text)
	}
	metadataLog := filepath.Join(c.dir, nodedir.MetadataDir)
	for range 2 { // The second run finds no history in the journal.
		if code, text := forget(c.dir); code != exit.OK || !strings.Contains(text, metadataLog) {
			t.Errorf("with the metadata log: status %d, %s", code, text)
		}
	}
	if err := os.RemoveAll(metadataLog); err != nil {
		t.Fatal(err)
	}
	if code, text := forget(c.dir); code != exit.OK || text != "" {
		t.Errorf("without the metadata log: status %d, %s", code, text)
	}
}
