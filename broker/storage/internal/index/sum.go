package index

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"kvorum/broker/storage/internal/filecache"
)

// Sum is the size and the CRC-32C of an index file. The zero value describes an empty file.
type Sum struct {
	Size int64
	CRC  uint32
}

// NoSum means that the correct content of an index is unknown.
var NoSum = Sum{Size: -1}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// SumOf returns the Sum of a file's content.
func SumOf(data []byte) Sum { return Sum{}.extend(data) }

func (s Sum) extend(data []byte) Sum {
	if s == NoSum {
		return s
	}
	return Sum{s.Size + int64(len(data)), crc32.Update(s.CRC, castagnoli, data)}
}

// Check returns ErrCorrupt if the Sum is known and a file's content does not match it.
func (s Sum) Check(path string, data []byte) error {
	if s == NoSum {
		return nil
	}
	if got := SumOf(data); got != s {
		return fmt.Errorf("%w: %s has %d bytes with checksum %08x, expected %d bytes with checksum %08x", ErrCorrupt, path, got.Size, got.CRC, s.Size, s.CRC)
	}
	return nil
}

// checkFile is like Check for the file that now has the handle's path, which may not be the open one. An optional file counts as empty if it is missing.
func (s Sum) checkFile(f *filecache.File, optional bool) error {
	data, err := f.Contents()
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && !optional:
		return fmt.Errorf("%w: %s is missing", ErrCorrupt, f.Name())
	case !missing && err != nil:
		return err
	}
	return s.Check(f.Name(), data)
}

// Sum returns the Sum that the file has after a Flush, or NoSum. It is computed from the entries as they are added, and never from the file.
func (x *entries) Sum() Sum {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.sum.extend(x.tail)
}

// Expect declares the correct content of the file, which must not be NoSum. It counts as a modification of the index.
func (x *entries) Expect(s Sum) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sum, x.stored, x.loaded = s, int(s.Size)/x.width, true
}

// Verify reads the file, and returns ErrCorrupt if it is missing or does not match its Sum. A concurrent modification can also cause that error.
func (x *entries) Verify() error {
	x.mu.RLock()
	sum, uncreated := x.sum, x.uncreated
	x.mu.RUnlock()
	return sum.checkFile(x.file, uncreated)
}

// Sum returns the Sum of the correct entries, or NoSum if they are unknown.
func (x *Txn) Sum() Sum {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.sum
}

// Expect declares the correct content of the file. With NoSum, the index must be rebuilt before it is used. The index must not be shared yet.
func (x *Txn) Expect(s Sum) { x.sum, x.expected, x.loaded = s, true, s == Sum{} }

// Verify is like the Verify of the other indexes. It also fails if the index must be rebuilt.
func (x *Txn) Verify() error {
	if sum := x.Sum(); sum != NoSum {
		return sum.checkFile(x.file, true)
	}
	_, err := x.All()
	return err
}
