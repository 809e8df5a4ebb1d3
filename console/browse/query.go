package browse

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin"
	"kvorum/admin/offsets"
	"kvorum/admin/ranges"
	"kvorum/admin/records"
)

// Query selects records.
type Query struct {
	Topic string
	// Partitions are the partitions to read; nil means all.
	Partitions []int32
	// Text must occur in the key, the value, or a header's name or value, before or after schema decoding. Text of the form 0xCAFE also matches those bytes.
	Text string
	// Plain restricts Text to a literal match in the decoded key or value.
	Plain  bool
	Filter records.Filter
	// Committed omits the records of open and aborted transactions.
	Committed bool

	// Cursor is where the scan starts. Without a cursor it starts at From, or at the end of the topic if From is nil.
	Cursor Cursor
	From   *offsets.Position
	// Forward specifies a scan toward newer records.
	Forward bool
	// Until, if set, is where a backward scan ends.
	Until Cursor
	// Depth, if positive, restricts the scan to that many offsets at the end of each partition.
	Depth int64
	// Limit is the maximum number of records on a page. It must be positive.
	Limit int
}

// Filtered reports whether the query is a search.
func (q *Query) Filtered() bool { return q.Text != "" || len(q.Filter) > 0 }

// QueryError is the error for a query that does not fit the topic.
type QueryError struct{ error }

// source reads the partitions that a query selects and tests their records.
type source struct {
	*Query
	reader  *ranges.Reader
	scope   scope
	needles [][]byte // the byte sequences that Text stands for
}

func open(ctx context.Context, c *admin.Cluster, q *Query) (*source, error) {
	reader, err := ranges.NewReader(ctx, c, q.Topic, q.Committed)
	if err != nil {
		return nil, err
	}
	s := &source{Query: q, reader: reader, scope: scopeOf(reader.TopicID(), q.Partitions), needles: [][]byte{[]byte(q.Text)}}
	for _, cursor := range []Cursor{q.Cursor, q.Until} {
		if !cursor.IsZero() && cursor.scope != s.scope {
			return nil, QueryError{errors.New(
				"the cursor belongs to another topic or other partitions, or the topic was created again: start again from the latest records")}
		}
	}
	if digits, ok := strings.CutPrefix(q.Text, "0x"); ok && !q.Plain {
		if binary, err := hex.DecodeString(digits); err == nil && len(binary) > 0 {
			s.needles = append(s.needles, binary)
		}
	}
	return s, nil
}

// bounds returns the offsets of the selected partitions, with From resolved.
func (s *source) bounds(ctx context.Context) ([]ranges.Bounds, error) {
	at := offsets.EndOfPartition
	if s.From != nil {
		at = *s.From
	}
	all, err := s.reader.Bounds(ctx, at)
	if err != nil || s.Partitions == nil {
		return all, err
	}
	if last := slices.Max(s.Partitions); int(last) >= len(all) {
		return nil, QueryError{fmt.Errorf("topic %s has no partition %d: its partitions are 0 to %d", s.Topic, last, len(all)-1)}
	}
	return slices.DeleteFunc(all, func(b ranges.Bounds) bool { return !slices.Contains(s.Partitions, b.Partition) }), nil
}

// test reports whether a record matches, and whether a search had to test its encoded form because schema decoding failed.
func (s *source) test(ctx context.Context, raw *ranges.Record) (matches, undecoded bool) {
	if !s.Filtered() {
		return true, false
	}
	decoded := s.reader.Decode(ctx, raw)
	if decoded != raw {
		key, value := records.SchemaNotes(decoded)
		undecoded = key.Problem != "" || value.Problem != ""
	}
	return (s.Text == "" || s.containsText(decoded) || decoded != raw && !s.Plain && s.containsText(raw)) && s.Filter.Matches(decoded), undecoded
}

func (s *source) containsText(r *ranges.Record) bool {
	for _, needle := range s.needles {
		if bytes.Contains(r.Value, needle) || bytes.Contains(r.Key, needle) {
			return true
		}
		inHeader := func(h ranges.Header) bool {
			return bytes.Contains(h.Value, needle) || strings.Contains(h.Key, string(needle))
		}
		if !s.Plain && slices.ContainsFunc(r.Headers, inHeader) {
			return true
		}
	}
	return false
}

// retain returns a decoded copy of a record that shares no memory with the fetch response, and the size of the copy.
func (s *source) retain(ctx context.Context, raw *ranges.Record) (records.Record, int64) {
	decoded := s.reader.Decode(ctx, raw)
	r := records.FromClient(decoded)
	r.KeyBase64, r.ValueBase64 = bytes.Clone(r.KeyBase64), bytes.Clone(r.ValueBase64)
	for i := range r.Headers {
		h := &r.Headers[i]
		h.Key, h.ValueBase64 = strings.Clone(h.Key), bytes.Clone(h.ValueBase64)
	}
	const headerOverhead = 64 // Without it, a record with a million empty headers would count as small.
	return r, sizeOf(decoded) + headerOverhead*int64(len(r.Headers))
}

// sizeOf returns the bytes in a record's key, value and headers.
func sizeOf(r *ranges.Record) int64 {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return int64(n)
}

// ErrNoRecord is the error for an offset that holds no record.
var ErrNoRecord = errors.New("no record at this offset: it was deleted or compacted, is a transaction marker, or has not been written")

// Fetch returns one record as it is stored, and after schema decoding.
func Fetch(ctx context.Context, c *admin.Cluster, topic string, partition int32, offset int64) (raw, decoded *ranges.Record, err error) {
	s, err := open(ctx, c, &Query{Topic: topic, Partitions: []int32{partition}})
	if err != nil {
		return nil, nil, err
	}
	bounds, err := s.bounds(ctx)
	if err != nil {
		return nil, nil, err
	}
	failure := bounds[0].Err
	if failure == nil && bounds[0].Start <= offset && offset < bounds[0].End {
		err = s.reader.Read(ctx, []ranges.Range{{Partition: partition, From: offset, To: offset + 1}}, func(chunk ranges.Chunk) bool {
			if failure = chunk.Err; len(chunk.Records) > 0 {
				raw = chunk.Records[0]
			}
			return true
		})
	}
	switch {
	case err != nil:
		return nil, nil, err
	case failure != nil && !errors.Is(failure, ranges.ErrDeleted):
		return nil, nil, fmt.Errorf("read %s-%d at offset %d: %w", topic, partition, offset, failure)
	case raw == nil:
		return nil, nil, fmt.Errorf("%s-%d, offset %d: %w", topic, partition, offset, ErrNoRecord)
	}
	return raw, s.reader.Decode(ctx, raw), nil
}
