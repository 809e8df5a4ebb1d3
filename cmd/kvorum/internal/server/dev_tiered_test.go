package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDevTieredStorage(t *testing.T) {
	f := devFlags{listen: loopback, port: 9092, controllerPort: 9093, dir: filepath.Join(t.TempDir(), "a b#c"), tiered: localStore}
	cfg, err := f.node()
	if err != nil {
		t.Fatal(err)
	}
	want := filepath.Join(f.dir, "remote")
	if _, err := os.Stat(want); err != nil || cfg.Broker.Remote.Store.Directory != want || len(cfg.WithoutEffect) > 0 {
		t.Errorf("store %s, ignored configs %v, error %v", cfg.Broker.Remote.Store, cfg.WithoutEffect, err)
	}
	f.tiered = "s3://bucket/dev/?endpoint=http://127.0.0.1:9000"
	if cfg, err := f.node(); err != nil || cfg.Broker.Remote.Store.String() != f.tiered {
		t.Errorf("%s is not used: %v", f.tiered, err)
	}
	f.tiered = "/tmp/remote"
	if _, err := f.node(); err == nil || !strings.HasPrefix(err.Error(), "invalid --tiered-storage: ") {
		t.Errorf("got %v", err)
	}
}
