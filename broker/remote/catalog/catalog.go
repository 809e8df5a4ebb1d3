// Package catalog gives a broker the catalog of all remote segments in the cluster. It reads every partition of __remote_log_metadata from that partition's
// leader, which may be an Apache Kafka broker, folds the records into one [core.Catalog] for each tiered partition, and writes new records with acks=all.
//
//	image ─▶ Run ─▶ one fetcher for each leader ─▶ one shard for each metadata partition ─▶ View, Version
//	                                                  ▲               │
//	Append ─▶ Produce, Sync ─▶ ListOffsets ─▶ wait ───┘               └─▶ checkpoint file
//
// # Incomplete catalogs
//
// A metadata partition is incomplete if its fold may differ from what was committed. View then serves what is known, Sync fails with [ErrIncomplete], and
// Problems reports the cause. The other metadata partitions are not affected.
//
//   - Lost records: the offsets have a gap, the leader has truncated records that this broker had read, or the topic was created again. The checkpoint
//     preserves this state across restarts.
//   - Skipped records: a value cannot be decoded, a batch is too large to decompress, a record is in the wrong metadata partition, or the catalog has
//     reached its size limit. The checkpoint stays before such a record, so a later release reads it again.
//
// Both states last until the operator accepts them (Config.AcceptIncomplete). Keys, headers, null values, control batches and invalid state transitions
// are ignored. Records of aborted transactions are applied, because Apache Kafka's reader applies them. A batch with a wrong checksum is fetched again.
package catalog

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
)

// Topic is the name of the topic that holds the catalog.
const Topic = kafka.RemoteMetadataTopic

// MaxBytesOf returns the limit on the catalog's memory in a broker.
func MaxBytesOf(node *config.Node) int64 {
	return config.Layers{Static: node.Static}.Number(config.RemoteCatalogBytesKey)
}

// requestTimeout limits a request, in addition to the time for which a Fetch request waits for records.
const requestTimeout = 15 * time.Second

// ErrIncomplete means that the catalog may lack committed records. Retrying does not help until an operator has acted.
var ErrIncomplete = errors.New("the catalog of remote segments is incomplete")

// Images supplies the cluster metadata (metadata.Visible).
type Images interface {
	Load() *image.Image
	Wait(ctx context.Context, ok func(*image.Image) bool) error
}

// Config holds the configuration and dependencies of Catalogs.
type Config struct {
	Images Images
	// Dial connects to the inter-broker listener of any broker, including this one.
	Dial batcher.Dial
	// NewTopic holds the settings with which Create creates the topic if it does not exist.
	NewTopic TopicSettings
	Create   func(context.Context, kmsg.CreateTopicsRequestTopic) error
	// LogConfig returns the effective configs of the existing topic.
	LogConfig func() storage.LogConfig
	// AcceptIncomplete reports whether the operator has accepted the loss of records. It is called after every change of the image.
	AcceptIncomplete func() bool
	// FS and Dir locate the checkpoint files.
	FS  vfs.FS
	Dir string
	// MaxBytes limits the estimated memory of all catalogs.
	MaxBytes int64
	Logger   *slog.Logger
}

// Catalogs holds the catalogs of all partitions. It is safe for concurrent use.
type Catalogs struct {
	cfg Config
	// shards has one element for each metadata partition. It is nil while neither the image nor a checkpoint shows the topic. Only Run replaces it.
	shards atomic.Pointer[[]*shard]
	totals totals
	// createErr is the reason why the last attempt to create the topic failed, or nil.
	createErr atomic.Pointer[error]
	ends      *batcher.Batcher[*endQuery]
	writes    *batcher.Batcher[*write]
	// stopped is closed when Run has stopped fetching.
	stopped chan struct{}
}

// New returns catalogs that are not loaded. The caller must call Run.
func New(cfg Config) *Catalogs {
	c := &Catalogs{
		cfg: cfg, stopped: make(chan struct{}),
		ends:   batcher.New(batcher.Options[*endQuery]{Dial: cfg.Dial, SendBatch: listEnds, Key: identity[*endQuery], MaxInFlight: 1, Timeout: requestTimeout}),
		writes: batcher.New(batcher.Options[*write]{Dial: cfg.Dial, SendBatch: produce, Key: identity[*write], MaxInFlight: 2, Timeout: requestTimeout}),
	}
	c.totals.maxBytes = cfg.MaxBytes
	return c
}

// identity is a batcher key that lets any items share a request.
func identity[T any](item T) any { return item }

// View calls f with the catalog of p, which is empty if p has no remote segments. f runs under a read lock: it must be quick, must not call methods of c,
// and must not modify or retain the catalog. View returns false without calling f until the metadata partition has been read to its end once or loaded from
// a checkpoint.
func (c *Catalogs) View(p core.Partition, f func(*core.Catalog)) (loaded bool) {
	return c.read(p, func(v *versioned) { f(v.catalog) })
}

// Version returns a number that changes whenever the catalog of p changes, or 0 if the catalog is not loaded.
func (c *Catalogs) Version(p core.Partition) (version uint64) {
	c.read(p, func(v *versioned) { version = v.version })
	return version
}

func (c *Catalogs) read(p core.Partition, f func(*versioned)) (loaded bool) {
	s := c.shardOf(p)
	if s == nil {
		return false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.loaded {
		f(s.catalogOf(p))
	}
	return s.loaded
}

// Partitions returns the partitions that have segments in a metadata partition, in no particular order. It returns nil until that partition is loaded.
func (c *Catalogs) Partitions(metadataPartition kafka.PartitionID) (partitions []core.Partition) {
	shards := c.allShards()
	if metadataPartition < 0 || int(metadataPartition) >= len(shards) {
		return nil
	}
	s := shards[metadataPartition]
	s.mu.RLock()
	defer s.mu.RUnlock()
	for p, v := range s.catalogs {
		if s.loaded && v.catalog.Len() > 0 {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

func (c *Catalogs) allShards() []*shard {
	if shards := c.shards.Load(); shards != nil {
		return *shards
	}
	return nil
}

// shardOf returns the shard that holds the catalog of p, or nil if there are no shards.
func (c *Catalogs) shardOf(p core.Partition) *shard {
	if shards := c.allShards(); len(shards) > 0 {
		return shards[p.MetadataPartition(int32(len(shards)))]
	}
	return nil
}
