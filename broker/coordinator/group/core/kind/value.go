package kind

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/protocol/tagged"
)

// NewValue returns the version header of a new record value. Value is its decoding counterpart.
func NewValue() []byte { return []byte{0, 0} }

// Value reads the two-byte version of a record value and returns a reader for the rest. The latest known version is 0, as in Apache Kafka 4.4.
func Value(b []byte) (kbin.Reader, error) {
	r := kbin.Reader{Src: b}
	if version := r.Int16(); !r.Ok() || version != 0 {
		return r, fmt.Errorf("record value of %d bytes has unsupported version %d, expected 0", len(b), version)
	}
	return r, nil
}

// EpochValue encodes a value that has an epoch and one tagged number, which is omitted if it is 0.
func EpochValue(epoch int32, more int64) []byte {
	b := kbin.AppendInt32(NewValue(), epoch)
	if more == 0 {
		return append(b, 0)
	}
	return tagged.Append(append(b, 1), 0, kbin.AppendInt64(nil, more))
}

// ReadEpochValue decodes a value written by EpochValue.
func ReadEpochValue(b []byte) (epoch int32, more int64, err error) {
	r, err := Value(b)
	if err != nil {
		return 0, 0, err
	}
	epoch = r.Int32()
	tagged.Read(&r, func(tag uint32, v *kbin.Reader) {
		if tag == 0 {
			more = v.Int64()
		}
	})
	return epoch, more, r.Complete()
}

// AppendNumbers appends a compact int32 array to dst.
func AppendNumbers(dst []byte, list []int32) []byte {
	dst = kbin.AppendCompactArrayLen(dst, len(list))
	for _, n := range list {
		dst = kbin.AppendInt32(dst, n)
	}
	return dst
}

// AppendNumbersTag appends a tagged field that holds a compact int32 array to dst.
func AppendNumbersTag(dst []byte, tag uint32, list []int32) []byte {
	size := kbin.UvarintLen(uint32(len(list)+1)) + 4*len(list)
	dst = kbin.AppendUvarint(kbin.AppendUvarint(dst, tag), uint32(size))
	return AppendNumbers(dst, list)
}

// ReadNumbers decodes a compact int32 array.
func ReadNumbers(r *kbin.Reader) (list []int32) {
	n := r.CompactArrayLen()
	if n <= 0 || !r.Ok() {
		return nil
	}
	list = make([]int32, 0, min(int(n), len(r.Src)/4)) // corrupt data may specify any length
	for ; n > 0 && r.Ok(); n-- {
		list = append(list, r.Int32())
	}
	return list
}

// Same reports whether a and b are both nil or point to equal values.
func Same[T comparable](a, b *T) bool { return a == b || a != nil && b != nil && *a == *b }

// Text returns the value of a nullable string, or "" if it is nil.
func Text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// TopicsValue encodes the value of a member's target assignment record.
func TopicsValue(topics []assignor.Topic) []byte { return append(AppendTopics(NewValue(), topics), 0) }

// ReadTopicsValue decodes a value written by TopicsValue. It preserves the record's order, because Apache Kafka's assignors depend on it.
func ReadTopicsValue(b []byte) ([]assignor.Topic, error) {
	r, err := Value(b)
	if err != nil {
		return nil, err
	}
	topics := ReadTopics(&r)
	tagged.Skip(&r)
	return topics, r.Complete()
}

// AppendTopics appends topics and their partitions to dst.
func AppendTopics(dst []byte, topics []assignor.Topic) []byte {
	dst = kbin.AppendCompactArrayLen(dst, len(topics))
	for _, t := range topics {
		dst = append(AppendNumbers(kbin.AppendUuid(dst, t.ID), t.Partitions), 0)
	}
	return dst
}

// ReadTopics decodes topics written by AppendTopics.
func ReadTopics(r *kbin.Reader) (topics []assignor.Topic) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		topics = append(topics, assignor.Topic{ID: r.Uuid(), Partitions: ReadNumbers(r)})
		tagged.Skip(r)
	}
	return topics
}
