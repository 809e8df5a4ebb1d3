package node_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/metadatalog/nodedir"
	"kvorum/node"
)

func TestCombinedNodeRejectsAnOldCopyOfItsMetadataLog(t *testing.T) {
	cfg := combined(t)
	log, old := filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir), filepath.Join(t.TempDir(), "old")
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
