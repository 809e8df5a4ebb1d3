// Package ranges extends package admin with the reader that the console's record browser needs. Unlike admin, this package can change in any release.
package ranges

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/records"
)

// Reader reads offset ranges of one topic and accounts for every offset in them. See [records.RangeReader].
type Reader = records.RangeReader

// NewReader returns a reader for a topic. If committed is set, the reader omits the records of open and aborted transactions.
func NewReader(ctx context.Context, c *admin.Cluster, topic string, committed bool) (*Reader, error) {
	return records.NewRangeReader(ctx, conn.Of(c), topic, committed)
}

// Range is the offsets [From, To) of a partition. See [records.OffsetRange].
type Range = records.OffsetRange

// Bounds is the result of Reader.Bounds for one partition. See [records.PartitionBounds].
type Bounds = records.PartitionBounds

// Chunk is a part of a range that Reader.Read has processed. See [records.RangeChunk].
type Chunk = records.RangeChunk

// Record is a record whose key, value and headers are bytes, as in Chunk.Records. admin.RecordOf converts it to an admin.Record.
type Record = kgo.Record

// Header is a header of a Record.
type Header = kgo.RecordHeader

// ErrDeleted is the error for offsets that were deleted before they could be read.
var ErrDeleted = records.ErrRecordsDeleted
