package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/broker/remote/backup/format"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// maxCatchUps limits how often one upload extends its range because the log has rolled past it.
const maxCatchUps = 8

// errCompacted means that compaction may have removed a tombstone or a transaction marker that the backup lacks.
var errCompacted = errors.New("the log was compacted beyond the previous backup")

// logWriter uploads the compacted partitions that the broker leads. One loop owns it.
type logWriter struct {
	cfg *Config
	// chunks is like objects, but encrypts with any key that the broker has.
	objects, chunks Objects
	backups         map[format.Key]*logBackup
	covered         func(coverage)
	// continues is whether the bucket had unencrypted records when the operator's choice was found to be open, or nil before that.
	continues *bool
	inspected map[format.Key]inspection
}

// logBackup is the backup of one partition in one leader epoch.
type logBackup struct {
	objects, chunks Objects
	throttle        func(ctx context.Context, bytes int) error
	epoch           kafka.LeaderEpoch
	// generations holds the retained generations that this broker has written, latest first.
	generations []*format.Generation
	// sole is true if no earlier generation may remain as a fallback, because it may have deleted or unencrypted records.
	sole bool
	// serial is the highest serial number that has been used.
	serial int64
	// currentAt is the last time at which the backup had every committed record. It has a monotonic reading, so a step of the clock does not change its age.
	currentAt time.Time
	// prunedAtMs is the time at which the bucket was found to hold the latest generation and no obsolete object. It is 0 after an upload.
	prunedAtMs int64
}

func (w *logWriter) round(ctx context.Context) error {
	before := w.backups
	w.backups = map[format.Key]*logBackup{}
	var first error
	var uncovered coverage
	defer func() { w.covered(uncovered) }()
	for _, l := range w.cfg.Led() {
		began := time.Now()
		p, leads := l.position(began)
		if !leads || p.End == 0 || !format.HasGenerations(l.Log.Partition().Topic, l.Log.Config().Compact) {
			continue
		}
		if admitted, err := w.admit(ctx, l.Log.Partition(), p.Key, p.Epoch, &uncovered); !admitted {
			first = cmp.Or(first, err)
			continue
		}
		b := before[p.Key]
		if b == nil || b.epoch != p.Epoch {
			b = &logBackup{objects: w.objects, chunks: w.chunks, throttle: w.cfg.Throttle, epoch: p.Epoch}
		}
		w.backups[p.Key] = b
		if err := b.updateWhileLeading(ctx, l, p, began); err != nil && first == nil {
			first = fmt.Errorf("%s: %w", l.Log.Partition(), err)
		}
	}
	return first
}

// updateWhileLeading updates the backup to position p, which was read at began. It retries once if records were deleted on purpose during the upload.
func (b *logBackup) updateWhileLeading(ctx context.Context, l Led, p format.Position, began time.Time) error {
	for retried := false; ; retried = true {
		err := b.update(ctx, l, p)
		if err == nil {
			b.currentAt = began
			return nil
		}
		later, leads := l.position(time.Now())
		if !leads {
			return nil // The next leader is responsible.
		}
		if retried || later.Start <= p.Start {
			return err
		}
		p = later
	}
}

// update brings the backup up to position p. It prunes before it uploads, so that failed attempts do not accumulate objects.
func (b *logBackup) update(ctx context.Context, l Led, p format.Position) error {
	decided := min(l.Log.LastStable(), p.End) // A transaction that is open at p may end during the first request.
	var base *format.Generation
	if len(b.generations) > 0 && !b.generations[0].NeedsRewrite(l.Log.Size(), p.AtMs) {
		base = b.generations[0]
	}
	current := base != nil && base.Start == p.Start && base.End >= p.End
	// The objects of an idle partition are checked as well, because a lifecycle rule of the bucket may delete them.
	if !current || p.AtMs-b.prunedAtMs >= aging.Scale(sweepInterval).Milliseconds() {
		complete, err := b.prune(ctx, p)
		if err != nil {
			return err
		}
		if !complete {
			base, current = nil, false
		}
	}
	if !current {
		b.prunedAtMs = 0
		g, err := b.upload(ctx, l, p, decided, base)
		if errors.Is(err, errCompacted) {
			g, err = b.upload(ctx, l, p, decided, nil)
		}
		if err != nil {
			return err
		}
		b.retain(g)
	}
	return nil
}

// retain makes g the latest generation. The next round prunes the others.
func (b *logBackup) retain(g *format.Generation) {
	if len(b.generations) == 0 { // Nothing is known about the generations of earlier leaders and processes.
		b.sole = g.Start > 0 || b.chunks.EncryptWith != nil
	} else {
		b.sole = g.Start > b.generations[0].Start
	}
	if b.sole {
		b.generations = nil
	}
	b.generations = append([]*format.Generation{g}, b.generations[:min(len(b.generations), format.KeptGenerations-1)]...)
}

// prune deletes the obsolete objects, and reports whether the latest generation is complete in the bucket.
func (b *logBackup) prune(ctx context.Context, p format.Position) (complete bool, err error) {
	listed, err := b.objects.ListLog(ctx, p.Key)
	if err != nil {
		return false, err
	}
	for _, o := range listed {
		b.serial = max(b.serial, o.Serial)
	}
	if len(b.generations) > 0 && !b.generations[0].CompleteIn(listed) {
		b.generations = nil
	}
	for _, o := range format.Obsolete(listed, p, b.generations, b.sole) {
		if err := b.objects.Delete(ctx, o.Name()); err != nil {
			return false, err
		}
	}
	b.prunedAtMs = p.AtMs
	return len(b.generations) > 0, nil
}

// nextSerial returns an unused serial number. It is based on the time, so that it also differs from the number of an upload that is still in flight from
// an earlier process.
func (b *logBackup) nextSerial() int64 {
	b.serial = max(b.serial+1, time.Now().UnixMicro())
	return b.serial
}

// upload writes a generation that consists of the chunks of base, which may be nil, and of new chunks with the later records. decided is the last
// stable offset at p.
func (b *logBackup) upload(ctx context.Context, l Led, p format.Position, decided kafka.Offset, base *format.Generation) (*format.Generation, error) {
	g := &format.Generation{Position: p, FullAtMs: p.AtMs}
	g.End = p.Start
	if base != nil && base.End > p.Start {
		g.End, g.FullAtMs = base.End, base.FullAtMs
		g.Chunks = slices.DeleteFunc(slices.Clone(base.Chunks), func(c format.Chunk) bool { return c.End <= p.Start })
		if base.Start < p.Start && g.Chunks[0].Base < p.Start && l.Log.LogStart() <= p.Start {
			if err := b.replaceFirstChunk(ctx, l, g); err != nil {
				return nil, err
			}
		}
	}
	if start := l.Log.LogStart(); g.End < start {
		return nil, fmt.Errorf("the log lacks offsets %d to %d, and the backup may have the only copy of them; if they are not needed, delete them with "+
			"`kvorum topic trim`", g.End, start-1)
	}
	extends, target := len(g.Chunks) > 0, p.End
	for catchUps := 0; ; catchUps++ {
		gaps, err := b.uploadChunks(ctx, l, g, target)
		if err != nil {
			return nil, err
		}
		// Compaction retains a tombstone or a marker for delete.retention.ms. After that, the earlier chunks may hold records that it should have deleted.
		if extends && gaps && time.Since(b.currentAt).Milliseconds() >= l.Log.Config().DeleteRetentionMs {
			return nil, errCompacted
		}
		active, stable := l.Log.ActiveBase(), l.Log.LastStable()
		committed, err := l.Committed() // This also proves that the log was not truncated while it was read.
		if err != nil {
			return nil, err
		}
		// Compaction may have removed records in favor of later ones that the backup lacks, or whose transaction a restore would abort.
		if min(active, stable, committed) <= decided {
			g.OpenTransactions = decided < target
			break
		}
		if catchUps == maxCatchUps {
			return nil, errors.New("the partition grows faster than it can be uploaded")
		}
		target, decided = committed, min(l.Log.LastStable(), committed)
	}
	g.Serial = b.nextSerial()
	return g, b.objects.PutDocument(ctx, g.Object().Name(), g)
}

// replaceFirstChunk uploads the first chunk of g again, without the batches before g.Start.
func (b *logBackup) replaceFirstChunk(ctx context.Context, l Led, g *format.Generation) error {
	head := &format.Generation{Position: g.Position}
	head.End = g.Start
	if _, err := b.uploadChunks(ctx, l, head, g.Chunks[0].End); err != nil {
		return err
	}
	if len(g.Chunks) == 1 {
		g.End = head.End // Compaction may have removed the chunk's last batches.
	}
	g.Chunks = slices.Concat(head.Chunks, g.Chunks[1:])
	return nil
}

// uploadChunks adds the batches from g.End up to target to g. It reports whether compaction has removed any record in that range.
func (b *logBackup) uploadChunks(ctx context.Context, l Led, g *format.Generation, target kafka.Offset) (gaps bool, err error) {
	var data []byte
	for g.End < target {
		c := format.Chunk{End: g.End}
		var records int64
		if data, records, err = readChunk(l, data[:0], &c, target); err != nil {
			return false, err
		}
		if len(data) == 0 {
			return true, nil
		}
		if err := b.throttle(ctx, len(data)); err != nil {
			return false, err
		}
		c.Serial, c.Bytes = b.nextSerial(), len(data)
		if err := b.chunks.Put(ctx, g.ChunkObject(c).Name(), data, format.MaxObjectBytes); err != nil {
			return false, err
		}
		gaps = gaps || records < int64(c.End-g.End)
		g.Chunks, g.End = append(g.Chunks, c), c.End
	}
	return gaps, nil
}

// readChunk reads and verifies the batches from c.End up to target, until the chunk is full. It sets the offsets of c, and counts the records.
func readChunk(l Led, data []byte, c *format.Chunk, target kafka.Offset) (_ []byte, records int64, _ error) {
	for c.End < target && len(data) < format.ChunkBytes {
		slice, err := l.Log.Read(c.End, format.ChunkBytes-len(data), target, true)
		if err != nil {
			return nil, 0, err
		}
		if slice.Len() == 0 {
			break
		}
		from := len(data)
		if from == 0 {
			c.Base = slice.Base
		}
		data, err = slice.AppendTo(data)
		slice.Release()
		if err != nil {
			return nil, 0, err
		}
		for v, err := range batch.All(data[from:]) {
			if err == nil {
				err = v.CheckCRC()
			}
			if err != nil {
				return nil, 0, fmt.Errorf("read the batch at offset %d: %w", c.End, err)
			}
			c.End, records = v.EndOffset(), records+int64(v.Count())
		}
	}
	return data, records, nil
}
