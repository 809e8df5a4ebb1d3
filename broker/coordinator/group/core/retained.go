package core

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/share"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// As in Apache Kafka, deleting a topic deletes its offsets, because they do not apply to a new topic with the same name. If the topic is retained,
// its offsets are retained under the topic ID. They are committed again when the topic is restored, under whichever name it has then.
//
// Retained offsets use a kvorum-specific record type (docs/internals/formats/retained-offsets.md).

// keyRetained is the record type of retained offsets ("kv"). Apache Kafka's coordinator skips record types that it does not know.
const keyRetained = 0x6b76

// retainedKeyHeader precedes the group ID in the key. It ends with a string length of -1, which stops earlier kvorum releases from treating the record as a
// group of an unknown protocol.
const retainedKeyHeader = "\x6b\x76\xff\xff"

// retainedRef identifies a retained offset.
type retainedRef struct {
	group     string
	topic     kafka.TopicID
	partition kafka.PartitionID
}

// retainedOffset is a committed offset and the time until which it is retained.
type retainedOffset struct {
	Committed
	untilMs int64
}

func retainedPrefix(group string) string {
	return string(binary.BigEndian.AppendUint16([]byte(retainedKeyHeader), uint16(len(group)))) + group
}

func (r retainedRef) key() string {
	return string(binary.BigEndian.AppendUint32(append([]byte(retainedPrefix(r.group)), r.topic[:]...), uint32(r.partition)))
}

func parseRetainedKey(key string) (retainedRef, error) {
	fields, ok := strings.CutPrefix(key, retainedKeyHeader)
	r := kbin.Reader{Src: []byte(fields)}
	ref := retainedRef{r.String(), r.Uuid(), kafka.PartitionID(r.Int32())}
	if !ok || !r.Ok() || len(r.Src) > 0 {
		return retainedRef{}, fmt.Errorf("invalid retained offset key of %d bytes", len(key))
	}
	return ref, nil
}

func (s *State) loadRetained(at kafka.Offset, key string, value []byte) error {
	r, err := parseRetainedKey(key)
	if err != nil {
		return err
	}
	if value == nil {
		s.retained.Delete(key)
		return nil
	}
	if len(value) < 8 {
		return fmt.Errorf("retained offset value is too short: %d bytes", len(value))
	}
	c, err := parseCommitted(value[8:], at)
	if err != nil {
		return err
	}
	c.TopicID = r.topic
	s.retained.Set(key, &retainedOffset{*c, int64(binary.BigEndian.Uint64(value))})
	return nil
}

// retainOffset retains the committed offset of a topic that has just been deleted.
func (t *step) retainOffset(ref offsetRef, id kafka.TopicID, c *Committed, untilMs int64) {
	k := &retainedOffset{*c, untilMs}
	k.TopicID, k.At = id, t.end
	key := retainedRef{ref.group, id, ref.partition}.key()
	t.retained.Set(key, k)
	t.write(logcore.Record{Key: []byte(key), Value: append(binary.BigEndian.AppendUint64(nil, uint64(untilMs)), k.value()...)})
}

// dropRetained writes the tombstone of a retained offset.
func (t *step) dropRetained(key string) {
	t.retained.Delete(key)
	t.write(logcore.Record{Key: []byte(key)})
}

// topicsRestored recommits the retained offsets of restored topics, unless a group has committed a new offset since the restore.
func (t *step) topicsRestored(topics map[kafka.TopicID]string) {
	t.out.Splittable = true
	t.notifyShareGroups(share.TopicsRestored(topics), func(g *share.Group) bool { return g.Retains(topics) })
	for _, key := range t.retained.Keys() {
		r, err := parseRetainedKey(key)
		if err != nil {
			panic(fmt.Sprintf("group: invalid retained offset key %q in state: %v", key, err))
		}
		name, restored := topics[r.topic]
		if !restored {
			continue
		}
		k := t.retained.Find(key)
		ref := offsetRef{r.group, name, r.partition}
		if c := t.offsets.Find(string(ref.key())); c == nil || c.TopicID != r.topic {
			recommitted := k.Committed
			if recommitted.At = t.end; recommitted.ExpireMs != -1 {
				recommitted.TopicID = kafka.TopicID{} // the only record version with an expiry time has no topic ID
			}
			t.storeOffset(ref, string(ref.key()), -1, &recommitted)
			t.write(logcore.Record{Key: ref.key(), Value: recommitted.value()})
		}
		t.dropRetained(key)
	}
}

// expireRetained removes up to limit retained offsets whose retention has elapsed.
func (t *step) expireRetained(limit int) {
	var expired []string
	t.retained.Scan(func(key string, k *retainedOffset) bool {
		if t.env.confirmedMs() >= k.untilMs {
			expired = append(expired, key)
		}
		return len(expired) < limit
	})
	for _, key := range expired {
		t.dropRetained(key)
	}
}

// retainedFor returns the retained offset of a partition, or nil if there is none. A retained offset is served as soon as the topic is restored, even if
// the coordinator has not processed the restore yet.
func (s *State) retainedFor(group string, topic kafka.TopicID, partition int32) *Committed {
	if s.retained.Len() == 0 || topic.IsZero() {
		return nil
	}
	if k, ok := s.retained.Get(retainedRef{group, topic, kafka.PartitionID(partition)}.key()); ok {
		return &k.Committed
	}
	return nil
}

// fetchRetained returns all retained offsets of a group, as topics that have an ID but no name.
func (s *State) fetchRetained(group string, stable bool) []kmsg.OffsetFetchResponseGroupTopic {
	topics := []kmsg.OffsetFetchResponseGroupTopic{}
	for _, key := range withPrefix(s.retained, retainedPrefix(group)) {
		ref, err := parseRetainedKey(key)
		if err != nil {
			continue
		}
		if n := len(topics); n == 0 || topics[n-1].TopicID != ref.topic {
			topics = append(topics, kmsg.OffsetFetchResponseGroupTopic{TopicID: ref.topic})
		}
		k := s.retained.Find(key)
		r := &topics[len(topics)-1]
		r.Partitions = append(r.Partitions, s.partitionResponse(int32(ref.partition), key, &k.Committed, stable))
	}
	return topics
}
