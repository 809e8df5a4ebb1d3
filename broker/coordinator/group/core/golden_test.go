package core

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// golden calls f for each batch of a __consumer_offsets segment that Apache Kafka wrote.
func golden(t testing.TB, name string, f func(batch.View)) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for v, err := range batch.All(data) {
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := v.CheckCRC(); err != nil {
			t.Fatal(err)
		}
		f(v)
		n++
	}
	if n == 0 {
		t.Fatalf("%s contains no batches", name)
	}
}

func load(t testing.TB, name string) *State {
	t.Helper()
	s := NewState()
	var scratch []byte
	golden(t, name, func(v batch.View) {
		var err error
		if scratch, err = logcore.LoadBatch(s, v, scratch); err != nil {
			t.Fatal(err)
		}
	})
	return s
}

// Every classic group record that Apache Kafka 4.3.1 wrote is re-encoded byte for byte.
func TestApacheRecordsRoundTrip(t *testing.T) {
	offsets, groups := 0, 0
	golden(t, "apache-4.3.1/offsets-0.log", func(v batch.View) {
		if v.Control() {
			return
		}
		it := v.Records()
		for it.Next() {
			r := it.Record()
			switch kind := binary.BigEndian.Uint16(r.Key); {
			case kind == keyOffset:
				ref := parseOffsetKey(string(r.Key))
				if got := ref.key(); !bytes.Equal(got, r.Key) {
					t.Errorf("offset %d: got key %x, Apache Kafka wrote %x", it.Offset(), got, r.Key)
				}
				if r.Value == nil {
					continue
				}
				c, err := parseCommitted(r.Value, it.Offset())
				if err != nil {
					t.Fatal(err)
				}
				if got := c.value(); !bytes.Equal(got, r.Value) {
					t.Errorf("offset %d: got value %x, Apache Kafka wrote %x", it.Offset(), got, r.Value)
				}
				offsets++
			case kind == keyGroup:
				var key kmsg.GroupMetadataKey
				if err := key.ReadFrom(r.Key); err != nil {
					t.Fatal(err)
				}
				g, err := parseGroup(key.Group, r.Value)
				if err != nil {
					t.Fatal(err)
				}
				if got := g.record(); !bytes.Equal(got.Key, r.Key) || !bytes.Equal(got.Value, r.Value) {
					t.Errorf("offset %d: got group record %x %x, Apache Kafka wrote %x %x", it.Offset(), got.Key, got.Value, r.Key, r.Value)
				}
				groups++
			}
		}
		if err := it.Err(); err != nil {
			t.Fatal(err)
		}
	})
	if offsets != 4 || groups != 3 {
		t.Errorf("got %d offsets and %d groups, want 4 and 3", offsets, groups)
	}
}

// An explicit expiry time from an old client requires value version 1.
func TestExpiringOffsetIsVersion1(t *testing.T) {
	c := Committed{Offset: 5, LeaderEpoch: 3, Metadata: "m", CommitMs: 7, ExpireMs: 9}
	value := c.value()
	if value[1] != 1 {
		t.Fatalf("got version %d, want 1", value[1])
	}
	got, err := parseCommitted(value, 0)
	if err != nil || got.ExpireMs != 9 || got.LeaderEpoch != kafka.NoEpoch {
		t.Errorf("%+v %v", got, err)
	}
}

func TestApacheLogs(t *testing.T) {
	for _, name := range []string{"apache-4.3.1/offsets-0.log", "apache-3.9.2/offsets-0.log"} {
		s := load(t, name)
		partitionResponse := s.FetchOffsets(&kmsg.OffsetFetchRequestGroup{Group: "golden-classic"}, true)
		if len(partitionResponse.Topics) != 1 || partitionResponse.Topics[0].Topic != "t-log" {
			t.Fatalf("%s: %+v", name, partitionResponse)
		}
		p := partitionResponse.Topics[0].Partitions[0]
		if p.Offset != 46 || p.LeaderEpoch != 0 || *p.Metadata != "golden metadata" || p.ErrorCode != 0 {
			t.Errorf("%s: %+v", name, p)
		}
		d := s.Describe(6, "golden-classic")
		if d.State != "Empty" || d.ProtocolType != "consumer" || d.ErrorCode != 0 {
			t.Errorf("%s: %+v", name, d)
		}
		if g, _ := s.groups.Get("golden-classic"); g.generation != 2 {
			t.Errorf("%s: got generation %d, want 2", name, g.generation)
		}
		// Offset 7 was committed, offset 9 was aborted, and then the offset was deleted.
		if f := s.FetchOffsets(&kmsg.OffsetFetchRequestGroup{Group: "txn-group"}, true); len(f.Topics) != 0 {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

// Non-classic groups are loaded and listed, and their offsets are served. Empty groups expire, except for share groups.
func TestLoadNonClassicGroups(t *testing.T) {
	s := load(t, "apache-4.3.1/offsets-0.log")
	f := s.FetchOffsets(&kmsg.OffsetFetchRequestGroup{Group: "golden-consumer"}, false)
	if len(f.Topics) != 1 || f.Topics[0].Partitions[0].Offset != 46 {
		t.Errorf("%+v", f)
	}
	if d := s.Describe(6, "golden-consumer"); errcode.Code(d.ErrorCode) != errcode.GroupIDNotFound || d.State != "Dead" {
		t.Errorf("%+v", d)
	}
	if d := load(t, "apache-4.3.1/offsets-1.log").Describe(6, "golden-share"); d.ErrorCode == 0 {
		t.Errorf("%+v", d)
	}
	kinds := map[string]string{}
	for _, g := range append(s.List(nil, nil), load(t, "apache-4.3.1/offsets-1.log").List(nil, nil)...) {
		kinds[g.Group] = g.GroupType + " " + g.GroupState
	}
	want := map[string]string{
		"golden-classic": "Classic Empty", "txn-group": "Classic Empty", "golden-consumer": "Consumer Empty", "golden-share": "Share Empty",
	}
	for id, k := range want {
		if kinds[id] != k {
			t.Errorf("group %s is %q, want %q", id, kinds[id], k)
		}
	}
	counts := Counts{ByType: map[string]int{}, States: map[string]map[string]int{"consumer": {}}}
	s.Count(&counts)
	load(t, "apache-4.3.1/offsets-1.log").Count(&counts)
	if counts.ClassicGroups() != 2 || counts.Classic[Empty] != 2 || counts.ByType["consumer"] != 1 || counts.ByType["share"] != 1 ||
		counts.Offsets != 2 || counts.States["consumer"]["Empty"] != 1 || len(counts.States) != 1 {
		t.Errorf("unexpected counts: %+v", counts)
	}
	far := int64(1) << 60
	out := s.Step(Env{NowMs: far, WallMs: far, Config: &Defaults}, Expire{Limit: 1000})
	if left := len(s.List(nil, nil)) + s.offsets.Len(); left != 0 {
		t.Errorf("%d groups and offsets are left after %q", left, out.Records)
	}
	share := load(t, "apache-4.3.1/offsets-1.log")
	w := newHarness(t)
	if w.state = share; w.commitStandalone("golden-share", 1) != errcode.GroupIDNotFound {
		t.Error("OffsetCommit for a share group did not fail with GROUP_ID_NOT_FOUND")
	}
	q := kmsg.NewPtrOffsetDeleteRequest()
	q.Group = "golden-share"
	if a := w.roundTrip(q).(*kmsg.OffsetDeleteResponse); errcode.Code(a.ErrorCode) != errcode.GroupIDNotFound {
		t.Errorf("OffsetDelete for a share group: got %v, want GROUP_ID_NOT_FOUND", errcode.Code(a.ErrorCode))
	}
	if a := w.roundTrip(kmsg.NewPtrOffsetDeleteRequest()).(*kmsg.OffsetDeleteResponse); errcode.Code(a.ErrorCode) != errcode.InvalidGroupID {
		t.Errorf("OffsetDelete without a group ID: got %v, want INVALID_GROUP_ID", errcode.Code(a.ErrorCode))
	}
	if share.Step(Env{NowMs: far, WallMs: far, Config: &Defaults}, Expire{Limit: 1000}); len(share.List(nil, []string{"share"})) != 1 {
		t.Errorf("share group expired although the share coordinator holds its state: %+v", share.List(nil, nil))
	}
}
