package core

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/batch"
)

// exchange is a request and the response of Apache Kafka's coordinator.
type exchange struct {
	request kmsg.Request
	answer  []byte
}

// readExchanges returns the recorded requests and responses and the topic that they refer to.
func readExchanges(t testing.TB) (topic [16]byte, partitions int, all []exchange) {
	t.Helper()
	f, err := os.Open("testdata/apache-4.4.0/requests.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var key, version int16
		var request, response []byte
		if n, _ := fmt.Sscanf(lines.Text(), "topic %x %d", &request, &partitions); n == 2 {
			copy(topic[:], request)
			continue
		}
		if _, err := fmt.Sscanf(lines.Text(), "%d %d %x %x", &key, &version, &request, &response); err != nil {
			t.Fatalf("%s: %v", lines.Text(), err)
		}
		q := kmsg.RequestForKey(key)
		q.SetVersion(version)
		if err := q.ReadFrom(request); err != nil {
			t.Fatal(err)
		}
		all = append(all, exchange{q, response})
	}
	return topic, partitions, all
}

// records returns the records that Apache Kafka's coordinator wrote.
func records(t testing.TB) []logcore.Record {
	t.Helper()
	data, err := os.ReadFile("testdata/apache-4.4.0/state-0.log")
	if err != nil {
		t.Fatal(err)
	}
	var all []logcore.Record
	for v, err := range batch.All(data) {
		if err != nil {
			t.Fatal(err)
		}
		it := v.Records()
		for it.Next() {
			r := it.Record()
			all = append(all, logcore.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)})
		}
	}
	return all
}

// The same requests produce the same responses and records as in Apache Kafka, byte for byte.
func TestMatchesApacheKafka(t *testing.T) {
	topic, partitions, all := readExchanges(t)
	w := newWorld(t)
	w.topic(topic, partitions)
	w.config.Updates = 2
	left := records(t)
	for i, x := range all {
		written := len(w.log)
		if len(left) > 0 && left[0].Value != nil {
			if d, err := parse(uint16(left[0].Key[1]), left[0].Value); err == nil && d.writtenMs > 0 {
				w.nowMs = d.writtenMs
			}
		}
		got := w.handle(x.request).AppendTo(nil)
		if !bytes.Equal(got, x.answer) {
			t.Errorf("response %d to %s %+v:\ngot %s, Apache Kafka sent\n%s", i, kmsg.NameForKey(x.request.Key()), x.request, hex.EncodeToString(got),
				hex.EncodeToString(x.answer))
		}
		for _, r := range w.log[written:] {
			if len(left) == 0 || !bytes.Equal(r.Key, left[0].Key) || !bytes.Equal(r.Value, left[0].Value) {
				t.Fatalf("request %d %+v: got record\n%x %x, Apache Kafka wrote\n%x %x", i, x.request, r.Key, r.Value, left[0].Key, left[0].Value)
			}
			left = left[1:]
		}
	}
	// After the requests, both partitions were idle long enough to get cold snapshots.
	written := len(w.log)
	last, err := parse(typeSnapshot, left[0].Value)
	if err != nil {
		t.Fatal(err)
	}
	w.nowMs, w.config.ColdMs = last.writtenMs, 6000
	w.step(logcore.Fired{Timer: logcore.Timer{Kind: coldTimer}})
	cold := w.log[written:]
	slices.SortFunc(left, func(a, b logcore.Record) int { return bytes.Compare(a.Key, b.Key) }) // Apache Kafka writes them in hash table order
	if len(cold) != 2 || !reflect.DeepEqual(cold, left) {
		t.Errorf("got cold snapshots\n%x, Apache Kafka wrote\n%x", cold, left)
	}
	if live, reloaded := w.state.String(), w.replayed(0).String(); live != reloaded {
		t.Errorf("live:\n%s\nreplayed:\n%s", live, reloaded)
	}
}
