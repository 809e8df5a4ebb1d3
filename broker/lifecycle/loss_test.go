package lifecycle

import (
	"log/slog"
	"testing"

	"kvorum/broker/incarnation"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

func TestALossSurvivesACrashBeforeTheRegistration(t *testing.T) {
	place := incarnation.Place{Boot: "this"}
	dir := incarnation.Directory{Path: t.TempDir(), ID: kafka.DirectoryID{2}, Place: place}
	old, fresh := kafka.UUID{1}, kafka.UUID{2}
	m, err := WriteIncarnationFiles(vfs.Default, incarnation.Start{ID: old, Epoch: 7, Previous: 3}, []incarnation.Directory{dir}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if !m.renew(fresh, false) || m.renew(kafka.UUID{3}, false) {
		t.Fatal("one new incarnation must cover all logs that have not been served")
	}
	// A late response to the old incarnation and the request for controlled shutdown do not change the outcome.
	if m.registered(old, 7) != nil || m.recordShutdown() != nil || !m.LossPending() {
		t.Fatal("the loss is no longer pending")
	}
	ReadIncarnationFile(&dir)
	dir.Place = place
	if s := incarnation.Begin(true, []incarnation.Directory{dir}, kafka.UUID{9}); s.ID != fresh || s.Resumes() || s.Previous != kafka.NoBrokerEpoch {
		t.Errorf("the next start is %+v, want an unclean registration", s)
	}
	if m.registered(fresh, 11) != nil || m.LossPending() || !m.renew(kafka.UUID{4}, true) {
		t.Error("a loss after the registration needs another incarnation")
	}
}
