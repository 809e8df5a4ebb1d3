package core

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/owntag"
	"kvorum/protocol/tagged"
)

// Record types in __share_group_state. Each record key starts with its type.
const (
	typeSnapshot = 0
	typeUpdate   = 1
)

// Part identifies a share-partition. It is the key of the state records.
type Part struct {
	Group     string
	Topic     kafka.TopicID
	Partition int32
}

// ID returns the key that is used to find the share-partition's coordinator (SharePartitionKey.asCoordinatorKey).
func (p Part) ID() string { return fmt.Sprintf("%s:%s:%d", p.Group, p.Topic, p.Partition) }

// ParseID parses a coordinator key. The group name may itself contain colons (SharePartitionKey.getInstance).
func ParseID(id string) (Part, error) {
	fields := strings.Split(id, ":")
	n := len(fields)
	if n < 3 || strings.TrimSpace(strings.Join(fields[:n-2], ":")) == "" {
		return Part{}, fmt.Errorf("invalid share-partition key %q: expected GROUP:TOPIC-ID:PARTITION", id)
	}
	topic, err := kafka.ParseUUID(fields[n-2])
	if err != nil {
		return Part{}, fmt.Errorf("invalid topic ID in share-partition key %q: %w", id, err)
	}
	partition, err := strconv.ParseInt(fields[n-1], 10, 32)
	if err != nil {
		return Part{}, fmt.Errorf("invalid partition number in share-partition key %q: %w", id, err)
	}
	return Part{strings.Join(fields[:n-2], ":"), topic, int32(partition)}, nil
}

// key returns the encoded form of p. It is the state's map key, and it follows the type in record keys.
func (p Part) key() string {
	return string(kbin.AppendInt32(kbin.AppendUuid(kbin.AppendString(nil, p.Group), p.Topic), p.Partition))
}

func parseKey(key string) (Part, error) {
	r := kbin.Reader{Src: []byte(key)}
	p := Part{r.String(), r.Uuid(), r.Int32()}
	if !r.Ok() || len(r.Src) > 0 {
		return p, fmt.Errorf("invalid share-partition record key (%d bytes after the type)", len(key))
	}
	return p, nil
}

func entry(recordType uint16, key string, value []byte) logcore.Record {
	return logcore.Record{Key: append(binary.BigEndian.AppendUint16(nil, recordType), key...), Value: value}
}

// NoopRecord returns a no-op record: a tombstone for a group that cannot exist. Apache Kafka's coordinators also ignore it. A coordinator writes it to
// confirm its leadership.
func NoopRecord() logcore.Record { return entry(typeSnapshot, Part{}.key(), nil) }

// unset marks an unknown value.
const unset = -1

// snapshot encodes the complete state as a ShareSnapshot value.
func (d *partitionState) snapshot() []byte {
	b := kbin.AppendInt32(kind.NewValue(), d.snapshotEpoch)
	b = kbin.AppendInt32(kbin.AppendInt32(b, d.stateEpoch), d.leaderEpoch)
	b = kbin.AppendInt64(kbin.AppendInt64(kbin.AppendInt64(b, int64(d.start)), d.createdMs), d.writtenMs)
	return appendBatches(b, d.batches, d.complete, d.writer)
}

// update encodes a ShareUpdate value, which holds the changes since the snapshot. The other fields of d are stored only in snapshots.
func (d *partitionState) update() []byte {
	b := kbin.AppendInt32(kbin.AppendInt32(kind.NewValue(), d.snapshotEpoch), d.leaderEpoch)
	return appendBatches(kbin.AppendInt64(b, int64(d.start)), d.batches, d.complete, d.writer)
}

// appendBatches appends the trailing fields that both value types share.
func appendBatches(b []byte, list []Batch, complete int32, writer Writer) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, s := range list {
		b = kbin.AppendInt64(kbin.AppendInt64(b, int64(s.First)), int64(s.Last))
		b = append(kbin.AppendInt16(kbin.AppendInt8(b, s.State), s.Deliveries), 0)
	}
	count := len(b)
	b = append(b, 0)
	if complete != unset {
		b[count]++
		b = tagged.Append(b, 0, kbin.AppendInt32(nil, complete))
	}
	if writer.Known {
		b[count]++
		b = tagged.Append(b, owntag.ShareWriter, writer.encode())
	}
	return b
}

// parse decodes a value of either type.
func parse(recordType uint16, value []byte) (*partitionState, error) {
	d := new(partitionState)
	err := kind.Decode(value, func(r *kbin.Reader) {
		d.snapshotEpoch = r.Int32()
		if recordType == typeSnapshot {
			d.stateEpoch = r.Int32()
		}
		d.leaderEpoch, d.start = r.Int32(), kafka.Offset(r.Int64())
		if recordType == typeSnapshot {
			d.createdMs, d.writtenMs = r.Int64(), r.Int64()
		}
		d.batches, d.complete, d.writer = readBatches(r)
	})
	if err != nil {
		return nil, fmt.Errorf("invalid record value of %d bytes: %w", len(value), err)
	}
	return d, nil
}

func readBatches(r *kbin.Reader) (list []Batch, complete int32, writer Writer) {
	list = kind.ReadStructs(r, func(r *kbin.Reader) Batch {
		return Batch{kafka.Offset(r.Int64()), kafka.Offset(r.Int64()), r.Int8(), r.Int16()}
	})
	complete = unset
	tagged.Read(r, func(tag uint32, v *kbin.Reader) {
		switch tag {
		case 0:
			complete = v.Int32()
		case owntag.ShareWriter:
			writer = readWriter(v)
		}
	})
	return list, complete, writer
}
