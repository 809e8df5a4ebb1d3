package node_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/metadatalog/nodedir"
	"kvorum/node"
)

func TestCombinedNodeRejectsAnOldCopyOfItsMetadataLog(t *testing.T) {
	t.Parallel()
	cfg := combined(t)
	checkRestoreIsRejected(t, cfg, filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir))
}

// The mark in the first log directory can be neither read nor written.
func TestCombinedNodeRejectsAnOldCopyOfItsMetadataVolume(t *testing.T) {
	t.Parallel()
	failed := t.TempDir()
	cfg := combined(t, "metadata.log.dir="+filepath.Join(t.TempDir(), "metadata"), "log.dirs="+failed+","+t.TempDir())
	if err := os.Mkdir(filepath.Join(failed, "kvorum-journal"), 0o755); err != nil {
		t.Fatal(err)
	}
	checkRestoreIsRejected(t, cfg, cfg.MetadataLogDir)
}

// checkRestoreIsRejected runs a node twice, and then replaces the directory log with its copy from the first run.
func checkRestoreIsRejected(t *testing.T, cfg *config.Node, log string) {
	t.Helper()
	old := filepath.Join(t.TempDir(), "old")
	_, stop := runNode(t, cfg)
	if err := errors.Join(stop(), os.CopyFS(old, os.DirFS(log))); err != nil {
		t.Fatal(err)
	}
	_, stop = runNode(t, cfg)
	if err := errors.Join(stop(), os.RemoveAll(log), os.Rename(old, log)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := node.Run(ctx, cfg, node.Options{Logger: slog.New(slog.DiscardHandler), Ready: func(node.Serving) { cancel() }})
	if err == nil || !strings.Contains(err.Error(), "restored from an old copy") {
		t.Errorf("the node started on an old metadata log: %v", err)
	}
}
