package ranges

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/batch"
)

// Compression lets a small response expand to gigabytes, so decoding has its own limits.
const (
	// chunkBytes and chunkRecords end a chunk at the next batch boundary. The remaining batches are fetched again.
	chunkBytes, chunkRecords = 16 << 20, 100_000
	// maxBatchBytes, maxBatchRecords and maxBatchHeaders limit a single decompressed batch. A larger batch is reported instead of read.
	maxBatchBytes, maxBatchRecords, maxBatchHeaders = batch.DefaultInflateLimit, 500_000, 1_000_000
	// decodedHeaderBytes is the size of a kgo.RecordHeader. An empty header takes only 2 bytes in a batch.
	decodedHeaderBytes = 40
)

// oversizedBatchError is the error for a batch that exceeds maxBatchBytes, maxBatchRecords or maxBatchHeaders.
type oversizedBatchError struct{ next int64 }

func (*oversizedBatchError) Error() string {
	return fmt.Sprintf("the batch is too large to read: it exceeds %d MiB, %d records or %d headers when decompressed",
		maxBatchBytes>>20, maxBatchRecords, maxBatchHeaders)
}

// decodeBatches returns the data records of a response that are in a range, and the offset after the last batch that it decoded.
func decodeBatches(topic string, in Range, committed bool, fetched *kmsg.FetchResponseTopicPartition) ([]*kgo.Record, int64, error) {
	limited := *fetched
	var err error
	if limited.RecordBatches, err = firstBatches(fetched.RecordBatches, in); err != nil {
		return nil, in.From, err
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: in.From, IsolationLevel: kgo.ReadUncommitted(), Topic: topic, Partition: in.Partition}
	if committed {
		options.IsolationLevel = kgo.ReadCommitted()
	}
	got, next := kgo.ProcessFetchPartition(options, &limited, &chunkDecompressor{}, nil)
	if large := (*kgo.ErrDecompressTooLarge)(nil); errors.As(got.Err, &large) {
		got.Err = &oversizedBatchError{large.NextOffset}
	} else if got.Err != nil && len(got.Records) > 0 {
		next = got.Records[len(got.Records)-1].Offset + 1 // franz-go skips an offset at an unknown batch format, which would hide the damage.
	} else if got.Err != nil && !errors.Is(got.Err, errChunkFull) {
		next = in.From
	}
	return slices.DeleteFunc(got.Records, func(r *kgo.Record) bool { return r.Offset >= in.To }), next, got.Err
}

// firstBatches truncates data after the batch that reaches the end of the range or chunkRecords. It leaves older formats and corrupt data to the decoder.
func firstBatches(data []byte, in Range) ([]byte, error) {
	size, records := 0, 0
	for v, err := range batch.All(data) {
		switch {
		case err != nil:
			return data, nil
		case v.Count() > maxBatchRecords && size == 0 && v.CheckCRC() == nil:
			return nil, &oversizedBatchError{int64(v.EndOffset())}
		case v.Count() > maxBatchRecords && size > 0:
			return data[:size], nil
		}
		size, records = size+v.Size(), records+int(v.Count())
		if int64(v.EndOffset()) >= in.To || records >= chunkRecords {
			return data[:size], nil
		}
	}
	return data, nil
}

// chunkDecompressor decompresses batches until they add up to chunkBytes.
type chunkDecompressor struct{ bytes int }

var errChunkFull = errors.New("the chunk is full")

// Decompress implements kgo.Decompressor.
func (d *chunkDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.bytes >= chunkBytes {
		return nil, errChunkFull
	}
	out, err := batchDecompressor().Decompress(src, codec)
	headers := countHeaders(out)
	if headers > maxBatchHeaders {
		return nil, kgo.ErrMaxDecompress
	}
	d.bytes += len(out) + headers*decodedHeaderBytes
	return out, err
}

// countHeaders returns the number of headers for which franz-go allocates memory when it decodes the records of a batch.
func countHeaders(records []byte) (n int) {
	for all := (kbin.Reader{Src: records}); len(all.Src) > 0; {
		record := kbin.Reader{Src: all.VarintBytes()}
		record.Int8()        // attributes
		record.Varlong()     // timestamp delta
		record.Varint()      // offset delta
		record.VarintBytes() // key
		record.VarintBytes() // value
		if n += max(int(record.VarintArrayLen()), 0); !record.Ok() {
			break
		}
	}
	return n
}

// batchDecompressor returns a decompressor that is limited to maxBatchBytes. franz-go creates a limited decompressor only as part of a client, which
// opens no connection here.
var batchDecompressor = sync.OnceValue(func() kgo.Decompressor {
	client, err := kgo.NewClient(kgo.MaxDecompressBatchBytes(maxBatchBytes), kgo.DisableClientMetrics())
	if err != nil {
		panic(err) // The options are constant.
	}
	defer client.Close()
	return client.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
})
