package core

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/batch"
)

// golden returns the records of a __transaction_state partition that Apache Kafka wrote.
func golden(t testing.TB, name string) []logcore.Record {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	var all []logcore.Record
	for v, err := range batch.All(data) {
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		it := v.Records()
		for it.Next() {
			r := it.Record()
			all = append(all, logcore.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)})
		}
		if err := it.Err(); err != nil {
			t.Fatal(err)
		}
	}
	if len(all) != 19 {
		t.Fatalf("%s has %d records, want 19", name, len(all))
	}
	return all
}

// same reports whether two values are equivalent and have the same length. The bytes can differ because Apache Kafka writes topics in hash table
// order.
func same(t testing.TB, a, b []byte) bool {
	t.Helper()
	x, err := parse("", a)
	if err != nil {
		t.Fatal(err)
	}
	y, err := parse("", b)
	if err != nil {
		t.Fatal(err)
	}
	return len(a) == len(b) && reflect.DeepEqual(x, y) && (len(x.partitions) > 1 || bytes.Equal(a, b))
}

// The same requests produce the same records as in Apache Kafka, byte for byte. The test covers 3.9.2, where the producer keeps its epoch, and 4.3.1
// with transaction.version 2.
func TestMatchesApacheKafka(t *testing.T) {
	for name, level := range map[string]int16{"apache-3.9.2/transactions-0.log": 0, "apache-4.3.1/transactions-0.log": 2} {
		w := newWorld(t, level)
		var producer Producer
		for i, want := range golden(t, name) {
			e, err := parse("tx-golden", want.Value)
			if err != nil {
				t.Fatalf("%s, record %d: %v", name, i, err)
			}
			w.nowMs = e.updateMs
			var event logcore.Event
			switch e.state {
			case kmsg.TransactionStateEmpty:
				w.fresh = e.current.ID - 1
				event = Init{TransactionalID: e.id, TimeoutMs: e.timeoutMs, Expected: NoProducer, Fresh: noProducer}
			case kmsg.TransactionStateOngoing:
				event = Add{TransactionalID: e.id, Producer: producer, Partitions: e.partitions, Version: level}
			case kmsg.TransactionStatePrepareCommit, kmsg.TransactionStatePrepareAbort:
				event = End{TransactionalID: e.id, Producer: producer, Commit: e.state == kmsg.TransactionStatePrepareCommit, Version: level, Fresh: noProducer}
			default:
				event = Marked{Markers: w.tasks[len(w.tasks)-1].(Markers)}
			}
			if a := w.submit(event); a.Code != 0 {
				t.Fatalf("%s, record %d: %T failed with %v", name, i, event, a.Code)
			} else if a.Producer != NoProducer {
				producer = a.Producer
			}
			if len(w.log) != i+1 {
				t.Fatalf("%s: got %d records after %T, Apache Kafka wrote %d", name, len(w.log), event, i+1)
			}
			if got := w.log[i]; !bytes.Equal(got.Key, want.Key) || !same(t, got.Value, want.Value) {
				t.Errorf("%s, record %d: got %x %x, Apache Kafka wrote %x %x", name, i, got.Key, got.Value, want.Key, want.Value)
			}
		}
		w.check()
	}
}

// Re-encoding a value reproduces what Apache Kafka wrote.
func TestApacheRecordsRoundTrip(t *testing.T) {
	for name, level := range map[string]int16{"apache-3.9.2/transactions-0.log": 0, "apache-4.3.1/transactions-0.log": 1} {
		for i, r := range golden(t, name) {
			e, err := parse("", r.Value)
			if err != nil {
				t.Fatal(err)
			}
			if got := e.value(level); !same(t, got, r.Value) {
				t.Errorf("%s, record %d: got %x, Apache Kafka wrote %x", name, i, got, r.Value)
			}
		}
	}
}

func TestLoadRejectsInvalidRecords(t *testing.T) {
	good := golden(t, "apache-4.3.1/transactions-0.log")[1]
	later := bytes.Clone(good.Value)
	later[1] = maxValueVersion + 1
	dead := bytes.Clone(good.Value)
	dead[2+8+2+4] = byte(kmsg.TransactionStateDead)
	for name, r := range map[string]logcore.Record{
		"no key": {Value: good.Value}, "truncated key": {Key: good.Key[:7], Value: good.Value}, "empty value": {Key: good.Key, Value: []byte{}},
		"truncated value": {Key: good.Key, Value: good.Value[:20]}, "unknown version": {Key: good.Key, Value: later},
		"state that is never stored": {Key: good.Key, Value: dead},
	} {
		s := New().(*state)
		if err := s.Load(3, -1, r.Key, r.Value); err == nil || s.end != 0 || s.entries.Len() != 0 {
			t.Errorf("%s: %v, %s", name, err, s)
		}
	}
	s := New().(*state)
	if err := s.Load(3, -1, []byte{0, 1, 2}, good.Value); err != nil || s.end != 4 || s.entries.Len() != 0 {
		t.Errorf("unknown key type: got %v, %s", err, s)
	}
	if n := NoopRecord(); s.Load(4, -1, n.Key, n.Value) != nil || s.end != 5 {
		t.Errorf("state after the no-op record: %s", s)
	}
}

func FuzzLoad(f *testing.F) {
	for _, name := range []string{"apache-3.9.2/transactions-0.log", "apache-4.3.1/transactions-0.log"} {
		for _, r := range golden(f, name) {
			f.Add(r.Key, r.Value)
		}
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		s := New().(*state)
		if s.Load(0, -1, key, value) != nil {
			return
		}
		for _, e := range s.entries.Values() {
			again, err := parse(e.id, e.value(maxValueVersion))
			if err != nil || !reflect.DeepEqual(again, e) {
				t.Errorf("%+v round-trips as %+v, %v", e, again, err)
			}
		}
	})
}
