package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// CatalogTimeout limits each wait for __remote_log_metadata, so that a task whose metadata partition is offline frees its slot.
const CatalogTimeout = 30 * time.Second

var (
	// ErrNoWork is the result of a task whose work disappeared while it waited.
	ErrNoWork = errors.New("nothing to do")
	// ErrPostponed is the result of a deletion that waits for a controller or for another replica.
	ErrPostponed = errors.New("the deletion is postponed")
	// ErrDefaultsDiffer postpones a deletion that only this broker's defaults call for.
	ErrDefaultsDiffer = fmt.Errorf("%w, because the brokers have different log.retention.* or log.cleanup.policy configs", ErrPostponed)
)

// Replica is a partition that the broker hosts. It is implemented by replicatier.Replica.
type Replica interface {
	// Log returns nil while the log is not open.
	Log() *storage.Log
	LeaderEpoch() (epoch kafka.LeaderEpoch, leads bool)
	// AdvanceLogStart durably raises the log start offset. It fails unless this broker leads in the given epoch.
	AdvanceLogStart(epoch kafka.LeaderEpoch, to kafka.Offset) error
	// KvorumReplicas returns the replicas that are not Apache Kafka brokers. Peers requests the state of the other replicas' logs.
	KvorumReplicas() []kafka.BrokerID
	Peers(ctx context.Context) []core.Peer
}

// Catalogs is the broker's copy of __remote_log_metadata. It is implemented by catalog.Catalogs.
type Catalogs interface {
	// View calls f with a partition's catalog, which may be behind. It returns false without calling f if the catalog is not loaded.
	View(p core.Partition, f func(*core.Catalog)) (loaded bool)
	// Sync returns once the catalog has every record that was committed before the call.
	Sync(ctx context.Context, p core.Partition) error
	// Append returns once the records are committed and the catalog has applied or rejected them. After an error, they may still be committed.
	Append(ctx context.Context, records ...core.Record) error
}

// Bucket stores the objects of segments. A method that takes a context sends requests, and the others return what the broker already knows.
type Bucket interface {
	// ConfirmLocation fails unless the broker uses the same bucket and prefix as the rest of the cluster, and as earlier uploads.
	ConfirmLocation(ctx context.Context) error
	// Upload writes the objects of a segment and returns its custom metadata. It sets stalled while it hangs. The error matches object.ErrCorrupt if the
	// local segment is corrupt.
	Upload(ctx context.Context, p core.Partition, s core.Segment, files *storage.SealedSegment, stalled *atomic.Bool) (custom []byte, err error)
	// Verify checks that the objects of a segment exist and are not truncated. It downloads the records of the extent, and verifies their checksums.
	Verify(ctx context.Context, p core.Partition, e core.Extent) error
	// LeaderEpochs downloads the leader epoch checkpoint of a segment.
	LeaderEpochs(ctx context.Context, p core.Partition, s core.Segment) ([]byte, error)
	// Delete deletes the objects of a segment. A missing object is not an error.
	Delete(ctx context.Context, p core.Partition, s core.Segment) error
	// Reachable reports whether the bucket responded to its latest check.
	Reachable() bool
	// Defective returns the segments whose objects were found to be missing or corrupt.
	Defective(p core.Partition) map[core.SegmentID]bool
	// Protected reports whether a segment belongs to the source of a restored cluster, and the operator has not allowed its deletion.
	Protected(p core.Partition, s core.Segment) bool
}

// Runner holds everything that the tasks of one broker use. All fields are required, and must not change after the first task has started.
type Runner struct {
	Self     kafka.BrokerID
	Catalogs Catalogs
	Bucket   Bucket
	// Confirmed reports whether a controller has recently confirmed the broker's metadata. Nothing is selected for deletion without it.
	Confirmed func() bool
	// Confirm returns once the replicas reflect everything that the controllers had committed before the call. Another node's clock vouches for the
	// time that it returns.
	Confirm func(context.Context) (nowMs int64, err error)
	// DeleteLocal deletes the selected segments of a log, up to the end of the verified copies.
	DeleteLocal func(p kafka.TopicPartition, l *storage.Log, verified kafka.EpochOffset)
	// CountCopy is called after each attempt to copy a segment. A canceled attempt has copied no bytes, but has not failed.
	CountCopy func(topic string, copiedBytes int64, failed bool)

	// DeleteBatch is the number of remote segments that one confirmation covers, and ReleaseBatch the number of local segments that one task verifies.
	DeleteBatch, ReleaseBatch int
	// SettleTime is the time between the two deletions of an unfinished copy (see core.Segment.Settling).
	SettleTime time.Duration

	// Now and WithTimeout are time.Now and context.WithTimeout, except in the simulator.
	Now         func() time.Time
	WithTimeout func(context.Context, time.Duration) (context.Context, context.CancelFunc)
	Random      io.Reader
	Logger      *slog.Logger
}

func (r *Runner) nowMs() int64 { return r.Now().UnixMilli() }

// IsFinished reports whether the catalog has a segment in state CopyFinished.
func (r *Runner) IsFinished(p core.Partition, id core.SegmentID) (finished, loaded bool) {
	loaded = r.Catalogs.View(p, func(c *core.Catalog) {
		segment, ok := c.Segment(id)
		finished = ok && segment.State == core.CopyFinished
	})
	return finished, loaded
}

// confirm returns once a controller has confirmed the broker's metadata, with a time that another node's clock vouches for.
func (r *Runner) confirm(ctx context.Context) (nowMs int64, err error) {
	ctx, cancel := r.WithTimeout(ctx, CatalogTimeout)
	defer cancel()
	if nowMs, err = r.Confirm(ctx); err != nil {
		return 0, fmt.Errorf("%w until a controller confirms the metadata: %w", ErrPostponed, err)
	}
	return nowMs, nil
}

// record appends a record for each segment, in the given state, and waits until the catalog has applied them.
func (r *Runner) record(ctx context.Context, p core.Partition, state core.State, segments ...core.Segment) error {
	records := make([]core.Record, len(segments))
	for i, segment := range segments {
		segment.State, segment.Broker, segment.EventMs = state, r.Self, r.nowMs()
		records[i] = core.Record{Type: core.SegmentUpdated, Partition: p, Segment: segment}
		if state == core.CopyStarted {
			records[i].Type = core.SegmentAdded
		}
	}
	ctx, cancel := r.WithTimeout(ctx, CatalogTimeout)
	defer cancel()
	if err := r.Catalogs.Append(ctx, records...); err != nil {
		return fmt.Errorf("update the list of remote segments: %w", err)
	}
	return nil
}

// verify checks the objects of segments, and their records from offset from up to end. It stops at the first failure.
func (r *Runner) verify(ctx context.Context, p core.Partition, segments []core.Segment, from, end kafka.Offset) error {
	for _, segment := range segments {
		if err := r.Bucket.Verify(ctx, p, core.Extent{Segment: segment, From: max(from, segment.Start), End: min(end, segment.Last+1)}); err != nil {
			return fmt.Errorf("verify the remote segment at offset %d: %w", segment.Start, err)
		}
	}
	return nil
}
