package catalog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

// The format is described in docs/internals/formats/remote-catalog.md.
const (
	checkpointMagic   = "KVRC"
	checkpointVersion = 1
	// maxPartitionCount bounds the shards that a checkpoint can make the broker allocate. A topic with more partitions is read again at every start.
	maxPartitionCount = 10_000
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendCheckpoint appends the contents of a checkpoint file to b, which must be empty.
func (f *fold) appendCheckpoint(b []byte) []byte {
	b = kbin.AppendUuid(kbin.AppendInt16(append(b, checkpointMagic...), checkpointVersion), f.topicID)
	b = kbin.AppendInt32(kbin.AppendInt32(b, int32(f.partition)), f.count)
	b = kbin.AppendInt32(kbin.AppendInt64(b, int64(f.next)), int32(f.lastEpoch))
	b = kbin.AppendUvarint(kbin.AppendCompactString(b, f.lost), uint32(len(f.catalogs)))
	for p, v := range f.catalogs {
		b = kbin.AppendInt32(kbin.AppendUuid(kbin.AppendCompactString(b, p.Topic), p.TopicID), int32(p.Partition))
		b = v.catalog.AppendSnapshot(b)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeCheckpoint decodes and validates the checkpoint file of a metadata partition. The result does not refer to data. It counts toward t only if the
// file is valid.
func decodeCheckpoint(data []byte, partition kafka.PartitionID, t *totals) (fold, error) {
	end := len(data) - crc32.Size
	if end < 0 || crc32.Checksum(data[:end], castagnoli) != binary.BigEndian.Uint32(data[end:]) {
		return fold{}, errors.New("the checksum does not match")
	}
	in := &kbin.Reader{Src: data[:end]}
	if magic, version := string(in.Span(len(checkpointMagic))), in.Int16(); magic != checkpointMagic || version != checkpointVersion {
		return fold{}, fmt.Errorf("unsupported format %q, version %d", magic, version)
	}
	f := newFold(source{in.Uuid(), kafka.PartitionID(in.Int32()), in.Int32()}, t)
	f.next, f.lastEpoch, f.lost = kafka.Offset(in.Int64()), kafka.LeaderEpoch(in.Int32()), in.CompactString()
	if f.partition != partition || int32(partition) >= f.count || f.count > maxPartitionCount || f.next < 0 || f.lastEpoch < kafka.NoEpoch {
		return fold{}, fmt.Errorf("invalid position: partition %d of %d, offset %d, leader epoch %d", f.partition, f.count, f.next, f.lastEpoch)
	}
	catalogs := map[core.Partition]*core.Catalog{}
	for n := in.Uvarint(); n > 0 && in.Ok(); n-- {
		var p core.Partition
		p.Topic, p.TopicID, p.Partition = in.CompactString(), in.Uuid(), kafka.PartitionID(in.Int32())
		c, err := core.ReadSnapshot(in)
		if err != nil {
			return fold{}, fmt.Errorf("partition %s: %w", p.TopicPartition, err)
		}
		if catalogs[p] != nil || p.MetadataPartition(f.count) != partition {
			return fold{}, fmt.Errorf("partition %s is listed twice or belongs in another file", p.TopicPartition)
		}
		catalogs[p] = c
	}
	if !in.Ok() || len(in.Src) > 0 {
		return fold{}, errors.New("the length does not match the contents")
	}
	for p, c := range catalogs {
		f.insert(p, c)
	}
	return f, nil
}

// VerifyCheckpoint returns an error if a broker would ignore the checkpoint of a metadata partition.
func VerifyCheckpoint(data []byte, partition kafka.PartitionID) error {
	_, err := decodeCheckpoint(data, partition, new(totals))
	return err
}
