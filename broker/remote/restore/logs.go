package restore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"

	groupcore "kvorum/broker/coordinator/group/core"
	sharecore "kvorum/broker/coordinator/share/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/restore/plan"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/batch"
)

const (
	// concurrentLogs is the number of logs that are written at a time.
	concurrentLogs = 8
	// batchBytes is the size at which a batch of generated records is complete.
	batchBytes = 256 << 10
	// openFiles is the size of the file cache, which exceeds what concurrentLogs logs use at a time.
	openFiles = 256
	// maxAppendSpan limits the range of offsets in one append, because a segment stores offsets relative to its base in 31 bits.
	maxAppendSpan = 1 << 30
)

// logWriter writes the replicas of one broker. All replicas of a partition get identical records, because nothing depends on the node or the clock.
type logWriter struct {
	source *Source
	// objects holds the backup of the source, and lists holds the segment lists of the plan.
	objects, lists backup.Objects
	plan           *plan.Plan
	image          *image.Image
	static         config.Layers
	files          *storage.Files
	// topics indexes the topics of the plan.
	topics map[kafka.TopicID]*plan.Topic

	// mu guards the checkpoints, by log directory, and the producers.
	mu           sync.Mutex
	starts, ends map[string]checkpoint.Offsets
	producers    map[kafka.ProducerID]AffectedProducer
}

// replica is a partition's log in a log directory.
type replica struct {
	topic  *plan.Topic
	id     int
	logDir string
}

// write distributes the broker's replicas over its log directories, and leaves the directories as a clean shutdown would.
func (w *logWriter) write(ctx context.Context, self kafka.BrokerID, logDirs []string) error {
	w.files, w.topics = storage.NewFiles(vfs.Default, openFiles), map[kafka.TopicID]*plan.Topic{}
	w.starts, w.ends = map[string]checkpoint.Offsets{}, map[string]checkpoint.Offsets{}
	w.producers = map[kafka.ProducerID]AffectedProducer{}
	for _, dir := range logDirs {
		w.starts[dir], w.ends[dir] = checkpoint.Offsets{}, checkpoint.Offsets{}
	}
	var replicas []replica
	for i := range w.plan.Topics {
		t := &w.plan.Topics[i]
		w.topics[t.ID] = t
		for id, p := range t.Partitions {
			// The broker itself creates a log that is empty at offset 0.
			if slices.Contains(p.Replicas, self) && (p.End > 0 || t.Origin == plan.FromManifests) {
				replicas = append(replicas, replica{t, id, logDirs[len(replicas)%len(logDirs)]})
			}
		}
	}
	written := 0
	err := each(ctx, concurrentLogs, replicas, func(ctx context.Context, r replica) error {
		if err := w.writeLog(ctx, r); err != nil {
			return fmt.Errorf("restore %s: %w", r.topic.Partition(r.id).TopicPartition, err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		written++
		w.source.report("writing logs: %d of %d", written, len(replicas))
		return nil
	})
	if err != nil {
		return err
	}
	for _, dir := range logDirs {
		for name, offsets := range map[string]checkpoint.Offsets{
			checkpoint.LogStart: w.starts[dir], checkpoint.RecoveryPoint: w.ends[dir], checkpoint.HighWatermark: w.ends[dir],
		} {
			err = errors.Join(err, vfs.Replace(vfs.Default, filepath.Join(dir, name), checkpoint.Seal(offsets.Append(nil), 1)))
		}
		err = errors.Join(err, checkpoint.WriteCleanShutdown(vfs.Default, dir, plan.BrokerEpoch))
	}
	return err
}

func (w *logWriter) writeLog(ctx context.Context, r replica) error {
	id := r.topic.Partition(r.id)
	dir := filepath.Join(r.logDir, id.TopicPartition.String())
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if err := errors.Join(checkpoint.WriteTopicID(vfs.Default, dir, id.TopicID), checkpoint.SyncTopicID(vfs.Default, dir)); err != nil {
		return err
	}
	var overrides map[string]string
	if c := w.image.Config(image.Resource{Type: image.ResourceTopic, Name: id.Topic}); c != nil {
		overrides = c.Values()
	}
	c := storage.NewLogConfig(w.static, overrides)
	c.FlushMessages, c.SegmentMs, c.MaxCompactionLagMs = math.MaxInt64, math.MaxInt64, math.MaxInt64 // The log is flushed once, and rolls only by size.
	l, err := storage.Open(storage.Options{
		Partition: id.TopicPartition, TopicID: id.TopicID, Dir: dir, Files: w.files, Config: c, ProducerExpirationMs: math.MaxInt64, NowMs: w.plan.LastBackupMs,
		Owner: logOwner{reset: mirrorstate.ResetOf(w.image, id.TopicID, id.Partition)},
	})
	if err != nil {
		return err
	}
	if err = w.fill(ctx, l, r); err == nil { // The log's own record of its start offset takes precedence over the checkpoint.
		_, err = l.Deletions().DeleteRecordsTo(min(r.topic.Partitions[r.id].Start, l.SetHighWatermark(l.LogEnd())))
	}
	if err := errors.Join(err, l.Close()); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.starts[r.logDir][id.TopicPartition], w.ends[r.logDir][id.TopicPartition] = r.topic.Partitions[r.id].Start, l.LogEnd()
	return nil
}

func (w *logWriter) fill(ctx context.Context, l *storage.Log, r replica) error {
	switch p := &r.topic.Partitions[r.id]; {
	case r.topic.Origin == plan.FromManifests:
		return w.fillCatalog(ctx, l, r)
	case p.Tip != nil:
		t, err := w.source.readTip(ctx, r.topic.Partition(r.id), plan.SegmentOf(p.Tip))
		if err != nil {
			return err
		}
		t.start.LogStart = p.Start
		if err := l.Tiering().Restart(t.start); err != nil {
			return err
		}
		return w.abortTransactions(l)
	case p.Generation != nil && len(p.Generation.Chunks) > 0:
		return w.fillCompacted(ctx, l, p.Generation)
	default:
		return l.TruncateFullyAndStartAt(p.Start)
	}
}

// fillCatalog writes the records of all restored segments that belong to one partition of the catalog topic.
func (w *logWriter) fillCatalog(ctx context.Context, l *storage.Log, r replica) error {
	for _, t := range w.plan.Topics {
		for id, p := range t.Partitions {
			partition := t.Partition(id)
			if p.Tip == nil || partition.MetadataPartition(int32(len(r.topic.Partitions))) != kafka.PartitionID(r.id) {
				continue
			}
			segments, err := loadSegments(ctx, w.lists, partition, &p)
			if err != nil {
				return fmt.Errorf("read the segment list of %s: %w", partition.TopicPartition, err)
			}
			var records []logcore.Record
			for _, encoded := range segments {
				for _, record := range plan.CatalogRecords(partition, plan.SegmentOf(encoded)) {
					records = append(records, logcore.Record{Value: record.Append(nil)})
				}
			}
			if err := w.appendRecords(l, records); err != nil {
				return err
			}
		}
	}
	return nil
}

// fillCompacted downloads a generation. In the log of a coordinator, it then moves the progress of groups back to the restored records.
func (w *logWriter) fillCompacted(ctx context.Context, l *storage.Log, g *format.Generation) error {
	if first := min(g.Start, g.Chunks[0].Base); first > 0 {
		if err := l.TruncateFullyAndStartAt(first); err != nil {
			return err
		}
	}
	state, rewind := w.coordinatorState(l.Partition().Topic)
	for _, c := range g.Chunks {
		data, err := w.objects.Get(ctx, g.ChunkObject(c).Name(), c.Bytes)
		if backup.Unusable(err) {
			return fmt.Errorf("%w; to use an earlier backup of the partition, make sure that the source is stopped, move a corrupt object out of the bucket, "+
				"and restore into a newly formatted cluster", err)
		}
		if err == nil {
			err = w.appendChunk(l, data, state)
		}
		if err == nil && l.LogEnd() != c.End {
			err = fmt.Errorf("chunk %d ends at offset %d instead of %d", c.Serial, l.LogEnd(), c.End)
		}
		if err != nil {
			return err
		}
	}
	if err := w.abortTransactions(l); err != nil || state == nil {
		return err
	}
	return w.appendRecords(l, rewind())
}

// coordinatorState returns an empty state for the log of a coordinator, and a function that returns its corrections. Both are nil for other topics.
func (w *logWriter) coordinatorState(topic string) (logcore.Fold, func() []logcore.Record) {
	end := func(id kafka.TopicID, p kafka.PartitionID) kafka.Offset {
		if t := w.topics[id]; t != nil && p >= 0 && int(p) < len(t.Partitions) {
			return t.Partitions[p].End
		}
		return 0
	}
	switch topic {
	case kafka.OffsetsTopic:
		s := groupcore.NewState()
		return s, func() []logcore.Record {
			return s.Rewind(func(tp kafka.TopicPartition) (kafka.TopicID, kafka.Offset, bool) {
				t := w.image.TopicByName(tp.Topic)
				if t == nil || t.Partition(tp.Partition) == nil {
					return kafka.ZeroUUID, 0, false
				}
				return t.ID, end(t.ID, tp.Partition), true
			})
		}
	case kafka.ShareStateTopic:
		s := sharecore.New()
		return s, func() []logcore.Record { return sharecore.Rewind(s, end) }
	}
	return nil, nil
}

// appendChunk appends the batches of a chunk, and folds them into state unless state is nil.
func (w *logWriter) appendChunk(l *storage.Log, data []byte, state logcore.Fold) error {
	var scratch []byte
	var base kafka.Offset
	from, position := 0, 0
	for v, err := range batch.All(data) {
		if err != nil {
			return err
		}
		if v.Epoch() >= w.plan.LeaderEpoch || v.LastOffset() < v.BaseOffset() || format.ValidateRange(v.BaseOffset(), v.EndOffset()) != nil {
			return fmt.Errorf("the batch at offset %d has invalid offsets or an invalid leader epoch", v.BaseOffset())
		}
		if position > from && v.EndOffset()-base > maxAppendSpan {
			if _, err := l.AppendFollower(data[from:position], w.plan.LastBackupMs); err != nil {
				return err
			}
			from = position
		}
		if position == from {
			base = v.BaseOffset()
		}
		position += v.Size()
		if state != nil {
			// The coordinator handles an unreadable record when it loads the log, and it must not prevent the restore of everything else.
			scratch, _ = logcore.LoadBatch(state, v, scratch)
		}
	}
	_, err := l.AppendFollower(data[from:], w.plan.LastBackupMs)
	return err
}

// abortTransactions ends the transactions that are open at the end of the log. No coordinator knows them, so they would otherwise block read_committed
// consumers forever.
func (w *logWriter) abortTransactions(l *storage.Log) error {
	for _, e := range l.Producers().All() {
		if w.noteProducer(l.Partition().Topic, e); e.TransactionFirst == kafka.NoOffset {
			continue
		}
		// A higher producer epoch fences a producer that is still running.
		m := batch.EndTxn{ProducerID: e.ID, ProducerEpoch: min(e.Epoch, math.MaxInt16-1) + 1, CoordinatorEpoch: max(e.CoordinatorEpoch, 0)}
		if _, err := l.AppendFollower(batch.AppendEndTxn(nil, l.LogEnd(), w.plan.LeaderEpoch, w.plan.LastBackupMs, m), w.plan.LastBackupMs); err != nil {
			return fmt.Errorf("abort the transaction of producer %d: %w", e.ID, err)
		}
	}
	return nil
}

// appendRecords appends records in the new cluster's first leader epoch.
func (w *logWriter) appendRecords(l *storage.Log, records []logcore.Record) error {
	b := batch.NewBuilder(batch.Compression{})
	for i, r := range records {
		if b.Add(w.plan.LastBackupMs, r.Key, r.Value); b.Size() < batchBytes && i < len(records)-1 {
			continue
		}
		if _, err := l.AppendFollower(b.AppendTo(nil, l.LogEnd(), w.plan.LeaderEpoch), w.plan.LastBackupMs); err != nil {
			return err
		}
		b.Reset()
	}
	return nil
}

// logOwner supplies the producer reset of a log that is being restored.
type logOwner struct {
	storage.Standalone
	reset kafka.ProducerReset
}

func (o logOwner) ProducerReset() kafka.ProducerReset { return o.reset }
