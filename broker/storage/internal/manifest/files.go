package manifest

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// Segment describes a segment file and its indexes.
type Segment struct {
	// Sealed is true if the file has durably reached its final size. Otherwise the entry applies only while the file has that size.
	Sealed bool
	Size   int64
	// Offsets and Times are index.NoSum until the indexes have been derived from the batches or compared with them. Largest is valid only after that.
	Offsets, Times index.Sum
	Largest        index.TimeEntry
	// Aborted is index.NoSum if the transaction index must be rebuilt.
	Aborted index.Sum
	// Inherited is true until a transaction index from another program has been compared with the batches.
	Inherited bool
	// ArrivalMs is a time by which the records had reached the cluster, or 0 if it is not recorded. LagMs is the longest time by which a batch
	// arrived after its timestamp.
	ArrivalMs, LagMs int64
}

// Segment returns the entry of a segment.
func (m *Manifest) Segment(base kafka.Offset) (Segment, bool) {
	n, ok := m.Numbers(logfile.Name(base, logfile.Log), 11)
	extended, _ := m.Numbers(logfile.Name(base, logfile.Log), 13)
	sum := func(i int) index.Sum { return index.Sum{Size: n[i], CRC: uint32(n[i+1])} }
	return Segment{
		Sealed: n[0] == 1, Size: n[1], Offsets: sum(2), Times: sum(4), Aborted: sum(6), Largest: index.TimeEntry{Timestamp: n[8], Offset: kafka.Offset(n[9])},
		Inherited: n[10] == 1, ArrivalMs: extended[11], LagMs: extended[12],
	}, ok
}

// SetSegment sets the entry of a segment.
func (m *Manifest) SetSegment(base kafka.Offset, s Segment) {
	set := m.Hint
	if s.Sealed { // Everything but the size can be derived again.
		set = m.Set
	}
	set(logfile.Name(base, logfile.Log), fmt.Sprint(flag(s.Sealed), s.Size, s.Offsets.Size, s.Offsets.CRC, s.Times.Size, s.Times.CRC,
		s.Aborted.Size, s.Aborted.CRC, s.Largest.Timestamp, int64(s.Largest.Offset), flag(s.Inherited), s.ArrivalMs, s.LagMs))
}

// DeleteSegment removes the entry of a segment.
func (m *Manifest) DeleteSegment(base kafka.Offset) { m.Delete(logfile.Name(base, logfile.Log)) }

// DeleteChecksums removes the entries that describe the content of files.
func (m *Manifest) DeleteChecksums() {
	for _, key := range slices.Sorted(slices.Values(m.Keys(""))) {
		if _, _, ofFile := logfile.Parse(key); ofFile || key == closedKey || strings.HasSuffix(key, "checkpoint") {
			m.Delete(key)
		}
	}
}

// Described returns the offsets of the files with a suffix that have an entry, in ascending order.
func (m *Manifest) Described(suffix string) []kafka.Offset {
	return logfile.Offsets(m.Keys(""), suffix)
}

// CheckSize returns an error if the entry shows that a sealed segment does not have the given size.
func (s Segment) CheckSize(size int64) error {
	if !s.Sealed || s.Size == size {
		return nil
	}
	return fmt.Errorf("the segment has %d bytes, but it was sealed with %d bytes", size, s.Size)
}

// maxOpen limits the open transactions in the entry of a snapshot.
const maxOpen = 256

// SetSnapshot records the checksum and the open transactions of the valid producer snapshot at an offset. It causes no fsync, so the entry of an earlier
// snapshot must have been durably removed.
func (m *Manifest) SetSnapshot(at kafka.Offset, data []byte) {
	m.Hint(logfile.Name(at, logfile.Snapshot), describeSnapshot(data))
}

// StoreSnapshot is like SetSnapshot, but the next Sync makes the entry durable.
func (m *Manifest) StoreSnapshot(at kafka.Offset, data []byte) {
	name := logfile.Name(at, logfile.Snapshot)
	m.Delete(name) // An equal value may only be a hint.
	m.Set(name, describeSnapshot(data))
}

func describeSnapshot(data []byte) string {
	value := fmt.Sprint(index.SumOf(data).CRC)
	if open, count := producer.OnlyOpen(data); count <= maxOpen {
		value += " " + base64.StdEncoding.EncodeToString(open)
	}
	return value
}

// HasSnapshot reports whether a snapshot has an entry.
func (m *Manifest) HasSnapshot(at kafka.Offset) bool {
	return m.Get(logfile.Name(at, logfile.Snapshot)) != ""
}

// OpenTransactions returns the producers that have an open transaction in a snapshot. A tiered log cannot derive them for its first local segment.
func (m *Manifest) OpenTransactions(at kafka.Offset) ([]producer.Entry, bool) {
	fields := strings.Fields(m.Get(logfile.Name(at, logfile.Snapshot)))
	if len(fields) < 2 {
		return nil, false
	}
	data, _ := base64.StdEncoding.DecodeString(fields[1]) // The snapshot's own checksum rejects anything malformed.
	open, err := producer.ParseSnapshot(data)
	return open, err == nil
}

// ParseSnapshot is like producer.ParseSnapshot, but also rejects a valid snapshot that is not the recorded one. A snapshot does not contain its offset.
func (m *Manifest) ParseSnapshot(at kafka.Offset, data []byte) ([]producer.Entry, error) {
	return m.parseProducers(logfile.Name(at, logfile.Snapshot), data, producer.ParseSnapshot)
}

// SetHistory records the checksum of a snapshot's history file.
func (m *Manifest) SetHistory(at kafka.Offset, data []byte) {
	m.Hint(sidecar.ProducerHistory.At(at), fmt.Sprint(index.SumOf(data).CRC))
}

// ParseHistory is like ParseSnapshot for a history file.
func (m *Manifest) ParseHistory(at kafka.Offset, data []byte) ([]producer.Entry, error) {
	return m.parseProducers(sidecar.ProducerHistory.At(at), data, producer.ParseHistory)
}

func (m *Manifest) parseProducers(name string, data []byte, parse func([]byte) ([]producer.Entry, error)) ([]producer.Entry, error) {
	entries, err := parse(data)
	if n, ok := m.Numbers(name, 1); err == nil && ok && uint32(n[0]) != index.SumOf(data).CRC {
		return nil, fmt.Errorf("%w: the content belongs to another snapshot", producer.ErrCorrupt)
	}
	return entries, err
}

// DeleteSnapshot removes the entries of a snapshot and its history file.
func (m *Manifest) DeleteSnapshot(at kafka.Offset) {
	m.Delete(logfile.Name(at, logfile.Snapshot))
	m.Delete(sidecar.ProducerHistory.At(at))
}

func flag(b bool) int {
	if b {
		return 1
	}
	return 0
}
