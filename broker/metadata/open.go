package metadata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"kvorum/broker/metadata/core"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/security/link"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// Config configures a Fetcher.
type Config struct {
	// Node is the node's configuration. Node.Broker must not be nil.
	Node      *config.Node
	ClusterID string
	Quorum    core.Quorum
	// Link holds the options for connections to controllers.
	Link link.Options
	// Disk monitors the disk that holds the metadata log directory. The caller runs it.
	Disk *diskspace.Disk
	// Learned is called for each new leader of the quorum.
	Learned func(core.Leader)
	// Contact is called with the high watermark in each response of the active controller, and the time at which the request was sent. It may be nil.
	Contact func(sent time.Time, end kafka.Offset)
	// Successor is called while a controller's response is overdue. It may be nil.
	Successor Successor
	// OnFailure is metadatalog.Options.OnFailure.
	OnFailure func(error)
	Logger    *slog.Logger
}

// Successor waits until it finds a leader whose address is not silent and whose epoch is greater than after. It returns false if ctx is done first.
type Successor func(ctx context.Context, silent kafka.Endpoint, after kafka.LeaderEpoch) (core.Leader, bool)

// Open opens this broker's copy of the metadata log. The caller must Close it.
func Open(cfg Config) (*Fetcher, error) {
	dir := filepath.Join(cfg.Node.MetadataLogDir, nodedir.MetadataDir)
	store, err := metadatalog.Open(filepath.Join(dir, nodedir.StoreDir), metadatalog.Options{
		Log: cfg.Logger, WaitForSpace: cfg.Disk.WaitToRetry, Verify: true, OnFailure: cfg.OnFailure,
	})
	if err != nil {
		return nil, err
	}
	snapshots, err := snapshot.OpenDir(vfs.WithNoSpaceRetry(vfs.Default, cfg.Disk.WaitToRetry), dir)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	meta, err := nodedir.ReadMeta(cfg.Node.MetadataLogDir)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	promise, err := readPromise(dir) // OpenDir has made the name of the file durable.
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	brokerCfg, metadataCfg := cfg.Node.Broker, cfg.Node.Metadata
	cfg.Link.ClientID = fmt.Sprintf("raft-client-%d", cfg.Node.ID)
	f := &Fetcher{
		core: core.New(core.Config{
			Self: cfg.Node.ID, ClusterID: cfg.ClusterID, Directory: meta.DirectoryID, Quorum: cfg.Quorum,
			MaxBytes: brokerCfg.FetchBytes, SnapshotBytes: brokerCfg.SnapshotBytes, BackoffMs: max(1, brokerCfg.MetadataBackoff.Milliseconds()),
		}, store.EndOffset(), store.LastEpoch()),
		quorum: cfg.Quorum, link: cfg.Link, timeout: max(brokerCfg.MetadataTimeout, 2*core.MaxWaitMs*time.Millisecond),
		learned: cfg.Learned, contact: cfg.Contact, successor: cfg.Successor, logger: cfg.Logger,
		dir: dir, store: store, snapshots: snapshots, disk: cfg.Disk, applied: &appliedLog{Store: store},
		snapshotBytes: metadataCfg.SnapshotBytes, snapshotInterval: metadataCfg.SnapshotInterval, snapshotAt: time.Now(),
		jumps:     clock.NewJumpMeter(),
		retention: snapshot.Retention{MaxBytes: metadataCfg.RetentionBytes, MaxAgeMs: metadataCfg.Retention.Milliseconds()},
		caughtUp:  make(chan struct{}), following: make(chan struct{}), unreachable: make(chan struct{}), silent: map[kafka.Endpoint]bool{},
	}
	if brokerCfg.ServeWithoutQuorum {
		f.peers = func(im *image.Image) []kafka.Endpoint {
			return peerEndpoints(im, kafka.BrokerID(cfg.Node.ID), brokerCfg.InterBroker)
		}
	}
	f.applied.reached.Publish(new(kafka.Offset))
	f.promise.Store(promise)
	if err := f.readHistory(); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	f.loader = loader.New(loader.Options{Log: f.applied, Snapshots: snapshots, Observe: f.observe})
	return f, nil
}

// peerEndpoints returns the endpoints of the named listener on all other brokers in im.
func peerEndpoints(im *image.Image, self kafka.BrokerID, listener string) (out []kafka.Endpoint) {
	for b := range im.Brokers() {
		if at, ok := b.Endpoint(listener); ok && b.ID != self {
			out = append(out, at)
		}
	}
	return out
}
