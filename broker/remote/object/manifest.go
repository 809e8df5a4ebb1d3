package object

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"kvorum/broker/remote/core"
	"kvorum/config"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
)

// Limits on a remote segment. They apply to uploads too, so every segment that this package writes can be read.
const (
	// MaxManifestSize is the maximum size of a manifest in bytes.
	MaxManifestSize = 16 << 20
	// MaxChunkSize is the maximum size of a chunk in bytes, before compression and encryption.
	MaxChunkSize = config.MaxRemoteChunkSize
	// MaxChunks is the maximum number of chunks in a segment.
	MaxChunks = 1 << 20
	// MaxIndexSize is the maximum size of each index in bytes, before encryption.
	MaxIndexSize = 256 << 20
)

// Index identifies one of the indexes of a segment.
type Index int

// The indexes of a segment, in the order in which they are stored. Only the transaction index is optional.
const (
	OffsetIndex Index = iota
	TimeIndex
	ProducerSnapshot
	LeaderEpochIndex
	TransactionIndex
	indexCount
)

var indexNames = [indexCount]string{"offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"}

// String returns the name of the index in the manifest.
func (i Index) String() string { return indexNames[i] }

// Indexes holds the content of a segment's indexes, by Index. A nil transaction index is recorded as absent.
type Indexes [indexCount][]byte

const manifestVersion = "1"

// document is the JSON form of a manifest. The plugin rejects any additional field at the top level.
type document struct {
	Version    string      `json:"version"`
	Chunks     chunkIndex  `json:"chunkIndex"`
	Indexes    indexSpans  `json:"segmentIndexes"`
	Compressed bool        `json:"compression"`
	Encryption *encryption `json:"encryption,omitempty"`
	Metadata   metadata    `json:"remoteLogSegmentMetadata"`
}

type indexSpans struct {
	Offset           *span `json:"offset"`
	Timestamp        *span `json:"timestamp"`
	ProducerSnapshot *span `json:"producerSnapshot"`
	LeaderEpoch      *span `json:"leaderEpoch"`
	Transaction      *span `json:"transaction"`
}

func (s indexSpans) byIndex() [indexCount]*span {
	return [...]*span{s.Offset, s.Timestamp, s.ProducerSnapshot, s.LeaderEpoch, s.Transaction}
}

type span struct {
	Position int64 `json:"position"`
	Size     int64 `json:"size"`
}

type metadata struct {
	Segment struct {
		Partition struct {
			TopicID kafka.TopicID `json:"topicId"`
			Name    struct {
				Topic     string            `json:"topic"`
				Partition kafka.PartitionID `json:"partition"`
			} `json:"topicPartition"`
		} `json:"topicIdPartition"`
		ID kafka.UUID `json:"id"`
	} `json:"remoteLogSegmentId"`
	Start          kafka.Offset                       `json:"startOffset"`
	Last           kafka.Offset                       `json:"endOffset"`
	MaxTimestampMs int64                              `json:"maxTimestampMs"`
	Broker         kafka.BrokerID                     `json:"brokerId"`
	EventMs        int64                              `json:"eventTimestampMs"`
	Epochs         map[kafka.LeaderEpoch]kafka.Offset `json:"segmentLeaderEpochs"`
	TxnIndexEmpty  bool                               `json:"txnIdxEmpty"`
	Arrival        core.Arrival                       `json:"kvorumArrivalSeconds,omitempty"`
	Checksums      *checksums                         `json:"kvorum,omitempty"`
}

// checksums holds four bytes for each chunk and each index. They cover the stored bytes, because a checksum of the plaintext in the unencrypted manifest
// would reveal information about encrypted records.
type checksums struct {
	Chunks  []byte `json:"chunkCrc32c"`
	Indexes []byte `json:"indexCrc32c"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func newMetadata(p core.Partition, s core.Segment) metadata {
	m := metadata{
		Start: s.Start, Last: s.Last, MaxTimestampMs: s.MaxTimestampMs, Broker: s.Broker, EventMs: s.EventMs, TxnIndexEmpty: s.TxnIndexEmpty,
		Arrival: s.Arrival, Epochs: make(map[kafka.LeaderEpoch]kafka.Offset, len(s.Epochs)),
	}
	m.Segment.ID, m.Segment.Partition.TopicID = kafka.UUID(s.ID), p.TopicID
	m.Segment.Partition.Name.Topic, m.Segment.Partition.Name.Partition = p.Topic, p.Partition
	for _, e := range s.Epochs {
		m.Epochs[e.Epoch] = e.Start
	}
	return m
}

// Manifest is a validated manifest. It is immutable.
type Manifest struct {
	// ownSize is the size of the manifest object in bytes.
	ownSize   int64
	doc       document
	positions []int64
}

// ParseManifest parses and validates a manifest. It needs no encryption key. Every error matches ErrCorrupt.
func ParseManifest(data []byte) (*Manifest, error) {
	if len(data) > MaxManifestSize {
		return nil, corrupt("the manifest exceeds the limit of %d bytes", MaxManifestSize)
	}
	m := &Manifest{ownSize: int64(len(data))}
	err := jsondoc.Request(MaxManifestSize).Decode(data, &m.doc)
	if err != nil {
		return nil, corrupt("parse the manifest: %.200s", err.Error())
	}
	if m.doc.Version != manifestVersion {
		return nil, corrupt("manifest version %.20q is not supported", m.doc.Version)
	}
	var overhead int64
	if m.Encrypted() {
		overhead = sealOverhead
	}
	if m.positions, err = m.doc.Chunks.positions(m.doc.Compressed, overhead); err != nil {
		return nil, fmt.Errorf("chunk index: %w", err)
	}
	for i, s := range m.doc.Indexes.byIndex() {
		switch {
		case s == nil && Index(i) == TransactionIndex:
		case s == nil:
			return nil, corrupt("the manifest lists no %s index", Index(i))
		case s.Position < 0 || s.Position > math.MaxInt32 || s.Size < 0 || s.Size > MaxIndexSize+overhead:
			return nil, corrupt("the %s index has position %d and size %d; the size limit is %d", Index(i), s.Position, s.Size, MaxIndexSize)
		}
	}
	if c := m.doc.Metadata.Checksums; c != nil && (len(c.Chunks) != crc32.Size*m.Chunks() || len(c.Indexes) != crc32.Size*int(indexCount)) {
		return nil, corrupt("the number of checksums does not match the number of chunks and indexes")
	}
	return m, nil
}

// Size returns the size of the segment in bytes, before compression and encryption.
func (m *Manifest) Size() int64 { return m.doc.Chunks.FileSize }

// StoredSize returns the size of the log object in bytes.
func (m *Manifest) StoredSize() int64 { return m.positions[m.Chunks()] }

// totalSize returns the combined size in bytes of the segment's three objects.
func (m *Manifest) totalSize() int64 {
	size := m.StoredSize() + m.ownSize
	for _, s := range m.doc.Indexes.byIndex() {
		if s != nil {
			size += s.Size
		}
	}
	return size
}

// MemoryBytes estimates the memory of the parts whose size the manifest determines.
func (m *Manifest) MemoryBytes() int64 {
	// A chunk has a position and a checksum.
	size := 16*(m.Chunks()+len(m.doc.Metadata.Epochs)) + len(m.doc.Chunks.StoredSizes) + len(m.doc.Metadata.Segment.Partition.Name.Topic)
	if e := m.doc.Encryption; e != nil {
		size += len(e.DataKey) + len(e.AAD)
	}
	return int64(size)
}

// ChunkSize returns the original size of every chunk but the last. Chunk i starts at position i*ChunkSize of the segment.
func (m *Manifest) ChunkSize() int64 { return m.doc.Chunks.ChunkSize }

// Chunks returns the number of chunks.
func (m *Manifest) Chunks() int { return len(m.positions) - 1 }

// Compressed reports whether the chunks are compressed.
func (m *Manifest) Compressed() bool { return m.doc.Compressed }

// Encrypted reports whether the chunks and indexes are encrypted.
func (m *Manifest) Encrypted() bool { return m.doc.Encryption != nil }

// Describe returns the metadata that the uploader recorded. The manifest holds neither the segment's state nor its custom metadata.
func (m *Manifest) Describe() (core.Partition, core.Segment) {
	d := &m.doc.Metadata
	s := core.Segment{
		ID: core.SegmentID(d.Segment.ID), Start: d.Start, Last: d.Last, MaxTimestampMs: d.MaxTimestampMs, EventMs: d.EventMs,
		Arrival: d.Arrival, Size: int32(m.Size()), Broker: d.Broker, TxnIndexEmpty: d.TxnIndexEmpty,
	}
	for _, epoch := range slices.Sorted(maps.Keys(d.Epochs)) {
		s.Epochs = append(s.Epochs, kafka.EpochStart{Epoch: epoch, Start: d.Epochs[epoch]})
	}
	return core.Partition{TopicPartition: kafka.TopicPartition(d.Segment.Partition.Name), TopicID: d.Segment.Partition.TopicID}, s
}
