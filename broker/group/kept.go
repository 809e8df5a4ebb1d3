package group

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/group/share"
	"kvorum/broker/statelog/core"
	"kvorum/internal/kafka"
)

// The offsets of a deleted topic go, as in Kafka: another topic of its name has nothing to do with them. Where
// the topic may be given back they are kept under its id, and are committed again when it is there, whatever it
// is called then.
//
// Their records are of a kind of kvorum's own (docs/internals/formats/retained-offsets.md).

// keyKept is that kind ("kv"). Apache's coordinators pass by kinds that they do not know.
const keyKept = 0x6b76

// keptHead is in front of the group's name: a length of -1, by which earlier kvorum does not take it for a group of
// a protocol that it does not know.
const keptHead = "\x6b\x76\xff\xff"

// keptRef names a kept offset.
type keptRef struct {
	group     string
	topic     kafka.TopicID
	partition kafka.PartitionID
}

// keptOffset is what was committed, and until when it is kept.
type keptOffset struct {
	Committed
	untilMs int64
}

func keptPrefix(group string) string {
	return string(binary.BigEndian.AppendUint16([]byte(keptHead), uint16(len(group)))) + group
}

func (r keptRef) key() string {
	return string(binary.BigEndian.AppendUint32(append([]byte(keptPrefix(r.group)), r.topic[:]...), uint32(r.partition)))
}

func parseKeptKey(key string) (r keptRef, err error) {
	if len(key) < len(keptHead) || key[:len(keptHead)] != keptHead {
		return r, fmt.Errorf("the key of a kept offset begins with %q", key[:min(len(key), len(keptHead))])
	}
	group, rest, err := readString([]byte(key[len(keptHead):]))
	if err != nil {
		return r, err
	}
	if len(rest) != len(r.topic)+4 {
		return r, fmt.Errorf("the key of a kept offset has %d bytes where a topic's id and a partition should be", len(rest))
	}
	r.group, r.partition = group, kafka.PartitionID(binary.BigEndian.Uint32(rest[len(r.topic):]))
	copy(r.topic[:], rest)
	return r, nil
}

func (s *State) loadKept(at kafka.Offset, key string, value []byte) error {
	r, err := parseKeptKey(key)
	if err != nil {
		return err
	}
	if value == nil {
		s.kept.Delete(key)
		return nil
	}
	if len(value) < 8 {
		return fmt.Errorf("a kept offset has %d bytes", len(value))
	}
	c, err := parseCommitted(value[8:], at)
	if err != nil {
		return err
	}
	c.TopicID = r.topic
	s.kept.Set(key, &keptOffset{*c, int64(binary.BigEndian.Uint64(value))})
	return nil
}

// keepDeleted writes down what was committed for a topic that is deleted now.
func (t *step) keepDeleted(ref offsetRef, id kafka.TopicID, c *Committed, untilMs int64) {
	k := &keptOffset{*c, untilMs}
	k.TopicID, k.At = id, t.end
	key := keptRef{ref.group, id, ref.partition}.key()
	t.kept.Set(key, k)
	t.write(core.Record{Key: []byte(key), Value: append(binary.BigEndian.AppendUint64(nil, uint64(untilMs)), k.value()...)})
}

// dropKept writes the tombstone of a kept offset.
func (t *step) dropKept(key string) {
	t.kept.Delete(key)
	t.write(core.Record{Key: []byte(key)})
}

// topicsRestored commits again what was kept for topics, unless their groups have done so since.
func (t *step) topicsRestored(topics map[kafka.TopicID]string) {
	t.out.Splittable = true
	t.tellShareGroups(share.TopicsRestored(topics), func(g *share.Group) bool { return g.Retains(topics) })
	for _, key := range t.kept.Keys() {
		r, err := parseKeptKey(key)
		if err != nil {
			panic(fmt.Sprintf("group: the state holds the key %q of a kept offset: %v", key, err))
		}
		name, there := topics[r.topic]
		if !there {
			continue
		}
		k, _ := t.kept.Get(key)
		ref := offsetRef{r.group, name, r.partition}
		if c, _ := t.offsets.Get(string(ref.key())); c == nil || c.TopicID != r.topic {
			again := k.Committed
			if again.At = t.end; again.ExpireMs != -1 {
				again.TopicID = kafka.TopicID{} // the one version that has that time has no id
			}
			t.keepOffset(ref, string(ref.key()), -1, &again)
			t.write(core.Record{Key: ref.key(), Value: again.value()})
		}
		t.dropKept(key)
	}
}

// expireKept removes what is kept long enough, at most limit of it.
func (t *step) expireKept(limit int) {
	var over []string
	t.kept.Scan(func(key string, k *keptOffset) bool {
		if t.env.WallMs >= k.untilMs {
			over = append(over, key)
		}
		return len(over) < limit
	})
	for _, key := range over {
		t.dropKept(key)
	}
}

// keptFor is the kept offset of a topic's partition, nil if there is none. It counts already when the topic is
// there again and the coordinator has not heard of it.
func (s *State) keptFor(group string, topic kafka.TopicID, partition int32) *Committed {
	if s.kept.Len() == 0 || topic.IsZero() {
		return nil
	}
	if k, ok := s.kept.Get(keptRef{group, topic, kafka.PartitionID(partition)}.key()); ok {
		return &k.Committed
	}
	return nil
}

// fetchKept are all kept offsets of a group, as those of topics without a name.
func (s *State) fetchKept(group string, stable bool) []kmsg.OffsetFetchResponseGroupTopic {
	topics := []kmsg.OffsetFetchResponseGroupTopic{}
	for _, key := range withPrefix(s.kept, keptPrefix(group)) {
		ref, err := parseKeptKey(key)
		if err != nil {
			continue
		}
		if n := len(topics); n == 0 || topics[n-1].TopicID != ref.topic {
			topics = append(topics, kmsg.OffsetFetchResponseGroupTopic{TopicID: ref.topic})
		}
		k, _ := s.kept.Get(key)
		r := &topics[len(topics)-1]
		r.Partitions = append(r.Partitions, s.fetched(int32(ref.partition), key, &k.Committed, stable))
	}
	return topics
}
