package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"kvorum/internal/kafka"
)

// AbortedTransaction describes an aborted transaction. read_committed consumers must skip the records of Producer from offset First up to the marker.
type AbortedTransaction struct {
	Producer kafka.ProducerID
	First    kafka.Offset // offset of the first record
	Last     kafka.Offset // offset of the abort marker
	// LastStable is the last stable offset at the time the marker was written. No transaction that was aborted later started below it.
	LastStable kafka.Offset
}

// txnIndex lists the aborted transactions whose markers are in a segment, in marker order (TransactionIndex). The file exists only if the segment has
// had an aborted transaction. Entries are written immediately and fsynced together with the segment, because nothing else reveals which records
// read_committed consumers must skip.
type txnIndex struct {
	file *file

	mu     sync.RWMutex
	loaded bool
	lost   error // corruption that prevents rebuilding the entries
	list   []AbortedTransaction
	dirty  bool // some changes are not fsynced
}

const (
	txnEntry   = 34
	txnVersion = 0
)

func newTxnIndex(f *file) *txnIndex { return &txnIndex{file: f} }

func appendAborted(dst []byte, a AbortedTransaction) []byte {
	dst = binary.BigEndian.AppendUint16(dst, txnVersion)
	for _, v := range [...]int64{int64(a.Producer), int64(a.First), int64(a.Last), int64(a.LastStable)} {
		dst = binary.BigEndian.AppendUint64(dst, uint64(v))
	}
	return dst
}

// parseAborted parses the content of a .txnindex file. The marker offsets must be increasing and must not be below the segment's base offset.
func parseAborted(data []byte, base kafka.Offset) ([]AbortedTransaction, error) {
	if len(data)%txnEntry != 0 {
		return nil, fmt.Errorf("%w: transaction index size of %d bytes is not a multiple of %d", errIndex, len(data), txnEntry)
	}
	list := make([]AbortedTransaction, 0, len(data)/txnEntry)
	for ; len(data) > 0; data = data[txnEntry:] {
		if v := binary.BigEndian.Uint16(data); v > txnVersion {
			return nil, fmt.Errorf("%w: aborted transaction has unsupported version %d", errIndex, v)
		}
		number := func(i int) int64 { return int64(binary.BigEndian.Uint64(data[2+8*i:])) }
		a := AbortedTransaction{kafka.ProducerID(number(0)), kafka.Offset(number(1)), kafka.Offset(number(2)), kafka.Offset(number(3))}
		if a.Last < base || a.First > a.Last || a.First < 0 || (len(list) > 0 && a.Last <= list[len(list)-1].Last) {
			return nil, fmt.Errorf("%w: aborted transaction has invalid offset range %d to %d", errIndex, a.First, a.Last)
		}
		list = append(list, a)
	}
	return list, nil
}

// load reads the file on first use. x.mu must be held.
func (x *txnIndex) load() error {
	if x.loaded {
		return nil
	}
	if x.lost != nil {
		return x.lost
	}
	data, err := x.file.contents()
	if errors.Is(err, errNotExist) {
		x.loaded = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", x.file.name(), err)
	}
	base, _, _ := parseName(x.file.cache.fs.PathBase(x.file.name()))
	if x.list, err = parseAborted(data, base); err != nil {
		x.list = nil
		return fmt.Errorf("read %s: %w: %w", x.file.name(), errTxnIndex, err)
	}
	x.loaded = true
	return nil
}

// all returns the entries. The caller must not modify the slice.
func (x *txnIndex) all() ([]AbortedTransaction, error) {
	x.mu.RLock()
	if x.loaded {
		defer x.mu.RUnlock()
		return x.list, nil
	}
	x.mu.RUnlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	err := x.load()
	return x.list, err
}

// add appends an entry. It ignores entries that already exist, because recovery replays markers that were indexed before the crash.
func (x *txnIndex) add(a AbortedTransaction) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.load(); err != nil {
		return err
	}
	if n := len(x.list); n > 0 && x.list[n-1].Last >= a.Last {
		return nil
	}
	f, err := x.file.acquire()
	if err != nil {
		return err
	}
	defer x.file.release()
	if _, err := f.WriteAt(appendAborted(nil, a), int64(len(x.list))*txnEntry); err != nil {
		return fmt.Errorf("write an aborted transaction to %s: %w", x.file.name(), err)
	}
	x.list = append(x.list, a)
	x.dirty = true
	return nil
}

// truncate drops the entries whose markers are at or after an offset.
func (x *txnIndex) truncate(at kafka.Offset) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.load(); err != nil {
		return err
	}
	keep := len(x.list)
	for keep > 0 && x.list[keep-1].Last >= at {
		keep--
	}
	if keep == len(x.list) {
		return nil
	}
	x.list = x.list[:keep:keep]
	x.dirty = true
	return x.file.truncate(int64(keep) * txnEntry)
}

// flush fsyncs the index if it has changed.
func (x *txnIndex) flush() error {
	x.mu.Lock()
	dirty := x.dirty
	x.dirty = false
	x.mu.Unlock()
	if !dirty {
		return nil
	}
	return x.file.sync()
}

// reset removes all entries before recovery rebuilds them.
func (x *txnIndex) reset() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.loaded, x.lost, x.list, x.dirty = true, nil, nil, false
	if _, err := x.file.cache.fs.Stat(x.file.name()); errors.Is(err, errNotExist) {
		return nil
	}
	x.dirty = true
	return x.file.truncate(0)
}
