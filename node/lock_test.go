package node_test

import (
	"path/filepath"
	"testing"

	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

func TestControllerOnlyNodeLocksItsDirectoryWhileItRuns(t *testing.T) {
	t.Parallel()
	cfg := combined(t)
	cfg.Broker = nil
	tryLock := func() error {
		lock, err := vfs.Default.Lock(filepath.Join(cfg.MetadataLogDir, nodedir.LockFile))
		if err != nil {
			return err
		}
		return lock.Close()
	}
	_, stop := runNode(t, cfg)
	if tryLock() == nil {
		t.Error("the directory of a running controller is not locked")
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := tryLock(); err != nil {
		t.Errorf("the directory of a stopped controller is locked: %v", err)
	}
}
