package producer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"kvorum/internal/kafka"
)

// ErrCorrupt marks an invalid producer snapshot. The log then deletes the file and rebuilds the state from an older snapshot or from its batches.
var ErrCorrupt = errors.New("producer snapshot is corrupt")

// The layout of a .snapshot file is big-endian (ProducerSnapshot v1). It contains only the latest batch of each producer. See History for the other
// batches.
//
//	 0 version   int16   1
//	 2 crc       uint32  CRC-32C from byte 6 to the end
//	 6 count     int32
//	10 entries   count times:
//	    0 producer ID               int64
//	    8 epoch                     int16
//	   10 last sequence             int32  -1 without a batch
//	   14 last offset               int64  -1 without a batch
//	   22 offset delta              int32
//	   26 timestamp                 int64
//	   34 coordinator epoch         int32
//	   38 first offset of the open transaction  int64  -1 for none
const (
	snapshotVersion = 1
	snapshotHeader  = 10
	snapshotEntry   = 46
	crcFrom         = 6
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum computes the checksum of a complete snapshot file.
func checksum(file []byte) uint32 { return crc32.Checksum(file[crcFrom:], castagnoli) }

// AppendSnapshot appends to dst the content of a .snapshot file with the given entries, in the given order.
func AppendSnapshot(dst []byte, entries []Entry) []byte {
	from := len(dst)
	dst = binary.BigEndian.AppendUint16(dst, snapshotVersion)
	dst = append(dst, 0, 0, 0, 0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(entries)))
	for i := range entries {
		e := &entries[i]
		last, _ := e.Last()
		dst = binary.BigEndian.AppendUint64(dst, uint64(e.ID))
		dst = binary.BigEndian.AppendUint16(dst, uint16(e.Epoch))
		dst = binary.BigEndian.AppendUint32(dst, uint32(last.LastSequence))
		dst = binary.BigEndian.AppendUint64(dst, uint64(last.LastOffset))
		dst = binary.BigEndian.AppendUint32(dst, uint32(last.OffsetDelta))
		dst = binary.BigEndian.AppendUint64(dst, uint64(e.TimestampMs))
		dst = binary.BigEndian.AppendUint32(dst, uint32(e.CoordinatorEpoch))
		dst = binary.BigEndian.AppendUint64(dst, uint64(e.TransactionFirst))
	}
	binary.BigEndian.PutUint32(dst[from+2:], checksum(dst[from:]))
	return dst
}

// Snapshot returns the content of a .snapshot file for s at offset s.End().
func (s *State) Snapshot() []byte {
	return AppendSnapshot(make([]byte, 0, snapshotHeader+snapshotEntry*len(s.producers)), s.Entries())
}

// OnlyOpen returns a snapshot with those entries of a valid snapshot that have an open transaction, and their number.
func OnlyOpen(data []byte) (snapshot []byte, count int) {
	var open []Entry
	for rest := data[snapshotHeader:]; len(rest) > 0; rest = rest[snapshotEntry:] {
		if e := parseEntry(rest); e.TransactionFirst != kafka.NoOffset {
			open = append(open, e)
		}
	}
	return AppendSnapshot(nil, open), len(open)
}

// ParseSnapshot parses the content of a .snapshot file. All errors wrap ErrCorrupt. The entries use about five times as much memory as data.
func ParseSnapshot(data []byte) ([]Entry, error) {
	entries, err := parseEntries(data)
	if err != nil {
		return nil, err
	}
	return entries, distinct(entries)
}

func parseEntries(data []byte) ([]Entry, error) {
	if len(data) < snapshotHeader {
		return nil, fmt.Errorf("%w: %d bytes is shorter than the %d-byte header", ErrCorrupt, len(data), snapshotHeader)
	}
	if v := int16(binary.BigEndian.Uint16(data)); v != snapshotVersion {
		return nil, fmt.Errorf("%w: unsupported version %d", ErrCorrupt, v)
	}
	if stored, computed := binary.BigEndian.Uint32(data[2:]), checksum(data); stored != computed {
		return nil, fmt.Errorf("%w: checksum mismatch: stored %08x, computed %08x", ErrCorrupt, stored, computed)
	}
	count := int64(int32(binary.BigEndian.Uint32(data[crcFrom:])))
	if rest := int64(len(data) - snapshotHeader); count*snapshotEntry != rest {
		return nil, fmt.Errorf("%w: producer count %d does not match %d bytes of entries", ErrCorrupt, count, rest)
	}
	entries := make([]Entry, 0, count)
	for rest := data[snapshotHeader:]; len(rest) > 0; rest = rest[snapshotEntry:] {
		entries = append(entries, parseEntry(rest))
	}
	return entries, nil
}

// distinct rejects two entries for the same producer, and two transactions that start at the same offset. The state could not represent them, and no
// valid log contains them.
func distinct(entries []Entry) error {
	producers := make(map[kafka.ProducerID]bool, len(entries))
	transactions := make(map[kafka.Offset]bool)
	for i := range entries {
		e := &entries[i]
		if e.ID < 0 || producers[e.ID] {
			return fmt.Errorf("%w: invalid or duplicate producer ID %d", ErrCorrupt, e.ID)
		}
		producers[e.ID] = true
		if e.TransactionFirst == kafka.NoOffset {
			continue
		}
		if transactions[e.TransactionFirst] {
			return fmt.Errorf("%w: two transactions start at offset %d", ErrCorrupt, e.TransactionFirst)
		}
		transactions[e.TransactionFirst] = true
	}
	return nil
}

func parseEntry(b []byte) Entry {
	e := Entry{
		ID:               kafka.ProducerID(binary.BigEndian.Uint64(b)),
		Epoch:            int16(binary.BigEndian.Uint16(b[8:])),
		TimestampMs:      int64(binary.BigEndian.Uint64(b[26:])),
		CoordinatorEpoch: int32(binary.BigEndian.Uint32(b[34:])),
		TransactionFirst: max(kafka.Offset(binary.BigEndian.Uint64(b[38:])), kafka.NoOffset),
	}
	if last := kafka.Offset(binary.BigEndian.Uint64(b[14:])); last >= 0 {
		e.push(Batch{
			LastSequence: int32(binary.BigEndian.Uint32(b[10:])),
			OffsetDelta:  int32(binary.BigEndian.Uint32(b[22:])),
			LastOffset:   last,
			TimestampMs:  e.TimestampMs,
		})
	}
	return e
}
