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
	"kvorum/metadatalog/loader"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/link"
	"kvorum/snapshot"
)

// Config is what a Fetcher is made of.
type Config struct {
	// Node is the configuration; its Broker is not nil.
	Node      *config.Node
	ClusterID string
	Quorum    core.Quorum
	// Link is how to speak to controllers.
	Link link.Options
	// Disk is that of Node's directory for the metadata log. Its owner runs it.
	Disk *diskspace.Disk
	// Learned is told each new leader of the quorum.
	Learned func(core.Leader)
	// Successor is asked while a controller's answer is overdue; may be nil.
	Successor Successor
	Logger    *slog.Logger
}

// Successor waits until a leader is known that is not at silent and whose epoch is above after;
// false if it finds none before ctx ends.
type Successor func(ctx context.Context, silent kafka.Endpoint, after kafka.LeaderEpoch) (core.Leader, bool)

// Open opens this broker's copy of the metadata log. The caller must Close it.
func Open(cfg Config) (*Fetcher, error) {
	dir := filepath.Join(cfg.Node.MetadataLogDir, nodedir.MetadataDir)
	store, err := metadatalog.Open(filepath.Join(dir, nodedir.StoreDir), metadatalog.Options{Log: cfg.Logger, NoRoom: cfg.Disk.NoRoom})
	if err != nil {
		return nil, err
	}
	snapshots, err := snapshot.OpenDir(vfs.Patient(vfs.Default, cfg.Disk.NoRoom), dir)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	meta, err := nodedir.ReadMeta(cfg.Node.MetadataLogDir)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	promise, err := readPromise(dir)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	own, kept := cfg.Node.Broker, cfg.Node.Metadata
	cfg.Link.ClientID = fmt.Sprintf("raft-client-%d", cfg.Node.ID)
	f := &Fetcher{
		core: core.New(core.Config{
			Self: cfg.Node.ID, ClusterID: cfg.ClusterID, Directory: meta.DirectoryID, Quorum: cfg.Quorum,
			MaxBytes: own.FetchBytes, SnapshotBytes: own.SnapshotBytes, BackoffMs: max(1, own.MetadataBackoff.Milliseconds()),
		}, store.EndOffset(), store.LastEpoch()),
		quorum: cfg.Quorum, link: cfg.Link, timeout: max(own.MetadataTimeout, 2*core.MaxWaitMs*time.Millisecond),
		learned: cfg.Learned, successor: cfg.Successor, logger: cfg.Logger,
		dir: dir, store: store, snapshots: snapshots, disk: cfg.Disk, applied: &appliedLog{Store: store, changed: make(chan struct{})},
		snapshotBytes: kept.SnapshotBytes, retention: snapshot.Retention{MaxBytes: kept.RetentionBytes, MaxAgeMs: kept.Retention.Milliseconds()},
		steady:   clock.SteadyFrom(time.Now()),
		caughtUp: make(chan struct{}), following: make(chan struct{}), unreachable: make(chan struct{}), silent: map[kafka.Endpoint]bool{},
	}
	if own.ServeWithoutQuorum {
		f.peers = func(im *image.Image) []kafka.Endpoint {
			return peerEndpoints(im, kafka.BrokerID(cfg.Node.ID), own.InterBroker)
		}
	}
	f.promise.Store(promise)
	f.loader = loader.New(loader.Options{Log: f.applied, Snapshots: snapshots, Observe: f.observe})
	return f, nil
}

// peerEndpoints are the listeners of the other brokers that an image knows, by the name of
// the listener.
func peerEndpoints(im *image.Image, self kafka.BrokerID, listener string) (out []kafka.Endpoint) {
	for b := range im.Brokers() {
		if at, ok := b.Endpoint(listener); ok && b.ID != self {
			out = append(out, at)
		}
	}
	return out
}
