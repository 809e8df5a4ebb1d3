package manifest

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/broker/internal/textsum"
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
}

// Segment returns the entry of a segment.
func (m *Manifest) Segment(base kafka.Offset) (Segment, bool) {
	n, ok := m.numbers(logfile.Name(base, logfile.Log), 11)
	sum := func(i int) index.Sum { return index.Sum{Size: n[i], CRC: uint32(n[i+1])} }
	return Segment{
		Sealed: n[0] == 1, Size: n[1], Offsets: sum(2), Times: sum(4), Aborted: sum(6), Largest: index.TimeEntry{Timestamp: n[8], Offset: kafka.Offset(n[9])},
		Inherited: n[10] == 1,
	}, ok
}

// SetSegment sets the entry of a segment.
func (m *Manifest) SetSegment(base kafka.Offset, s Segment) {
	m.set(logfile.Name(base, logfile.Log), fmt.Sprint(flag(s.Sealed), s.Size, s.Offsets.Size, s.Offsets.CRC, s.Times.Size, s.Times.CRC,
		s.Aborted.Size, s.Aborted.CRC, s.Largest.Timestamp, int64(s.Largest.Offset), flag(s.Inherited)))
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

// SetSnapshot records the checksum and the open transactions of the valid producer snapshot at an offset.
func (m *Manifest) SetSnapshot(at kafka.Offset, data []byte) {
	value := fmt.Sprint(index.SumOf(data).CRC)
	if open, count := producer.OnlyOpen(data); count <= maxOpen {
		value += " " + base64.StdEncoding.EncodeToString(open)
	}
	m.set(logfile.Name(at, logfile.Snapshot), value)
}

// HasSnapshot reports whether a snapshot has an entry.
func (m *Manifest) HasSnapshot(at kafka.Offset) bool {
	return m.get(logfile.Name(at, logfile.Snapshot)) != ""
}

// OpenTransactions returns the producers that have an open transaction in a snapshot. A tiered log cannot derive them for its first local segment.
func (m *Manifest) OpenTransactions(at kafka.Offset) ([]producer.Entry, bool) {
	fields := strings.Fields(m.get(logfile.Name(at, logfile.Snapshot)))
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
	m.set(sidecar.ProducerHistory.At(at), fmt.Sprint(index.SumOf(data).CRC))
}

// ParseHistory is like ParseSnapshot for a history file.
func (m *Manifest) ParseHistory(at kafka.Offset, data []byte) ([]producer.Entry, error) {
	return m.parseProducers(sidecar.ProducerHistory.At(at), data, producer.ParseHistory)
}

func (m *Manifest) parseProducers(name string, data []byte, parse func([]byte) ([]producer.Entry, error)) ([]producer.Entry, error) {
	entries, err := parse(data)
	if n, ok := m.numbers(name, 1); err == nil && ok && uint32(n[0]) != index.SumOf(data).CRC {
		return nil, fmt.Errorf("%w: the content belongs to another snapshot", producer.ErrCorrupt)
	}
	return entries, err
}

// DeleteSnapshot is like Delete for a snapshot and its history file.
func (m *Manifest) DeleteSnapshot(at kafka.Offset) {
	m.Delete(logfile.Name(at, logfile.Snapshot))
	m.Delete(sidecar.ProducerHistory.At(at))
}

// Revision returns a revision that a file has durably reached, or 0.
func (m *Manifest) Revision(name string) textsum.Revision {
	n, _ := m.numbers(name, 1)
	return textsum.Revision(n[0])
}

// SetRevision records that a file has durably reached a revision.
func (m *Manifest) SetRevision(name string, r textsum.Revision) { m.set(name, fmt.Sprint(r)) }

// These entries describe the log and not one of its files.
const (
	topicEntry  = "topic"
	closedEntry = "closed"
)

// TopicID returns the copy of the ID in partition.metadata.
func (m *Manifest) TopicID() (kafka.TopicID, bool) {
	id, err := kafka.ParseUUID(m.get(topicEntry))
	return id, err == nil && !id.IsZero()
}

// SetTopicID records the ID in partition.metadata.
func (m *Manifest) SetTopicID(id kafka.TopicID) { m.set(topicEntry, id.String()) }

// Closed describes a log at a clean shutdown.
type Closed struct {
	End, HighWatermark kafka.Offset
	// HasSnapshot is false if the log needed no producer snapshot.
	HasSnapshot bool
}

// Closed returns the entry of a clean shutdown at which the log had the given end offset.
func (m *Manifest) Closed(end kafka.Offset) (Closed, bool) {
	n, ok := m.numbers(closedEntry, 3)
	c := Closed{End: kafka.Offset(n[0]), HighWatermark: kafka.Offset(n[1]), HasSnapshot: n[2] == 1}
	return c, ok && c.End == end
}

// SetClosed records a clean shutdown.
func (m *Manifest) SetClosed(c Closed) {
	m.set(closedEntry, fmt.Sprint(int64(c.End), int64(c.HighWatermark), flag(c.HasSnapshot)))
}

// DeleteClosed is like Delete for the entry of a clean shutdown.
func (m *Manifest) DeleteClosed() { m.Delete(closedEntry) }

// findingsEntry describes the disk of a log directory.
const findingsEntry = "corruption"

// Finding identifies a corrupt segment, and tells when it was first found.
type Finding struct {
	ID   uint32
	AtMs int64
}

// Findings lists the latest corruption on a disk, oldest first. Unused elements are zero.
type Findings [3]Finding

// Findings returns the findings of a log directory.
func (m *Manifest) Findings() (all Findings) {
	n, _ := m.numbers(findingsEntry, 2*len(all))
	for i := range all {
		all[i] = Finding{ID: uint32(n[2*i]), AtMs: n[2*i+1]}
	}
	return all
}

// AddFinding replaces the oldest finding, unless the segment is already listed. Calls must not overlap.
func (m *Manifest) AddFinding(added Finding) {
	all := m.Findings()
	if slices.ContainsFunc(all[:], func(f Finding) bool { return f.ID == added.ID }) {
		return
	}
	var fields []string
	for _, f := range append(all[1:], added) {
		fields = append(fields, fmt.Sprint(f.ID, f.AtMs))
	}
	m.set(findingsEntry, strings.Join(fields, " "))
}

// numbers returns the first count fields of an entry. A later release may add fields.
func (m *Manifest) numbers(name string, count int) (n []int64, ok bool) {
	n, fields := make([]int64, count), strings.Fields(m.get(name))
	if len(fields) < count {
		return n, false
	}
	for i := range n {
		var err error
		if n[i], err = strconv.ParseInt(fields[i], 10, 64); err != nil {
			return make([]int64, count), false
		}
	}
	return n, true
}

func flag(b bool) int {
	if b {
		return 1
	}
	return 0
}
