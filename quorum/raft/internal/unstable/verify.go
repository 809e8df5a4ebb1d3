package unstable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble"
	"github.com/cockroachdb/pebble/sstable"
	pebblevfs "github.com/cockroachdb/pebble/vfs"
	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft/internal/membership"
)

// Verify reads the files in dragonboat's directory from the device, and checks that the replica has everything that it has made durable. It takes no
// lock and writes nothing. If the replica is running, a concurrent write can cause an error, which is conclusive only if it repeats.
func Verify(dir string, replica membership.ReplicaID) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = Recovered(r)
		}
		if err != nil {
			err = nodedir.AsCorrupt(fmt.Errorf("raft: verify the raft log in %s: %w", dir, err))
		}
	}()
	mark := readSyncMark(dir) // It is read first, because a running replica advances it.
	path, err := findLog(dir)
	if err != nil {
		return err
	}
	if err := errors.Join(verifyFlagFiles(dir), verifyRecordFiles(path)); err != nil {
		return err
	}
	l := &StoppedLog{replica: replica}
	if l.db, err = openReadOnly(path, unlockedFS{pebblevfs.Default}); err != nil {
		return err
	}
	defer l.Close()
	if err := l.verifyTables(path); err != nil {
		return err
	}
	// A new replica has no state yet. The mark shows whether it should have one.
	if err := l.readState(); err != nil && !errors.Is(err, pebble.ErrNotFound) {
		return err
	}
	last := max(l.Last, l.Snapshot.Index)
	if mark.Replica == uint64(replica) && !mark.holds(l.State, last) {
		return fmt.Errorf("it ends at index %d in term %d, and has lost entries or a vote that this controller acknowledged", last, l.State.Term)
	}
	for _, err := range l.Entries(l.Snapshot.Index+1, l.Last) {
		if err != nil {
			return err
		}
	}
	return verifySnapshot(filepath.Dir(path), &l.Snapshot)
}

type unlockedFS struct{ pebblevfs.FS }

// Lock does not open the lock file, because closing it would release this process's lock.
func (unlockedFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// openUncached opens a file so that reads come from the device.
func openUncached(path string) (*os.File, error) {
	if f, err := vfs.Default.Open(path); err == nil {
		vfs.DropCache(f, 0)
		_ = f.Close() // Nothing was written.
	}
	return os.Open(path)
}

// maxVerifiedFile is twice the size at which dragonboat replaces a manifest. WALs are smaller.
const maxVerifiedFile = 256 << 20

func readUncached(path string) ([]byte, error) {
	f, err := openUncached(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxVerifiedFile))
}

func verifyFlagFiles(dir string) error {
	for _, name := range []string{FlagFile, "NODEHOST.ID"} {
		b, err := readUncached(filepath.Join(dir, name))
		switch {
		case errors.Is(err, fs.ErrNotExist) && name != FlagFile: // Dragonboat generates a new ID, which kvorum does not use.
		case err != nil:
			return err
		case len(b) < 8 || !bytes.Equal(b[:8], flagSum(b[8:])):
			return fmt.Errorf("%s is corrupt", name)
		}
	}
	return nil
}

// verifyRecordFiles checks the current manifest and the last WAL, in which Pebble tolerates invalid records.
func verifyRecordFiles(dir string) error {
	current, err := readUncached(filepath.Join(dir, "CURRENT"))
	if err != nil {
		return err
	}
	var manifest uint64
	if _, err := fmt.Sscanf(string(current), "MANIFEST-%d\n", &manifest); err != nil {
		return errors.New("CURRENT is corrupt")
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var wal uint64
	for _, e := range entries {
		if n, err := strconv.ParseUint(strings.TrimSuffix(e.Name(), ".log"), 10, 64); err == nil {
			wal = max(wal, n)
		}
	}
	if wal == 0 {
		return errors.New("its WAL is missing")
	}
	verify := func(name string, wal uint32) error {
		data, err := readUncached(filepath.Join(dir, name))
		if err == nil {
			err = verifyRecords(recordFile{data, wal})
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	return errors.Join(verify(fmt.Sprintf("MANIFEST-%06d", manifest), 0), verify(fmt.Sprintf("%06d.log", wal), uint32(wal)))
}

// verifyTables checks every block, because a compaction also reads the blocks of obsolete entries.
func (l *StoppedLog) verifyTables(dir string) error {
	levels, err := l.db.SSTables()
	for _, level := range levels {
		for i := range level {
			name := level[i].FileNum.String() + ".sst"
			if err := verifyTable(filepath.Join(dir, name)); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return err
}

func verifyTable(path string) error {
	f, err := openUncached(path)
	if err != nil {
		return err
	}
	r, err := sstable.NewReader(f, sstable.ReaderOptions{}) // It closes f.
	if err != nil {
		return err
	}
	defer r.Close()
	return r.ValidateBlockChecksums()
}

// A snapshot file has a header, blocks that each end with a CRC-32, and a tail (dragonboat's internal/rsm).
const (
	snapshotVersion    = 2
	snapshotHeaderSize = 1024
	snapshotBlockSize  = 2<<20 + crc32.Size
	snapshotTailSize   = 16
)

// verifySnapshot checks the file of a received snapshot. Dragonboat never reads the file of a local snapshot.
func verifySnapshot(dir string, s *raftpb.Snapshot) error {
	if s.Index == 0 || s.Dummy {
		return nil
	}
	name := fmt.Sprintf("snapshot-%016X", s.Index)
	found, err := fs.Glob(os.DirFS(dir), "snapshot-part-*/*/"+name+"/"+name+".gbsnap")
	if err != nil || len(found) == 0 {
		return fmt.Errorf("%s is missing", name)
	}
	f, err := openUncached(filepath.Join(dir, found[0]))
	if err != nil {
		return err
	}
	defer f.Close()
	if err := verifySnapshotFile(f); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func verifySnapshotFile(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	b := make([]byte, snapshotBlockSize)
	if _, err := io.ReadFull(f, b[:snapshotHeaderSize]); err != nil {
		return err
	}
	left := info.Size() - snapshotHeaderSize - snapshotTailSize
	if left <= 0 || !validSnapshotHeader(b[:snapshotHeaderSize]) {
		return errors.New("invalid header or size")
	}
	for ; left > 0; left -= snapshotBlockSize {
		block := b[:min(left, snapshotBlockSize)]
		if _, err := io.ReadFull(f, block); err != nil {
			return err
		}
		if n := len(block) - crc32.Size; n < 0 || crc32.ChecksumIEEE(block[:n]) != binary.BigEndian.Uint32(block[n:]) {
			return errors.New("checksum mismatch")
		}
	}
	return nil
}

func validSnapshotHeader(b []byte) bool {
	size, rest := binary.LittleEndian.Uint64(b), b[8:]
	var h raftpb.SnapshotHeader
	if size > uint64(len(rest)-crc32.Size) || h.Unmarshal(rest[:size]) != nil {
		return false
	}
	sum := binary.BigEndian.Uint32(rest[size:]) // It is 0 in a shrunk file.
	return (sum == 0 || sum == crc32.ChecksumIEEE(rest[:size])) &&
		h.Version == snapshotVersion && h.ChecksumType == raftpb.CRC32IEEE && h.CompressionType == raftpb.NoCompression
}
