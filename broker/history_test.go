package broker

import (
	"errors"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
)

// Each step starts a broker after a power loss, and gives it the first image of some controllers.
func TestLogsFollowOnlyTheirOwnHistory(t *testing.T) {
	founded, empty := historyid.History{ID: kafka.UUID{1}, Since: 10}, historyid.History{ID: kafka.UUID{2}, Since: 10}
	recovered := founded.Successor(kafka.UUID{3}, 1000, nil)
	mem := pebblevfs.NewCrashableMem()
	if err := errors.Join(mem.MkdirAll("/a/orders-0", 0o755), vfs.SyncDir(mem, "/a"), vfs.SyncDir(mem, "/")); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name          string
		history       historyid.History
		forget, admit bool
	}{
		{name: "the first quorum", history: founded, admit: true},
		{name: "controllers that started empty", history: empty},
		{name: "controllers without an ID", admit: true},
		{name: "the empty controllers again", history: empty},
		{name: "a recovery", history: recovered, admit: true},
		{name: "the controllers before the recovery", history: founded},
		{name: "the empty controllers on request", history: empty, forget: true, admit: true},
	} {
		mem = mem.CrashClone(pebblevfs.CrashCloneCfg{})
		if step.forget {
			if err := logdirs.ForgetHistory(mem, "/a"); err != nil {
				t.Fatal(err)
			}
		}
		dirs, err := logdirs.Open(logdirs.Options{FS: mem, Directories: []logdirs.Directory{{Path: "/a"}}, OpenFiles: 8, Clock: clock.System})
		if err != nil {
			t.Fatal(err)
		}
		delta := image.NewDelta(image.Empty())
		if err := delta.Replay(step.history.Record().Record); err != nil {
			t.Fatal(err)
		}
		guard := historyGuard{dirs: dirs}
		if err := guard.admit(nil, delta.Apply(image.Position{Offset: 2000})); (err == nil) != step.admit {
			t.Errorf("%s: got %v, want admitted: %t", step.name, err, step.admit)
		}
	}
}
