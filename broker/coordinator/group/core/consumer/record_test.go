package consumer

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/batch"
)

// records returns the records that Apache Kafka 4.3.1 wrote for a consumer group, from the first join to the last leave.
func records(t testing.TB) (keys []kind.Key, values [][]byte) {
	t.Helper()
	data, err := os.ReadFile("../testdata/apache-4.3.1/offsets-0.log")
	if err != nil {
		t.Fatal(err)
	}
	for v, err := range batch.All(data) {
		if err != nil {
			t.Fatal(err)
		}
		for it := v.Records(); !v.Control() && it.Next(); {
			r := it.Record()
			if k, err := kind.ReadKey(r.Key); err == nil && slices.Contains(Types, k.Type) {
				keys, values = append(keys, k), append(values, slices.Clone(r.Value))
				if !bytes.Equal(k.Append(nil), r.Key) {
					t.Errorf("key %x is re-encoded as %x", r.Key, k.Append(nil))
				}
				if r.Value == nil {
					values[len(values)-1] = nil
				}
			}
		}
	}
	return keys, values
}

// Every record that Apache Kafka wrote is re-encoded byte for byte.
func TestApacheKafkaRecordsRoundTrip(t *testing.T) {
	g, written := newGroup("golden-consumer"), 0
	keys, values := records(t)
	for i, k := range keys {
		if err := g.Fold(k, values[i]); err != nil {
			t.Fatalf("%+v: %v", k, err)
		}
		if values[i] == nil {
			continue
		}
		written++
		if got := g.value(k); !bytes.Equal(got, values[i]) {
			t.Errorf("%+v: value %x is re-encoded as %x", k, values[i], got)
		}
	}
	if written != 6 || g.Phase() != Empty || g.epoch != 3 || g.target.Epoch != 2 {
		t.Errorf("got %d records, state %s, group epoch %d and assignment epoch %d; want 6, Empty, 3 and 2", written, g.Phase(), g.epoch, g.target.Epoch)
	}
}

// value encodes the group's current record value for a key.
func (g *Group) value(k kind.Key) []byte {
	m, target := g.member(k.Part), g.target.Of
	switch k.Type {
	case typeGroup:
		return kind.EpochValue(g.epoch, g.hash)
	case typeMember:
		return m.metadata()
	case typeTarget:
		return kind.EpochValue(g.target.Epoch, g.target.ComputedMs)
	case typeMemberTarget:
		topics, _ := target.Get(k.Part)
		return kind.TopicsValue(topics)
	case typeCurrent:
		return m.current()
	case typeExpression:
		e, _ := g.resolved.Get(k.Part)
		return e.value()
	}
	return nil
}

// FuzzFold folds corrupt records. Each record is either rejected or survives an encoding round trip.
func FuzzFold(f *testing.F) {
	keys, values := records(f)
	for i, k := range keys {
		if values[i] != nil {
			f.Add(uint16(k.Type), values[i])
		}
	}
	e := Resolved{Topics: []string{"a", "b"}, Offset: 7, AtMs: 9}
	f.Add(uint16(typeExpression), e.value())
	f.Fuzz(func(t *testing.T, of uint16, value []byte) {
		k := kind.Key{Type: kind.Type(of), Group: "g", Part: "m"}
		g := newGroup("g")
		if value == nil || !slices.Contains(Types, k.Type) || k.Type == typeTopics || g.Fold(k, value) != nil {
			return
		}
		once := g.value(k)
		if err := g.Fold(k, once); err != nil {
			t.Fatalf("%x was decoded, but its re-encoding %x was rejected: %v", value, once, err)
		}
		if again := g.value(k); !bytes.Equal(once, again) {
			t.Errorf("%x is re-encoded as %x, and then as %x", value, once, again)
		}
	})
}
