package remote

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"kvorum/broker/background"
	"kvorum/broker/internal/loop"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/tasks"
	"kvorum/broker/storage"
	"kvorum/broker/storage/sidecar"
	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
)

const (
	// deleteBatch is the number of segments that one task deletes. The permission to delete is checked again before each batch.
	deleteBatch = 100
	// releaseBatch is the number of local segments that one task verifies. It is small, so that the deletion follows the verification closely.
	releaseBatch = 16
	// minSettleTime is the shortest time between the two deletions of an unfinished copy.
	minSettleTime = 5 * time.Second
)

// Replica is a partition that this broker hosts. It is implemented by replicatier.Replica.
type Replica interface {
	tasks.Replica
	Name() kafka.TopicPartition
	TopicID() kafka.TopicID
}

// Catalogs holds the remote segments of all partitions. It is implemented by catalog.Catalogs.
type Catalogs interface {
	tasks.Catalogs
	Version(p core.Partition) uint64
	Partitions(metadataPartition kafka.PartitionID) []core.Partition
}

// Reader reads and checks remote segments. It is implemented by reader.Reader, which reports the defects that it finds.
type Reader interface {
	Check(ctx context.Context, p core.Partition, s core.Segment, confirm func() bool) error
	Verify(ctx context.Context, p core.Partition, e core.Extent, pace func(bytes int) error, confirm func() bool) error
	Defective(p core.Partition) map[core.SegmentID]bool
	Dismiss(logStarts map[core.Partition]kafka.Offset)
	LeaderEpochs(ctx context.Context, p core.Partition, s core.Segment) ([]byte, error)
}

// Config configures a Service.
type Config struct {
	Self     kafka.BrokerID
	Store    bucket.Store
	Objects  object.Options
	Catalogs Catalogs
	Reader   Reader
	// StoreName identifies the bucket in logs and health checks.
	StoreName string
	// ConfirmOwner returns a *bucket.OwnerError if the location belongs to another cluster. It may be nil.
	ConfirmOwner func(context.Context) error
	// Hosted returns the replicas of this broker, and Image the metadata that they have applied.
	Hosted func() []Replica
	Image  func() *image.Image
	// Confirmed reports whether a controller has recently confirmed that metadata. Nothing is selected for deletion without it.
	Confirmed func() bool
	// Confirm returns once the replicas and Image reflect everything that the controllers had committed before the call. Another node's clock vouches
	// for the time that it returns. Every deletion of remote segments is checked again after a call.
	Confirm func(context.Context) (nowMs int64, err error)
	// DeleteLocal deletes the selected segments of a log, up to the end of the verified copies (logdirs.Retention.DeleteVerified).
	DeleteLocal func(p kafka.TopicPartition, l *storage.Log, verified kafka.EpochOffset)
	// Disks returns the usage of the log directories.
	Disks func() []diskspace.Status
	// Interval is how often retention is applied (remote.log.manager.task.interval.ms).
	Interval time.Duration
	// RestoreWindow returns how long the segments of a deleted topic are retained.
	RestoreWindow func() time.Duration
	// MaxCustomBytes limits the custom metadata of a segment.
	MaxCustomBytes int
	// UploadBytesPerSecond is the plugin's limit on uploads, which applies in addition to the copy quota. 0 means no limit.
	UploadBytesPerSecond int64
	CopyWindow           quota.Window
	// Scheduler paces the uploads. It may be nil.
	Scheduler *background.Scheduler
	// DeletedTopics has the value sidecar.DeletedTieredTopics of each online log directory.
	DeletedTopics []sidecar.Value
	Random        io.Reader
	Logger        *slog.Logger
}

// Service runs tiered storage on one broker. It is safe for concurrent use.
type Service struct {
	cfg      Config
	tuning   atomic.Pointer[config.RemoteTuning]
	runner   *tasks.Runner
	throttle *throttle
	prober   *prober
	deleted  *deletedTopics
	// foundObject is the key of the object that last confirmed the location, or nil.
	foundObject atomic.Pointer[string]
	// rescan is set when the hosted partitions or their configs may have changed.
	rescan atomic.Bool
	report report
}

// New returns a Service that does nothing before Run.
func New(cfg Config, tuning config.RemoteTuning) *Service {
	s := &Service{cfg: cfg, throttle: newThrottle(cfg.CopyWindow), prober: newProber(cfg), deleted: loadDeletedTopics(cfg)}
	s.report.partitions, s.report.counts = map[*tracked]PartitionStatus{}, map[string]Counts{}
	s.runner = &tasks.Runner{
		Self: cfg.Self, Catalogs: cfg.Catalogs, Bucket: segmentObjects{cfg.Reader, s}, Confirmed: cfg.Confirmed, Confirm: cfg.Confirm,
		DeleteLocal: cfg.DeleteLocal, CountCopy: s.report.countCopy,
		DeleteBatch: deleteBatch, ReleaseBatch: releaseBatch, SettleTime: max(cfg.Interval, minSettleTime),
		Now: time.Now, WithTimeout: context.WithTimeout, Random: cfg.Random, Logger: cfg.Logger,
	}
	s.Tune(tuning)
	return s
}

// Tune applies the dynamic broker configs.
func (s *Service) Tune(t config.RemoteTuning) {
	s.tuning.Store(&t)
	s.throttle.setLimit(t.CopyBytesPerSecond, s.cfg.UploadBytesPerSecond)
}

// Run returns when ctx is done and all tasks have ended.
func (s *Service) Run(ctx context.Context) {
	probe := func(ctx context.Context) { s.prober.run(ctx, s.confirmLocation) }
	loop.RunAll(ctx, probe, s.sweep, (&auditor{Service: s}).run, newScheduler(s).run)
}

// Publish is called for each image after the replicas have applied it. fromLog is false for a snapshot, which does not show why a topic is missing.
// Config.Image must still return the previous image.
func (s *Service) Publish(c *image.Changes, fromLog bool) {
	s.rescan.Store(true)
	var created, deleted []kafka.TopicID
	for t := range c.Topics() {
		switch {
		case t.Old == nil:
			created = append(created, t.New.ID)
		case t.New == nil && fromLog && s.mayHaveSegments(t.Old):
			deleted = append(deleted, t.Old.ID)
		}
	}
	s.deleted.apply(created, deleted)
}

// mayHaveSegments reports whether a topic of the previous image is tiered or has been.
func (s *Service) mayHaveSegments(t *image.Topic) bool {
	if _, set := s.cfg.Image().ConfigValue(image.Resource{Type: image.ResourceTopic, Name: t.Name}, "remote.storage.enable"); set {
		return true
	}
	for id := range t.Partitions() {
		if s.hasSegments(core.Partition{TopicPartition: kafka.TopicPartition{Topic: t.Name, Partition: id}, TopicID: t.ID}) {
			return true
		}
	}
	return false
}

func (s *Service) hasSegments(p core.Partition) (has bool) {
	s.cfg.Catalogs.View(p, func(c *core.Catalog) { has = c.Len() > 0 })
	return has
}

// Hold postpones the deletion of a deleted topic's segments, because the topic is about to be restored.
func (s *Service) Hold(id kafka.TopicID) { s.deleted.update(func(d core.DeletedTopics) { d.Hold(id) }) }

// Purge deletes the segments of a deleted topic without waiting for the restore window.
func (s *Service) Purge(id kafka.TopicID) {
	s.deleted.update(func(d core.DeletedTopics) { d.Purge(id) })
}
