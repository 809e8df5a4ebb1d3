package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"kvorum/broker/storage/internal/filecache"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
)

// AbortedTransaction describes an aborted transaction. read_committed consumers must skip the records of Producer from offset First up to the marker.
type AbortedTransaction struct {
	Producer kafka.ProducerID
	First    kafka.Offset // offset of the first record
	Last     kafka.Offset // offset of the abort marker
	// LastStable is the last stable offset at the time the marker was written. Use EndsSearch to interpret it.
	LastStable kafka.Offset
}

// EndsSearch reports whether every transaction that was aborted later started at or after an offset.
//
// A follower appends many batches in one call, so its LastStable can be the first offset of a transaction that starts after the marker, as in Apache Kafka.
// Such a value proves nothing, because a truncation may since have replaced the batches in between.
func (a AbortedTransaction) EndsSearch(upTo kafka.Offset) bool {
	return upTo <= a.LastStable && (a.LastStable <= a.Last+1 || planted.Is(planted.ForgetNextOfProducer))
}

// Txn lists the aborted transactions whose markers are in a segment, in marker order (TransactionIndex). The file exists only if the segment has
// had an aborted transaction. Entries are written immediately and fsynced together with the segment, because nothing else reveals which records
// read_committed consumers must skip.
type Txn struct {
	// Inherited is true if another program wrote the entries, and they have not been compared with the batches.
	Inherited atomic.Bool

	file *filecache.File
	base kafka.Offset

	mu     sync.RWMutex
	loaded bool
	lost   error // corruption that prevents rebuilding the entries
	list   []AbortedTransaction
	dirty  bool // some changes are not fsynced
	sum    Sum
	// expected is true if the file is valid only if it matches sum.
	expected bool
}

const (
	txnEntrySize = 34
	txnVersion   = 0
)

// NewTxn returns the index of the segment with the given base offset. The file is read on first use.
func NewTxn(f *filecache.File, base kafka.Offset) *Txn { return &Txn{file: f, base: base, sum: NoSum} }

// File returns the file of the index.
func (x *Txn) File() *filecache.File { return x.file }

// MarkEmpty records that a new index has no entries, so that its file is not read. The index must not be shared yet.
func (x *Txn) MarkEmpty() { x.Expect(Sum{}) }

func appendAborted(dst []byte, a AbortedTransaction) []byte {
	dst = binary.BigEndian.AppendUint16(dst, txnVersion)
	for _, v := range [...]int64{int64(a.Producer), int64(a.First), int64(a.Last), int64(a.LastStable)} {
		dst = binary.BigEndian.AppendUint64(dst, uint64(v))
	}
	return dst
}

// ParseAborted parses the content of a .txnindex file. The marker offsets must be increasing and must not be below the segment's base offset.
func ParseAborted(data []byte, base kafka.Offset) ([]AbortedTransaction, error) {
	if len(data)%txnEntrySize != 0 {
		return nil, fmt.Errorf("%w: transaction index size of %d bytes is not a multiple of %d", ErrCorrupt, len(data), txnEntrySize)
	}
	list := make([]AbortedTransaction, 0, len(data)/txnEntrySize)
	for ; len(data) > 0; data = data[txnEntrySize:] {
		if v := binary.BigEndian.Uint16(data); v > txnVersion {
			return nil, fmt.Errorf("%w: aborted transaction has unsupported version %d", ErrCorrupt, v)
		}
		number := func(i int) int64 { return int64(binary.BigEndian.Uint64(data[2+8*i:])) }
		a := AbortedTransaction{kafka.ProducerID(number(0)), kafka.Offset(number(1)), kafka.Offset(number(2)), kafka.Offset(number(3))}
		if a.Last < base || a.First > a.Last || a.First < 0 || (len(list) > 0 && a.Last <= list[len(list)-1].Last) {
			return nil, fmt.Errorf("%w: aborted transaction has invalid offset range %d to %d", ErrCorrupt, a.First, a.Last)
		}
		list = append(list, a)
	}
	return list, nil
}

// load reads the file on first use. x.mu must be held.
func (x *Txn) load() error {
	if x.loaded {
		return nil
	}
	if x.lost != nil {
		return x.lost
	}
	data, err := x.file.Contents()
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("read %s: %w", x.file.Name(), err)
	}
	list, err := ParseAborted(data, x.base)
	if err == nil {
		err = x.sum.Check("the file", data)
	}
	if err == nil && x.expected && x.sum == NoSum {
		err = fmt.Errorf("%w: the file has no checksum", ErrCorrupt)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w: %w", x.file.Name(), ErrCorruptTxn, err)
	}
	x.loaded, x.list, x.sum = true, list, SumOf(data)
	return nil
}

// All returns the entries. The caller must not modify the slice.
func (x *Txn) All() ([]AbortedTransaction, error) {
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

// Add appends an entry. It ignores entries that already exist, because recovery replays markers that were indexed before the crash.
func (x *Txn) Add(a AbortedTransaction) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.load(); err != nil {
		return err
	}
	if n := len(x.list); n > 0 && x.list[n-1].Last >= a.Last {
		return nil
	}
	if _, err := x.file.WriteAt(appendAborted(nil, a), int64(len(x.list))*txnEntrySize); err != nil {
		return fmt.Errorf("write an aborted transaction to %s: %w", x.file.Name(), err)
	}
	x.list, x.sum = append(x.list, a), x.sum.extend(appendAborted(nil, a))
	x.dirty = true
	return nil
}

// Truncate drops the entries whose markers are at or after an offset.
func (x *Txn) Truncate(at kafka.Offset) error {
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
	x.sum = SumOf(EncodeAborted(x.list))
	x.dirty = true
	return x.file.Truncate(int64(keep) * txnEntrySize)
}

// Sync fsyncs the index if it has changed.
func (x *Txn) Sync() error {
	x.mu.Lock()
	dirty := x.dirty
	x.dirty = false
	x.mu.Unlock()
	if !dirty {
		return nil
	}
	return x.file.Sync()
}

// Reset removes all entries before recovery rebuilds them.
func (x *Txn) Reset() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.loaded, x.lost, x.list, x.dirty, x.sum = true, nil, nil, false, Sum{}
	if _, err := x.file.FS().Stat(x.file.Name()); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	x.dirty = true
	return x.file.Truncate(0)
}

// ErrCorruptTxn marks a corrupt transaction index. The index is rebuilt from the log, as Apache Kafka does when it loads a log
// (LogLoader.recoverSegment).
var ErrCorruptTxn = errors.New("cannot read the aborted transactions")

// Replace durably and atomically replaces the entries of a corrupt index. If the disk is full, it replaces them only in memory, and Verify continues to
// fail.
func (x *Txn) Replace(list []AbortedTransaction) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	data := EncodeAborted(list)
	sum := SumOf(data)
	if x.dirty || sum.checkFile(x.file, true) != nil { // Unsynced entries may be only in the page cache.
		if err := vfs.Replace(x.file.FS(), x.file.Name(), data); err != nil && !vfs.Exhausted(err) {
			return fmt.Errorf("rebuild %s: %w", x.file.Name(), err)
		}
	}
	x.loaded, x.lost, x.list, x.sum = true, nil, list, sum
	x.file.Reopen()
	return nil
}

// MarkLost records that the entries cannot be recovered.
func (x *Txn) MarkLost(why error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lost = why
}
