// Package index implements the three indexes of a log segment in Apache Kafka's formats: Offset, Time and Txn. Each index maintains the checksum of
// its entries. Package storage stores those checksums, verifies the entries that it uses against the batches, and rebuilds an index that is corrupt.
//
// Lookups may run concurrently with one goroutine that modifies the index.
package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"

	"kvorum/broker/storage/internal/filecache"
	"kvorum/internal/vfs"
)

// ErrCorrupt marks an index that is inconsistent with itself or with its segment. Such an index is rebuilt from the segment.
var ErrCorrupt = errors.New("corrupt index")

// maxTail limits the in-memory entries of an index, in bytes. It is large enough that lookups near the end of a log need no I/O, and small enough for
// a broker with thousands of busy partitions.
const maxTail = 32 << 10

// indexPage is the size of the single read that completes a binary search in the file.
const indexPage = 4 << 10

// entries implements the storage of the offset index and the time index. It holds fixed-width entries in ascending order. Older entries are in the
// file, and the latest ones stay in memory until Flush. Lookups do not wait for the write(2) of an append.
//
// Apache Kafka memory-maps these files, whereas kvorum reads and writes them. A full or failing disk therefore causes a system call error instead of
// a fatal signal, and 10,000 idle partitions need no mappings.
type entries struct {
	file  *filecache.File
	width int

	mu        sync.RWMutex
	loaded    bool // stored is valid
	uncreated bool // the file may not exist; Flush creates it even without entries
	stored    int  // number of entries in the file
	tail      []byte
	sum       Sum // of the entries in the file
	// rebuilding is true from Clear until the entries have been written. A full disk then leaves them in memory, so that the segment stays readable.
	rebuilding bool
}

// column is one numeric field of an entry.
type column struct{ at, width int }

func (c column) of(entry []byte) int64 {
	if c.width == 8 {
		return int64(binary.BigEndian.Uint64(entry[c.at:]))
	}
	return int64(int32(binary.BigEndian.Uint32(entry[c.at:])))
}

// maxWidth is the width of the widest entry.
const maxWidth = 12

type entry [maxWidth]byte

// load determines the number of entries in the file. Apache Kafka preallocates the index of an active segment, so trailing zeros are not entries.
// x.mu must be held.
func (x *entries) load() error {
	if x.loaded {
		return nil
	}
	f, err := x.file.Acquire()
	if err != nil {
		return err
	}
	defer x.file.Release()
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("stat %s: %w", x.file.Name(), err)
	}
	// The first entry may be all zeros. Any later entry is all zeros only if it was never written.
	low, high := 1, int(info.Size())/x.width
	for low < high {
		middle := int(uint(low+high) / 2)
		var e entry
		if err := x.read(f, middle, e[:x.width]); err != nil {
			return err
		}
		if e == (entry{}) {
			high = middle
		} else {
			low = middle + 1
		}
	}
	x.stored, x.loaded = high, true
	return nil
}

// read fills dst with entries from the file, starting at entry i.
func (x *entries) read(f vfs.File, i int, dst []byte) error {
	if _, err := f.ReadAt(dst, int64(i)*int64(x.width)); err != nil {
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%w: %s ends before entry %d", ErrCorrupt, x.file.Name(), i)
		}
		if errors.Is(err, syscall.EIO) { // If the whole disk has failed, the rebuild fails too.
			err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		return fmt.Errorf("read entry %d of %s: %w", i, x.file.Name(), err)
	}
	return nil
}

// ready loads the index on first use. On success it returns with x.mu read-locked.
func (x *entries) ready() error {
	x.mu.RLock()
	if x.loaded {
		return nil
	}
	x.mu.RUnlock()
	x.mu.Lock()
	err := x.load()
	x.mu.Unlock()
	if err != nil {
		return err
	}
	x.mu.RLock()
	return nil
}

// count returns the number of entries. x.mu must be held.
func (x *entries) count() int { return x.stored + len(x.tail)/x.width }

// floor returns the index and the content of the last entry whose column c is at most key. The index is -1 if there is no such entry.
func (x *entries) floor(c column, key int64) (int, entry, error) {
	if err := x.ready(); err != nil {
		return -1, entry{}, err
	}
	defer x.mu.RUnlock()
	if n := len(x.tail) / x.width; n > 0 && c.of(x.tail) <= key {
		low := search(x.tail, x.width, n, c, key)
		return x.stored + low, x.entryAt(x.tail, low), nil
	}
	if x.stored == 0 {
		return -1, entry{}, nil
	}
	return x.floorStored(c, key)
}

// search returns the index of the last of n entries whose column c is at most key. The first entry must satisfy that condition.
func search(data []byte, width, n int, c column, key int64) int {
	low, high := 0, n-1
	for low < high {
		middle := int(uint(low+high+1) / 2)
		if c.of(data[middle*width:]) <= key {
			low = middle
		} else {
			high = middle - 1
		}
	}
	return low
}

func (x *entries) entryAt(data []byte, i int) (e entry) {
	copy(e[:], data[i*x.width:(i+1)*x.width])
	return e
}

// pages pools the buffers for searches in index files.
var pages = sync.Pool{New: func() any { return new([indexPage]byte) }}

// floorStored does a binary search in the file. It reads single entries until the range fits in one page, and then searches that page in memory.
func (x *entries) floorStored(c column, key int64) (int, entry, error) {
	f, err := x.file.Acquire()
	if err != nil {
		return -1, entry{}, err
	}
	defer x.file.Release()
	page := pages.Get().(*[indexPage]byte)
	defer pages.Put(page)
	perPage := indexPage / x.width
	low, high := 0, x.stored // The result is in [low-1, high-1].
	for high-low > perPage {
		middle := int(uint(low+high) / 2)
		e := page[:x.width]
		if err := x.read(f, middle, e); err != nil {
			return -1, entry{}, err
		}
		if c.of(e) <= key {
			low = middle
		} else {
			high = middle
		}
	}
	data := page[:(high-low)*x.width]
	if err := x.read(f, low, data); err != nil {
		return -1, entry{}, err
	}
	if c.of(data) > key {
		return -1, entry{}, nil // In this case low is 0.
	}
	i := search(data, x.width, high-low, c, key)
	return low + i, x.entryAt(data, i), nil
}

// atLocked returns entry i, or false if i is out of range. The caller must have called ready.
func (x *entries) atLocked(i int) (entry, bool, error) {
	switch {
	case i < 0 || i >= x.count():
		return entry{}, false, nil
	case i >= x.stored:
		return x.entryAt(x.tail, i-x.stored), true, nil
	}
	f, err := x.file.Acquire()
	if err != nil {
		return entry{}, false, err
	}
	defer x.file.Release()
	var e entry
	err = x.read(f, i, e[:x.width])
	return e, err == nil, err
}

// last returns the last entry, or false if the index is empty.
func (x *entries) last() (entry, bool, error) {
	if err := x.ready(); err != nil {
		return entry{}, false, err
	}
	defer x.mu.RUnlock()
	return x.atLocked(x.count() - 1)
}

// append adds an entry in memory. If the tail exceeds maxTail, it writes the older half to the file.
func (x *entries) append(e []byte) error {
	x.mu.Lock()
	x.tail = append(x.tail, e...)
	long := len(x.tail) > maxTail && len(x.tail)%maxTail <= x.width // A deferred write is not retried for every entry.
	x.mu.Unlock()
	if long {
		return x.unlessDeferred(x.write(len(x.tail) / x.width / 2))
	}
	return nil
}

// Flush writes the tail to the file without an fsync.
func (x *entries) Flush() error {
	x.mu.RLock()
	n := len(x.tail) / x.width
	x.mu.RUnlock()
	if n > 0 || x.uncreated {
		if err := x.write(n); err != nil {
			return x.unlessDeferred(err)
		}
	}
	x.rebuilding = false
	return nil
}

// unlessDeferred returns the error of a write, or nil if the write can wait for disk space.
func (x *entries) unlessDeferred(err error) error {
	if x.rebuilding && vfs.NoSpace(err) && !vfs.SyncFailed(err) {
		return nil
	}
	return err
}

// write moves the first n entries of the tail to the file. Only one goroutine at a time may append, flush or truncate.
func (x *entries) write(n int) error {
	data := x.tail[:n*x.width]
	sum := x.sum.extend(data)
	if _, err := x.file.WriteAt(data, int64(x.stored)*int64(x.width)); err != nil {
		return fmt.Errorf("write %d entries to %s: %w", n, x.file.Name(), err)
	}
	x.mu.Lock()
	x.stored, x.sum, x.uncreated = x.stored+n, sum, false
	x.tail = append(x.tail[:0], x.tail[n*x.width:]...)
	x.mu.Unlock()
	return nil
}

// truncate keeps the first n entries.
func (x *entries) truncate(n int) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.load(); err != nil {
		return err
	}
	if n >= x.stored {
		x.tail = x.tail[:min(len(x.tail), (n-x.stored)*x.width)]
	} else {
		if x.sum != NoSum {
			data, err := x.readStored()
			if err != nil {
				return err
			}
			x.sum = SumOf(data[:n*x.width])
		}
		x.stored, x.tail = n, nil
	}
	return x.file.Truncate(int64(x.stored) * int64(x.width))
}

// Full reports whether the index has reached the given size (segment.index.bytes). Apache Kafka reserves one entry of the time index for the roll.
// kvorum reserves one in both indexes.
func (x *entries) Full(bytes int64) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return int64(x.count()+1) >= max(bytes/int64(x.width), 2)
}

// Clear removes all entries, regardless of the file's content.
func (x *entries) Clear() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.stored, x.tail, x.loaded, x.sum, x.rebuilding = 0, nil, true, Sum{}, true
	x.file.Reopen()
	err := x.file.Truncate(0)
	x.uncreated = err != nil
	return x.unlessDeferred(err)
}

// Bytes returns the size of the index entries, as far as it is known without reading the file.
func (x *entries) Bytes() int64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return int64(x.count()) * int64(x.width)
}

// File returns the file of the index.
func (x *entries) File() *filecache.File { return x.file }

// MarkEmpty records that a new index has no entries, so that its file is not read. The index must not be shared yet.
func (x *entries) MarkEmpty() { x.loaded, x.sum = true, Sum{} }

// MarkUncreated records that the file may not exist, so that Flush creates it even without entries. The index must not be shared yet.
func (x *entries) MarkUncreated() { x.uncreated = true }

// truncateAbove removes the entries whose column c exceeds key.
func (x *entries) truncateAbove(c column, key int64) error {
	i, _, err := x.floor(c, key)
	if err != nil {
		return err
	}
	return x.truncate(i + 1)
}
