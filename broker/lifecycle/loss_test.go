package lifecycle

import (
	"log/slog"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/incarnation"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

func TestALossSurvivesACrashBeforeTheRegistration(t *testing.T) {
	place := incarnation.Place{Boot: "this", Mount: 1}
	dir := incarnation.Directory{Path: t.TempDir(), ID: kafka.DirectoryID{2}, Place: place}
	old, fresh := kafka.UUID{1}, kafka.UUID{2}
	m, err := WriteIncarnationFiles(vfs.Default, incarnation.Start{ID: old, Epoch: 7, Previous: 3}, []incarnation.Directory{dir}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if !m.renew(fresh, "a", false) || m.renew(kafka.UUID{3}, "a", false) {
		t.Fatal("one new incarnation must cover all logs that have not been served")
	}
	// A late response to the old incarnation and the request for controlled shutdown do not change the outcome.
	if m.registered(old, 7); m.recordShutdown() != nil || !m.LossPending() {
		t.Fatal("the loss is no longer pending")
	}
	ReadIncarnationFile(&dir)
	dir.Place = place
	if s := incarnation.Begin(true, []incarnation.Directory{dir}, kafka.UUID{9}); s.ID != fresh || s.Resumes() || s.Previous != kafka.NoBrokerEpoch {
		t.Errorf("the next start is %+v, want an unclean registration", s)
	}
	if m.registered(fresh, 11); m.LossPending() || !m.renew(kafka.UUID{4}, "a", true) {
		t.Error("a loss after the registration needs another incarnation")
	}
}

func TestUnflushedTopicsAreRememberedUntilTheControllersKnowOfTheirLoss(t *testing.T) {
	dir := incarnation.Directory{Path: t.TempDir(), ID: kafka.DirectoryID{2}, Place: incarnation.Place{Boot: "this"}}
	start, process := incarnation.Start{ID: kafka.UUID{1}, Epoch: 7, Previous: 3}, byte(1)
	run := func() *IncarnationFiles {
		m, err := WriteIncarnationFiles(vfs.Default, start, []incarnation.Directory{dir}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	kill := func() {
		place := dir.Place
		ReadIncarnationFile(&dir)
		dir.Place = place
		process++
		start = incarnation.Begin(true, []incarnation.Directory{dir}, kafka.UUID{process})
	}
	run().RecordUnflushed([]string{"lazy"})
	for range 2 { // The second process is killed before it has registered.
		if kill(); !start.Interim() || start.Previous != 7 || !start.MayHaveLost("lazy") || start.MayHaveLost("flushed") {
			t.Fatalf("got %+v, want a start that may have lost only the topic lazy", start)
		}
		if m := run(); !m.LossPending() || m.renew(kafka.UUID{9}, "lazy", false) {
			t.Fatal("the pending registration must cover a loss in the topic lazy")
		}
	}
	m := run()
	m.RecordUnflushed([]string{"later"})
	m.registered(start.ID, 11)
	if kill(); start.Previous != 11 || start.MayHaveLost("lazy") || !start.MayHaveLost("later") {
		t.Errorf("got %+v, want a start that may have lost only the topic later", start)
	}
}

// The earlier epoch would make the controllers take the directory for an outdated copy.
func TestRegistrationThatCannotBeWrittenLeavesNoEarlierEpoch(t *testing.T) {
	dir := incarnation.Directory{Path: t.TempDir(), ID: kafka.DirectoryID{2}}
	start := incarnation.Start{ID: kafka.UUID{1}, Epoch: kafka.NoBrokerEpoch, Previous: 3}
	m, err := WriteIncarnationFiles(vfs.Default, start, []incarnation.Directory{dir}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	m.fs = errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate {
			return syscall.ENOSPC
		}
		return nil
	}))
	m.registered(start.ID, 7)
	if ReadIncarnationFile(&dir); dir.Record != nil {
		t.Errorf("the directory still has the record %+v", dir.Record)
	}
}
