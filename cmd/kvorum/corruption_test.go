package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// corruptSecondBatch corrupts the second batch of a topic's partition 0, either in its length field or in its records.
func corruptSecondBatch(t *testing.T, dir, topic string, length bool) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dir, topic+"-0", "00000000000000000000.log"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	head := make([]byte, 12)
	_, err = f.ReadAt(head, 0)
	second := 12 + int64(binary.BigEndian.Uint32(head[8:]))
	data, at := []byte{0xff, 0xfe, 0xfd}, second+80
	if length {
		data, at = binary.BigEndian.AppendUint32(nil, 2_000_000_000), second+8
	}
	_, failed := f.WriteAt(data, at)
	if err := errors.Join(err, failed, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// writeBatches writes batches of ten records each to partition 0. It builds them itself, because a producer closes a batch whenever its sender
// happens to run, even within one flush.
func writeBatches(t *testing.T, broker, topic string, batches int) {
	t.Helper()
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 12) // the last version that identifies topics by name
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	records := batch.AppendData(nil, 0, kafka.NoEpoch, time.Now().UnixMilli(), slices.Repeat([][]byte{[]byte("a record")}, 10))
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}
	for range batches {
		resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0])
		if err == nil {
			err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestConsumeCorruptRecords checks that a consumer receives the records before a corrupt batch, and then an error that locates the corruption and explains
// how to skip it.
func TestConsumeCorruptRecords(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "node")
	broker := kvorumtest.Start(t, kvorumtest.Property("log.dirs", filepath.ToSlash(dir)))
	const next = 20
	for _, topic := range []string{"length", "checksum"} {
		if r := kvorum(t, "topic", "create", topic, "-p", "1", "-b", broker); r.code != exit.OK {
			t.Fatalf("create: %+v", r)
		}
		writeBatches(t, broker, topic, 3)
		corruptSecondBatch(t, dir, topic, topic == "length")
		for _, words := range []string{
			"topic consume %s -o :end -f %%o\\n -b %s", "topic consume %s -n 25 -f %%o\\n -b %s", "topic consume %s -g of-%[1]s -f %%o\\n -b %s",
			"topic consume %s -o 12 -f %%o\\n -b %s",
			"compat kafka-console-consumer --topic %s --from-beginning --timeout-ms 60000 --bootstrap-server %s",
			"compat kafka-console-consumer --topic %s --partition 0 --offset 12 --bootstrap-server %s",
		} {
			from, before, begun := 10, 10, time.Now()
			if strings.Contains(words, " 12 ") {
				from, before = 12, 0
			}
			r := kvorum(t, strings.Fields(fmt.Sprintf(words, topic, broker))...)
			if lines := strings.Count(r.stdout, "\n"); r.code != exit.Failure || lines != before {
				t.Errorf("%s: got %d records, want %d: %+v", words, lines, before, r)
			}
			want := fmt.Sprintf("the records of %s-0 from offset %d to %d are corrupt: skip them with `kvorum topic consume %s -p 0 -o %d`",
				topic, from, next-1, topic, next)
			if !strings.Contains(r.stderr, want) || !strings.Contains(r.stderr, "kvorum storage verify") || time.Since(begun) > 45*time.Second {
				t.Errorf("%s: after %v %s\nwant %s", words, time.Since(begun), r.stderr, want)
			}
		}
		if r := kvorum(t, "topic", "consume", topic, "-p", "0", "-o", "20:end", "-f", "%o ", "-b", broker); r.code != exit.OK ||
			r.stdout != "20 21 22 23 24 25 26 27 28 29 " {
			t.Errorf("after the corrupt batch: %+v", r)
		}
	}
}
