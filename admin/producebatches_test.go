package admin_test

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/records"
	"kvorum/broker/kvorumtest"
)

func TestWriteKeepsBatchesWithinTheDefaultLimit(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(
		kvorumtest.Topic{Name: "default"}, kvorumtest.Topic{Name: "large", Configs: map[string]string{"max.message.bytes": "2000000"}}))
	c, err := conn.Connect(t.Context(), conn.Access{Brokers: []string{cluster.Bootstrap}, Timeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	// The records accumulate into full batches while requests are delayed. The client fills a batch only once a response has told it the broker's version.
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Produce}, Times: 2, Delay: 200 * time.Millisecond})
	responded, respond := context.WithCancel(t.Context())
	defer respond()
	const small = 20_000
	sent, acknowledged := 0, 0
	next := func() (*kgo.Record, error) {
		if sent++; sent == 2 {
			<-responded.Done()
		}
		switch {
		case sent <= small:
			return &kgo.Record{Value: make([]byte, 300)}, nil
		case sent == small+1: // the largest record that MaxBytes allows
			return &kgo.Record{Topic: "large", Value: make([]byte, 1<<20)}, nil
		}
		return nil, io.EOF
	}
	options := records.Produce{Topic: "default", Partition: -1, Acks: "all", Compression: "none", MaxBytes: 1 << 20}
	err = records.Write(t.Context(), c, &options, next, func(*kgo.Record) error { acknowledged++; respond(); return nil })
	if err != nil || acknowledged != small+1 {
		t.Errorf("%d of %d records were acknowledged: %v", acknowledged, small+1, err)
	}
}
