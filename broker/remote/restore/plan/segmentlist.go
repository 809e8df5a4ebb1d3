package plan

import (
	"encoding/binary"
	"errors"
	"iter"

	"kvorum/broker/remote/core"
)

// listBytes is the size at which a segment list is complete, which is about 10,000 segments.
const listBytes = 1 << 20

// EncodeSegments divides [Partition.Segments] into lists. In a list, each record is preceded by its length as an unsigned varint.
func EncodeSegments(segments [][]byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var list []byte
		for i, encoded := range segments {
			if list = append(binary.AppendUvarint(list, uint64(len(encoded))), encoded...); len(list) < listBytes && i < len(segments)-1 {
				continue
			}
			if !yield(list) {
				return
			}
			list = nil
		}
	}
}

// DecodeSegments returns the records of a list, which must all be valid segments of one partition. The result refers to list.
func DecodeSegments(id core.Partition, list []byte) (segments [][]byte, _ error) {
	for len(list) > 0 {
		size, n := binary.Uvarint(list)
		if n <= 0 || size > uint64(len(list)-n) {
			return nil, errors.New("a segment is truncated")
		}
		segments, list = append(segments, list[n:][:size]), list[n:][size:]
		if err := validateSegments(id, segments[len(segments)-1:]); err != nil {
			return nil, err
		}
	}
	return segments, nil
}

func validateSegments(id core.Partition, segments [][]byte) error {
	for _, encoded := range segments {
		if r, err := core.DecodeRecord(encoded); err != nil || r.Type != core.SegmentAdded || r.Partition != id {
			return errors.Join(errors.New("it has an invalid segment"), err)
		}
	}
	return nil
}
