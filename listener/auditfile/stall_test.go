package auditfile

import (
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/config"
	"kvorum/listener"
)

func TestStalledFileIsReportedAndDoesNotBlockShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := make(chan error)
		defer close(results)
		trail := newTrail(&config.Audit{}, 1, func([]byte) ([]byte, error) { return nil, <-results }, fileMetrics, slog.New(slog.DiscardHandler))
		trail.uninterruptible = true
		defer trail.Close()
		time.Sleep(2 * stallTimeout)
		if found := (Trails{trail, nil}).Problems(1); len(found) != 1 || found[0].Fails() {
			t.Errorf("got %v, want a warning", found)
		}
		for i := range 2000 {
			trail.Record(listener.AuditEvent{Kind: listener.AuditLogins, Outcome: "ok", ClientID: strconv.Itoa(i)})
		}
		if found := (Trails{trail}).Problems(1); len(found) != 1 || !found[0].Fails() {
			t.Errorf("after events were lost: got %v, want a failure", found)
		}
	})
}
