package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"kvorum/broker"
	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/metadatalog/nodedir"
)

// DiskLimits returns the free space limits for each log directory's disk.
func DiskLimits(node *config.Node) diskspace.Limits {
	return diskspace.Limits{MinFree: node.DiskMinFree, Reserve: node.DiskReserve}
}

// openDisk opens the disk space monitor for the metadata log's disk.
func openDisk(node *config.Node, logger *slog.Logger) (*diskspace.Disk, error) {
	dir := node.MetadataLogDir
	if node.Controller {
		if _, err := readIdentity(node); err != nil && !errors.Is(err, nodedir.ErrCorrupt) {
			return nil, err
		}
		dir = filepath.Join(dir, nodedir.MetadataDir)
	}
	return diskspace.Open(dir, diskspace.Options{Limits: DiskLimits(node), StallTimeout: node.DiskStallTimeout, Logger: logger})
}

// reclaimDiskSpace removes a broker's deleted logs if the metadata log's disk is low on space. The broker would remove them after a delay, but it
// cannot start until that disk has free space.
func reclaimDiskSpace(node *config.Node, disk *diskspace.Disk, logger *slog.Logger) {
	if node.Broker == nil || disk.Status().State == diskspace.Enough {
		return
	}
	broker.RemoveDeleted(node.LogDirs, disk, logger)
	disk.Refresh()
}

// closeTimeout returns how long a stopping node may take to close its files while the metadata log's disk is full. A broker gets longer, because its
// other disks may have free space.
func closeTimeout(node *config.Node) time.Duration {
	if node.Broker == nil {
		return time.Second
	}
	return 10 * time.Second
}

// runUnlessStalled calls run while it monitors the disk. If ctx is canceled while writes are blocked on a full disk, it returns without waiting for
// run so that the process can exit. That is as safe as a kill, because all acknowledged writes are on disk.
func runUnlessStalled(ctx context.Context, disk *diskspace.Disk, timeout time.Duration, run func(context.Context) error) error {
	watch, stop := context.WithCancel(context.WithoutCancel(ctx))
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		_ = disk.Run(watch) // returns only when watch is canceled
	}()
	defer func() {
		stop()
		<-watched
	}()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(timeout):
		}
		if s := disk.Refresh(); s.Stalled {
			return fmt.Errorf("stopped without closing the metadata log (no data is lost): %s", s.Problem())
		}
	}
}
