package node_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/metadatalog/nodedir"
)

func TestDeletedMetadataLogIsReportedOverHTTP(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	cfg := combined(t)
	cfg.MetricsListener = &config.Endpoint{Host: "127.0.0.1"}
	at, stop := runNode(t, cfg)
	// The running node can add a file before the directory itself is removed.
	dir := filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir)
	for err := os.RemoveAll(dir); err != nil; err = os.RemoveAll(dir) {
		if !clock.Sleep(ctx, time.Millisecond) {
			t.Fatal(err)
		}
	}
	for clock.Sleep(ctx, 20*time.Millisecond) {
		if _, body := get(ctx, t, at.HTTP, "/health"); strings.Contains(body, ".checkpoint") && strings.Contains(body, `"active":false`) {
			break
		}
	}
	if status, body := get(ctx, t, at.HTTP, "/ready"); status != http.StatusServiceUnavailable || !strings.Contains(body, "was deleted or replaced") {
		t.Errorf("/ready returned %d: %s", status, body)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}
