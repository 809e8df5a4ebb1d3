package metadatalog

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// ErrCorrupt is returned if the store's files are corrupt or inconsistent.
var ErrCorrupt = errors.New("metadata store is corrupt")

// Pebble's sizes are chosen to keep an idle controller below 60 MiB. Most reads are at the tail of the log, which the store's own cache serves.
const (
	blockCacheBytes = 4 << 20
	memTableBytes   = 4 << 20
	maxOpenFiles    = 64
	// flushTrimAfter is the longest that space freed by a trim or a reset waits for the next flush.
	flushTrimAfter = 10 * time.Second
)

// engine is one Pebble database and an in-memory copy of its state. The engine's owner is responsible for synchronization.
type engine struct {
	db    io.Closer // a *pebble.DB; see opened
	fs    vfs.FS
	dir   string
	state state
}

// opened returns an engine's database. The db field and View's snapshot field have interface types, and no method mentions Pebble's types, because
// other packages embed Store and View in their own types. If pebble.DB were visible, Go would compile all of Pebble's generic trees and caches in
// each of those packages.
func opened(e *engine) *pebble.DB { return e.db.(*pebble.DB) }

// openMode controls whether opening a database may create or modify it.
type openMode int

const (
	openExisting  openMode = iota // the database must exist
	openOrCreate                  // an empty database is created if none exists
	openUnchanged                 // the database must exist, and its files are not modified
)

// ErrLocked is returned if another process has the store open.
var ErrLocked = errors.New("the store is in use by another process")

// openEngine opens the database in dir and reads its state.
func openEngine(fs vfs.FS, dir string, mode openMode, log pebbleLog) (_ *engine, err error) {
	e := &engine{fs: fs, dir: dir, state: emptyState()}
	if err := guard(func() error {
		e.db, err = pebble.Open(dir, pebbleOptions(fs, mode, log))
		return err
	}); isLocked(err) {
		return nil, fmt.Errorf("open metadata store %s: %w (%w)", dir, ErrLocked, err)
	} else if err != nil {
		return nil, fmt.Errorf("open metadata store %s: %w", dir, err)
	}
	if err := guard(e.load); err != nil {
		return nil, errors.Join(fmt.Errorf("open metadata store %s: %w", dir, err), e.db.Close())
	}
	return e, nil
}

// isLocked reports whether err is Pebble's error for a lock held by this or another process.
func isLocked(err error) bool {
	return err != nil && (errors.Is(err, syscall.EAGAIN) || strings.Contains(err.Error(), "lock held by current process"))
}

func pebbleOptions(fs vfs.FS, mode openMode, log pebbleLog) *pebble.Options {
	o := &pebble.Options{
		FS:                          fs,
		Logger:                      log,
		EventListener:               &pebble.EventListener{DataCorruption: func(i pebble.DataCorruptionInfo) { log.corrupt(i.Path, i.Details) }},
		ErrorIfNotExists:            mode != openOrCreate,
		ReadOnly:                    mode == openUnchanged,
		CacheSize:                   blockCacheBytes,
		MemTableSize:                memTableBytes,
		MemTableStopWritesThreshold: 4,
		MaxOpenFiles:                maxOpenFiles,
		FlushDelayDeleteRange:       flushTrimAfter,
		// The format version is pinned, so that upgrading Pebble cannot silently change the on-disk format.
		FormatMajorVersion: pebble.FormatTableFormatV6,
	}
	// This is Pebble's default scheduler without its check, ten times per second, for an increase in the allowed compaction concurrency. A waiting
	// compaction starts when another one finishes, which is sufficient for a log.
	o.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	return o
}

// load reads the state from the database.
func (e *engine) load() error {
	it, err := opened(e).NewIter(nil)
	if err != nil {
		return err
	}
	defer it.Close()
	for valid := it.SeekGE([]byte{tableEpoch}); valid; valid = it.Next() {
		if err := e.loadEntry(it.Key(), it.Value()); err != nil {
			return err
		}
	}
	if err := it.Error(); err != nil {
		return err
	}
	if e.state.end, err = loadEnd(e, it); err != nil {
		return err
	}
	return e.state.validate()
}

func (e *engine) loadEntry(key, value []byte) (err error) {
	s := &e.state
	switch key[0] {
	case tableEpoch:
		entry, err := parseEpoch(key, value)
		if err != nil {
			return err
		}
		s.epochs = append(s.epochs, entry)
	case tablePrivate:
		s.setPrivate(map[string][]byte{string(key[1:]): append([]byte{}, value...)})
	case tableMeta:
		switch string(key) {
		case string(keyStart):
			s.start, s.startEpoch, err = parseStart(value)
		case string(keyBytes):
			size, perr := parseOffset(key, value)
			s.bytes, err = int64(size), perr
		case string(keyApplied):
			applied, perr := parseOffset(key, value)
			s.applied, err = uint64(applied), perr
		default:
			err = fmt.Errorf("%w: unknown key %q", ErrCorrupt, key)
		}
	default:
		err = fmt.Errorf("%w: unknown key %q", ErrCorrupt, key)
	}
	return err
}

// loadEnd returns the log end offset: the end of the last batch, or the start offset if the log is empty.
func loadEnd(e *engine, it *pebble.Iterator) (kafka.Offset, error) {
	if !it.SeekLT([]byte{tableBatch + 1}) || it.Key()[0] != tableBatch {
		return e.state.start, it.Error()
	}
	v, err := storedBatch(it.Key(), it.Value())
	if err == nil {
		err = v.CheckCRC()
	}
	if err != nil {
		return 0, fmt.Errorf("%w: last batch: %w", ErrCorrupt, err)
	}
	return v.EndOffset(), nil
}

// storedBatch checks that a stored value is exactly one batch and matches its key.
func storedBatch(key, value []byte) (batch.View, error) {
	v, rest, err := batch.Next(value)
	if err != nil {
		return nil, fmt.Errorf("%w: key %x: %w", ErrCorrupt, key, err)
	}
	var want [9]byte
	if string(batchKey(want[:0], v.LastOffset())) != string(key) || len(rest) != 0 {
		return nil, fmt.Errorf("%w: key %x holds batch %d-%d and %d trailing bytes",
			ErrCorrupt, key, v.BaseOffset(), v.LastOffset(), len(rest))
	}
	return v, nil
}

// validate checks the invariants that every write maintains. Its errors omit the values that an append changes, because a check of an open store is
// conclusive only if the same error repeats.
func (s *state) validate() error {
	if empty := s.start == s.end; s.start > s.end || (len(s.epochs) == 0) != empty || (s.bytes == 0) != empty {
		return fmt.Errorf("%w: the end, the size and the %d epochs of the log do not fit its start at offset %d", ErrCorrupt, len(s.epochs), s.start)
	}
	before := kafka.EpochStart{Epoch: s.startEpoch - 1, Start: s.start - 1}
	for i, e := range s.epochs {
		if e.Epoch <= before.Epoch || e.Start <= before.Start || e.Start >= s.end || (i == 0 && e.Start != s.start) {
			return fmt.Errorf("%w: epoch %d at offset %d follows epoch %d at offset %d in a log that starts at offset %d",
				ErrCorrupt, e.Epoch, e.Start, before.Epoch, before.Start, s.start)
		}
		before = e
	}
	return nil
}

// append writes batches that check has accepted. If wait is set, the write and all earlier writes are durable when it returns.
func (e *engine) append(a Append, views []batch.View, epochs []kafka.EpochStart, wait bool) error {
	b := opened(e).NewBatchWithSize(len(a.Batches) + 64*(len(views)+4))
	defer b.Close()
	var key [9]byte
	for _, v := range views {
		if err := b.Set(batchKey(key[:0], v.LastOffset()), v, nil); err != nil {
			return err
		}
	}
	for _, entry := range epochs {
		if err := b.Set(epochKey(key[:0], entry.Epoch), offsetValue(entry.Start), nil); err != nil {
			return err
		}
	}
	if len(views) > 0 {
		if err := b.Set(keyBytes, bytesValue(e.state.bytes+int64(len(a.Batches))), nil); err != nil {
			return err
		}
	}
	if err := setSmall(b, a.AppliedIndex, a.Private); err != nil {
		return err
	}
	if b.Empty() && !wait {
		return nil
	}
	return commit(e, b, wait)
}

func setSmall(b *pebble.Batch, applied uint64, private map[string][]byte) error {
	if applied != 0 {
		if err := b.Set(keyApplied, offsetValue(kafka.Offset(applied)), nil); err != nil {
			return err
		}
	}
	for name, value := range private {
		write := func() error { return b.Set(privateKey(name), value, nil) }
		if value == nil {
			write = func() error { return b.Delete(privateKey(name), nil) }
		}
		if err := write(); err != nil {
			return err
		}
	}
	return nil
}

// commit applies b. If wait is set, it returns after the fsync.
func commit(e *engine, b *pebble.Batch, wait bool) error {
	return guard(func() error {
		if b.Empty() {
			return opened(e).LogData(nil, pebble.Sync)
		}
		return opened(e).Apply(b, &pebble.WriteOptions{Sync: wait})
	})
}

// sync returns once all previous writes are on disk.
func (e *engine) sync() error {
	return guard(func() error { return opened(e).LogData(nil, pebble.Sync) })
}

// rewrite atomically deletes the batches whose last offsets are in [from, to) and replaces the epoch table with the epochs of next.
func (e *engine) rewrite(from, to kafka.Offset, next state, a Append, wait bool) error {
	b := opened(e).NewBatch()
	defer b.Close()
	var lo, hi [9]byte
	err := b.DeleteRange(batchKey(lo[:0], from), batchKey(hi[:0], to), nil)
	err = errors.Join(err, b.DeleteRange([]byte{tableEpoch}, []byte{tableEpoch + 1}, nil))
	for _, entry := range next.epochs {
		err = errors.Join(err, b.Set(epochKey(lo[:0], entry.Epoch), offsetValue(entry.Start), nil))
	}
	// All private values are written again. If the table with the removed batches is lost, no gap reveals that these values were lost with it.
	err = errors.Join(err, setSmall(b, next.applied, next.private), b.Set(keyStart, startValue(next.start, next.startEpoch), nil),
		b.Set(keyBytes, bytesValue(next.bytes), nil), setSmall(b, a.AppliedIndex, a.Private))
	if err != nil {
		return err
	}
	return commit(e, b, wait)
}

// close closes the database. All writes are on disk when it returns.
func (e *engine) close() error { return guard(e.db.Close) }

// guard converts Pebble's panics to errors. If Pebble cannot write its write-ahead log, for example on a full disk, it panics or calls its logger's
// Fatalf and leaves its locks held. After such an error, the database may only be read.
func guard(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			cause, ok := r.(error)
			if bug := runtime.Error(nil); !ok || errors.As(cause, &bug) {
				panic(r)
			}
			err = fmt.Errorf("metadata store can no longer write: %w", cause)
		}
	}()
	return f()
}
