package format

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// Limits on the content of an object, in bytes before compression.
const (
	// MaxPlanBytes applies to restore plans. A plan of release 0.9.0 needs about 200 bytes for each remote segment.
	MaxPlanBytes = 2_000_000_000
	// MaxObjectBytes applies to metadata backups and chunks.
	MaxObjectBytes = 256 << 20
	// MaxIndexBytes applies to reports, generations and segment lists.
	MaxIndexBytes = 32 << 20
)

// maxOffset is far above any real offset, and low enough that arithmetic on offsets from the bucket cannot overflow.
const maxOffset = 1 << 62

// Document is the content of an object in JSON.
type Document interface {
	// Limit returns the maximum size of the JSON text.
	Limit() int
	// Validate checks what the readers of the document rely on.
	Validate() error
}

// Metadata is a backup of the cluster metadata.
type Metadata struct {
	// AtMs is the time at which the metadata was read, in Unix milliseconds.
	AtMs    int64            `json:"at_ms"`
	Brokers []kafka.BrokerID `json:"brokers"`
	// Defaults holds the broker configs that determine the default retention and cleanup policy of topics. They may come from server.properties, which
	// is lost with the cluster.
	Defaults map[string]string `json:"defaults"`
	// Records holds the metadata records that contain no secret.
	Records Records `json:"records"`
	// Secrets is an encrypted envelope with the remaining records. It is empty if there are none, or if the broker had no key.
	Secrets []byte `json:"secrets,omitempty"`
	// SecretNames lists the secrets of the cluster, whether or not Secrets holds them.
	SecretNames SecretNames `json:"secret_names"`
}

// SecretNames identifies secrets without revealing them.
type SecretNames struct {
	// Users have SCRAM credentials. Configs are sensitive dynamic configs.
	Users   []string `json:"users,omitempty"`
	Configs []string `json:"configs,omitempty"`
	Tokens  int      `json:"delegation_tokens,omitempty"`
}

// Limit implements Document.
func (*Metadata) Limit() int { return MaxObjectBytes }

// Validate implements Document.
func (m *Metadata) Validate() error { return ValidateBrokers(m.Brokers) }

// ValidateBrokers returns an error unless ids is a non-empty list of distinct broker IDs in ascending order.
func ValidateBrokers(ids []kafka.BrokerID) error {
	if len(ids) == 0 || ids[0] < 0 || !slices.IsSorted(ids) || len(slices.Compact(slices.Clone(ids))) != len(ids) {
		return errors.New("the list of broker IDs is empty, or has a negative or repeated ID")
	}
	return nil
}

// Records is a sequence of metadata records, each preceded by its length as an unsigned varint.
type Records []byte

// Append appends a record.
func (r Records) Append(m record.Message) (Records, error) {
	value, err := m.Append(nil)
	return append(binary.AppendUvarint(r, uint64(len(value))), value...), err
}

// All yields the records. It stops after an error.
func (r Records) All() iter.Seq2[record.Message, error] {
	return func(yield func(record.Message, error) bool) {
		for rest := r; len(rest) > 0; {
			size, n := binary.Uvarint(rest)
			if n <= 0 || size > uint64(len(rest)-n) {
				yield(record.Message{}, errors.New("a metadata record is truncated"))
				return
			}
			m, err := record.Decode(rest[n:][:size])
			if !yield(m, err) || err != nil {
				return
			}
			rest = rest[n:][size:]
		}
	}
}

// Report holds the offsets of the partitions that a broker leads or has led. The broker replaces it in every round.
type Report struct {
	Positions []Position `json:"positions"`
}

// Position is the range of a partition's committed offsets, as its leader in Epoch observed it at AtMs.
type Position struct {
	Key
	Epoch kafka.LeaderEpoch `json:"epoch"`
	Start kafka.Offset      `json:"start"`
	End   kafka.Offset      `json:"end"`
	AtMs  int64             `json:"at_ms"`
}

// LatestPositions returns the position of each partition from its latest leader. An unclean election can lower the offsets, so the epoch decides.
func LatestPositions(all []Position) map[Key]Position {
	latest := map[Key]Position{}
	MergePositions(latest, all)
	return latest
}

// MergePositions adds positions to a result of [LatestPositions].
func MergePositions(latest map[Key]Position, all []Position) {
	for _, p := range all {
		if old, ok := latest[p.Key]; !ok || cmp.Or(cmp.Compare(p.Epoch, old.Epoch), cmp.Compare(p.AtMs, old.AtMs)) > 0 {
			latest[p.Key] = p
		}
	}
}

// Limit implements Document.
func (*Report) Limit() int { return MaxIndexBytes }

// Validate implements Document.
func (r *Report) Validate() error {
	for _, p := range r.Positions {
		if err := ValidateRange(p.Start, p.End); err != nil {
			return err
		}
	}
	return nil
}

// ValidateRange returns an error unless the offsets from start up to end can be the offsets of a log.
func ValidateRange(start, end kafka.Offset) error {
	if start < 0 || end < start || end > maxOffset {
		return fmt.Errorf("offsets %d to %d are not a valid range", start, end)
	}
	return nil
}

// Generation is a complete backup of a compacted partition. It is written after its chunks, which all belong to its leader epoch.
type Generation struct {
	Position
	Serial int64 `json:"serial"`
	// FullAtMs is the time at which the leader last uploaded the whole log.
	FullAtMs int64 `json:"full_at_ms"`
	// OpenTransactions is true if a transaction was open at End.
	OpenTransactions bool    `json:"open_transactions,omitempty"`
	Chunks           []Chunk `json:"chunks"`
}

// Chunk describes an object with consecutive record batches, exactly as the log stores them. Base is the base offset of the first batch, and End is the
// offset after the last batch.
type Chunk struct {
	Serial int64        `json:"serial"`
	Base   kafka.Offset `json:"base"`
	End    kafka.Offset `json:"end"`
	Bytes  int          `json:"bytes"`
}

// Object returns the object that holds the generation.
func (g *Generation) Object() LogObject { return LogObject{g.Key, g.Epoch, g.Serial, GenerationObject} }

// ChunkObject returns the object that holds one of the generation's chunks.
func (g *Generation) ChunkObject(c Chunk) LogObject {
	return LogObject{g.Key, g.Epoch, c.Serial, ChunkObject}
}

// Bytes returns the size of the generation's record batches.
func (g *Generation) Bytes() (sum int64) {
	for _, c := range g.Chunks {
		sum += int64(c.Bytes)
	}
	return sum
}

// Limit implements Document.
func (*Generation) Limit() int { return MaxIndexBytes }

// Validate implements Document.
func (g *Generation) Validate() error {
	var next kafka.Offset
	for _, c := range g.Chunks {
		if c.Base < next || c.End <= max(c.Base, g.Start) || c.Bytes <= 0 || c.Bytes > MaxObjectBytes {
			return fmt.Errorf("chunk %d, with offsets %d to %d and %d bytes, is out of order or exceeds a limit", c.Serial, c.Base, c.End, c.Bytes)
		}
		next = c.End
	}
	if max(next, g.Start) != g.End {
		return fmt.Errorf("the chunks end at offset %d instead of %d", next, g.End)
	}
	return ValidateRange(g.Start, g.End)
}
