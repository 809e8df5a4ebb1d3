package logdirs

import (
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
)

func TestOnlyADirectoryWithLogsInsistsOnItsHistory(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a"))
	own := historyid.Copy{History: historyid.History{ID: kafka.UUID{1}}, End: 50}
	d.SetHistory(own)
	if got := d.Histories(); len(got) != 0 {
		t.Errorf("without a log: got %v", got)
	}
	mustCreate(t, d, part("t", 0))
	if got := d.Histories()["/a"]; got.String() != own.String() {
		t.Errorf("got %v, want %v", got, own)
	}
}
