package fetch

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

type offset int64

func (o offset) Encode(p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = int64(o) }

func key(topic string, id byte, partition int32) Key {
	return Key{kafka.TopicPartition{Topic: topic, Partition: kafka.PartitionID(partition)}, kafka.TopicID{id}}
}

// cache is the broker's side of a session.
type cache struct {
	id, epoch int32
	offsets   map[Key]offset
}

func (c *cache) apply(t *rapid.T, req *kmsg.FetchRequest) {
	if req.SessionID != c.id || req.SessionEpoch != c.epoch {
		t.Fatalf("got session %d and epoch %d, want %d and %d", req.SessionID, req.SessionEpoch, c.id, c.epoch)
	}
	if req.SessionEpoch == 0 {
		if c.offsets = map[Key]offset{}; len(req.ForgottenTopics) > 0 {
			t.Fatalf("a full request forgets %+v", req.ForgottenTopics)
		}
	}
	topics, listed := map[string]bool{}, map[Key]bool{}
	for _, topic := range req.Topics {
		if topics[topic.Topic] || len(topic.Partitions) == 0 {
			t.Fatalf("topic %s is repeated or empty in %+v", topic.Topic, req.Topics)
		}
		topics[topic.Topic] = true
		for _, p := range topic.Partitions {
			k := key(topic.Topic, topic.TopicID[0], p.Partition)
			if listed[k] {
				t.Fatalf("%v is listed twice", k)
			}
			listed[k], c.offsets[k] = true, offset(p.FetchOffset)
		}
	}
	for _, topic := range req.ForgottenTopics {
		for _, p := range topic.Partitions {
			delete(c.offsets, key(topic.Topic, topic.TopicID[0], p))
		}
	}
}

func TestBrokerCacheMatchesSessionAfterEveryRequest(t *testing.T) {
	t.Parallel()
	keys := []Key{key("a", 1, 0), key("a", 1, 1), key("b", 2, 0), key("c", 0, 0), key("c", 0, 1), key("d", 0, 0)}
	rapid.Check(t, func(t *rapid.T) {
		var s Session[offset]
		var broker cache
		partitions, want := map[Key]*Partition[offset]{}, map[Key]offset{}
		for _, k := range keys {
			partitions[k] = &Partition[offset]{Key: k}
		}
		forget := func(t *rapid.T) {
			k := rapid.SampledFrom(keys).Draw(t, "partition")
			s.Forget(partitions[k])
			if delete(want, k); rapid.Bool().Draw(t, "replace") {
				partitions[k] = &Partition[offset]{Key: k}
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"set": func(t *rapid.T) {
				k := rapid.SampledFrom(keys).Draw(t, "partition")
				want[k] = offset(rapid.IntRange(0, 2).Draw(t, "offset"))
				s.Set(partitions[k], want[k])
			},
			"forget": forget,
			"reset": func(*rapid.T) {
				s.Reset()
				clear(want)
				broker.epoch = 0
			},
			"fetch": func(t *rapid.T) {
				if broker.apply(t, s.Request()); !maps.Equal(broker.offsets, want) {
					t.Fatalf("the broker has %v, want %v", broker.offsets, want)
				}
				if rapid.Bool().Draw(t, "partition fails") {
					forget(t)
				}
				if broker.epoch == 0 {
					broker.id = rapid.Int32Range(0, 3).Draw(t, "session ID")
				}
				if s.Advance(broker.id) {
					broker.epoch++
				} else {
					clear(want)
				}
			},
			"": func(t *rapid.T) {
				for k, p := range partitions {
					if at, ok := want[k]; s.Contains(p) != ok || ok && p.Position() != at || s.Len() != len(want) {
						t.Fatalf("%v is %+v in a session of %d partitions, want %v", k, p, s.Len(), want)
					}
				}
			},
		})
	})
}

func TestUnchangedPartitionIsNotListed(t *testing.T) {
	t.Parallel()
	var s Session[offset]
	p := &Partition[offset]{Key: key("a", 1, 0)}
	s.Set(p, 5)
	s.Request().UnknownTags.Set(1, nil)
	s.Advance(9)
	s.Set(p, 5)
	if req := s.Request(); len(req.Topics) != 0 || req.ReplicaID != -1 || req.UnknownTags.Len() != 0 {
		t.Errorf("got %+v, want a consumer's request without partitions or tags", req)
	}
}

func TestEpochWrapsAroundToOne(t *testing.T) {
	t.Parallel()
	s := Session[offset]{id: 9, epoch: math.MaxInt32}
	if s.Advance(9); s.Request().SessionEpoch != 1 {
		t.Errorf("got epoch %d, want 1", s.epoch)
	}
}

func TestOnlyIncrementalRequestCanLoseSession(t *testing.T) {
	t.Parallel()
	var full, incremental Session[offset]
	incremental.Advance(9)
	for code, want := range map[errcode.Code]bool{
		errcode.FetchSessionIDNotFound: true, errcode.InvalidFetchSessionEpoch: true, errcode.FetchSessionTopicIDError: true,
		errcode.None: false, errcode.ClusterAuthorizationFailed: false,
	} {
		if full.Lost(code) || incremental.Lost(code) != want {
			t.Errorf("%v: Lost is %v after a full request and %v after an incremental one", code, full.Lost(code), incremental.Lost(code))
		}
	}
}

// The test does not run in parallel, because it counts the allocations of the whole process.
func TestSteadyFetchDoesNotAllocate(t *testing.T) {
	var s Session[offset]
	partitions := make([]Partition[offset], 100)
	for i := range partitions {
		partitions[i].Key = key("a", byte(1+i%10), int32(i))
	}
	var at offset
	allocations := testing.AllocsPerRun(100, func() {
		at++
		for i := range partitions {
			s.Set(&partitions[i], at)
		}
		s.Request()
		s.Advance(9)
	})
	if allocations != 0 {
		t.Errorf("got %v allocations per fetch, want 0", allocations)
	}
}

func TestAddGroupsConsecutivePartitionsOfTopic(t *testing.T) {
	t.Parallel()
	req := kmsg.NewPtrFetchRequest()
	for _, k := range []Key{key("a", 0, 3), key("a", 0, 4), key("b", 0, 5), key("", 1, 6), key("", 2, 7)} {
		Add(req, k).FetchOffset = 10 * int64(k.Partition)
	}
	var got [][]int64
	for _, topic := range req.Topics {
		var fields []int64
		for _, p := range topic.Partitions {
			fields = append(fields, int64(p.Partition), p.FetchOffset, int64(p.CurrentLeaderEpoch))
		}
		got = append(got, fields)
	}
	if want := [][]int64{{3, 30, -1, 4, 40, -1}, {5, 50, -1}, {6, 60, -1}, {7, 70, -1}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
}
