package kind

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/protocol/tagged"
)

// NewValue returns the version header of a new record value. Decode is its decoding counterpart.
func NewValue() []byte { return []byte{0, 0} }

// Decode checks the two-byte version of a record value, and calls read for the rest. The latest known version is 0, as in Apache Kafka 4.4. It returns an
// error if the value ends before read has finished.
func Decode(b []byte, read func(*kbin.Reader)) error {
	r := kbin.Reader{Src: b}
	if version := r.Int16(); !r.Ok() || version != 0 {
		return fmt.Errorf("record value of %d bytes has unsupported version %d, expected 0", len(b), version)
	}
	read(&r)
	return r.Complete()
}

// ReadValue decodes a record value that has no known tagged fields. read decodes the other fields. A tombstone yields the zero value.
func ReadValue[T any](b []byte, read func(*kbin.Reader) T) (v T, err error) {
	if b != nil {
		err = Decode(b, func(r *kbin.Reader) {
			v = read(r)
			tagged.Skip(r)
		})
	}
	return v, err
}

// AppendList appends a compact array to dst.
func AppendList[T any](dst []byte, list []T, appendItem func([]byte, T) []byte) []byte {
	dst = kbin.AppendCompactArrayLen(dst, len(list))
	for _, item := range list {
		dst = appendItem(dst, item)
	}
	return dst
}

// ReadList decodes a compact array.
func ReadList[T any](r *kbin.Reader, readItem func(*kbin.Reader) T) (list []T) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		list = append(list, readItem(r))
	}
	return list
}

// ReadStructs decodes a compact array of structures that have no known tagged fields. read decodes the other fields.
func ReadStructs[T any](r *kbin.Reader, read func(*kbin.Reader) T) []T {
	return ReadList(r, func(r *kbin.Reader) T {
		defer tagged.Skip(r)
		return read(r)
	})
}

// ReadStrings decodes a compact string array.
func ReadStrings(r *kbin.Reader) []string { return ReadList(r, (*kbin.Reader).CompactString) }

// SortedSet returns a sorted copy of list without duplicates.
func SortedSet[T cmp.Ordered](list []T) []T {
	list = append([]T(nil), list...)
	slices.Sort(list)
	return slices.Compact(list)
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
	err = Decode(b, func(r *kbin.Reader) {
		epoch = r.Int32()
		tagged.Read(r, func(tag uint32, v *kbin.Reader) {
			if tag == 0 {
				more = v.Int64()
			}
		})
	})
	return epoch, more, err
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

// AppendTopics appends topics and their partitions to dst.
func AppendTopics(dst []byte, topics []assignor.Topic) []byte {
	dst = kbin.AppendCompactArrayLen(dst, len(topics))
	for _, t := range topics {
		dst = append(AppendNumbers(kbin.AppendUuid(dst, t.ID), t.Partitions), 0)
	}
	return dst
}

// ReadTopics decodes topics written by AppendTopics. It preserves the record's order, because Apache Kafka's assignors depend on it.
func ReadTopics(r *kbin.Reader) []assignor.Topic {
	return ReadStructs(r, func(r *kbin.Reader) assignor.Topic { return assignor.Topic{ID: r.Uuid(), Partitions: ReadNumbers(r)} })
}
