package core

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
)

// apacheRecords returns the values that Apache Kafka 4.3.1 wrote for two segments of zero-0, all to partition 1 of 5.
func apacheRecords(t testing.TB) (values [][]byte) {
	data, err := os.ReadFile("testdata/apache-4.3.1-records.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		value, err := hex.DecodeString(strings.Fields(line)[2])
		if err != nil {
			t.Fatal(err)
		}
		values = append(values, value)
	}
	return values
}

func TestApacheRecordsRoundTripAndFold(t *testing.T) {
	var c Catalog
	for _, value := range apacheRecords(t) {
		r, err := DecodeRecord(value)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Append(nil); !bytes.Equal(got, value) {
			t.Errorf("encoded %x, want %x", got, value)
		}
		if r.Partition.String() != "zero-0" || r.Partition.MetadataPartition(5) != 1 {
			t.Errorf("%s is in metadata partition %d, want zero-0 in 1", r.Partition, r.Partition.MetadataPartition(5))
		}
		if err := c.Apply(r); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for e := range c.Extents(LogOf(tier.Layout{End: 3000, Epochs: epochs(0, 0)}), 0) {
		got = append(got, fmt.Sprint(e.Segment.ID, e.From, e.End, e.Segment.TxnIndexEmpty))
	}
	if want := []string{"FbVFE99URDOUiycqvdXfmg 0 1021 true", "vAELAPHlRM-rn9XA_uryQg 1021 2042 false"}; !reflect.DeepEqual(got, want) {
		t.Errorf("extents %q, want %q", got, want)
	}
}

func TestMetadataPartitionMatchesApacheKafka(t *testing.T) {
	for text, want := range map[string]kafka.PartitionID{"oapJ-ZjVT2CS8i1wBqAv2Q": 4, "F3kH0rcUSQeAQBFwjteG_g": 2} {
		id, err := kafka.ParseUUID(text)
		if got := (Partition{TopicID: id}).MetadataPartition(5); err != nil || got != want {
			t.Errorf("topic %s is in metadata partition %d (%v), want %d", text, got, err, want)
		}
	}
}

func TestInvalidRecordsAreRejected(t *testing.T) {
	for _, value := range apacheRecords(t) {
		for n := range value {
			if _, err := DecodeRecord(value[:n]); err == nil {
				t.Errorf("accepted the first %d bytes of %x", n, value)
			}
		}
		if _, err := DecodeRecord(append(value, 0)); err == nil {
			t.Errorf("accepted a byte after %x", value)
		}
	}
	for name, s := range map[string]Segment{
		"no epoch":          {Last: 9},
		"reversed offsets":  {Start: 9, Epochs: epochs(0, 9)},
		"repeated epoch":    {Last: 9, Epochs: epochs(1, 0, 1, 5)},
		"reversed epochs":   {Last: 9, Epochs: epochs(1, 5, 2, 0)},
		"added as finished": {Last: 9, Epochs: epochs(0, 0), State: CopyFinished},
	} {
		if _, err := DecodeRecord(Record{Segment: s}.Append(nil)); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if _, err := DecodeRecord([]byte{1, 9, 0}); !errors.Is(err, ErrUnsupportedRecord) {
		t.Errorf("a record of an unknown type returned %v", err)
	}
}

func FuzzDecodeRecord(f *testing.F) {
	for _, value := range apacheRecords(f) {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		r, err := DecodeRecord(value)
		if err != nil {
			return
		}
		if again, err := DecodeRecord(r.Append(nil)); err != nil || !reflect.DeepEqual(again, r) {
			t.Fatalf("%+v became %+v (%v)", r, again, err)
		}
		if r.Type == SegmentAdded {
			c := new(Catalog)
			add(t, c, r.Segment, CopyFinished)
			l := LogOf(tier.Layout{End: r.Segment.Last + 1, Epochs: r.Segment.Epochs, Segments: local(r.Segment.Start)})
			if end := c.CopiedEnd(l); end > l.End {
				t.Fatalf("the copied range ends at %d, after the log end offset %d", end, l.End)
			}
			advance(t, c, r.Segment.ID, DeleteStarted, DeleteFinished)
		}
	})
}
