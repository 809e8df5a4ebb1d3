package loads

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/load"
)

// These are exported for broker_test.go, which must be an external test because a broker imports this package.
var (
	ImageOf, Registration       = imageOf, registration
	DescribeLogDirs, SplitQuery = describeLogDirs, splitQuery
)

func imageOf(t *testing.T, records ...record.Record) *image.Image {
	t.Helper()
	d := image.NewDelta(image.Empty())
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return d.Apply(image.Position{Offset: kafka.Offset(len(records))})
}

func registration(id kafka.BrokerID, endpoints ...record.Endpoint) *record.RegisterBrokerRecord {
	return &record.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: 1, EndPoints: endpoints}
}

func TestReplicaThatHasMovedAwayCountsAsUsable(t *testing.T) {
	topic, elsewhere := kafka.TopicID{1}, []kafka.BrokerID{2}
	im := imageOf(t, &record.TopicRecord{Name: "orders", TopicID: topic}, &record.PartitionRecord{TopicID: topic, Replicas: elsewhere, ISR: elsewhere, Leader: 2})
	b := load.Broker{
		Dirs:     []load.Dir{{TotalBytes: 1000, UsableBytes: 100}},
		Replicas: map[load.Key]load.Replica{{Topic: topic}: {Bytes: 20}, {Topic: kafka.TopicID{2}}: {Bytes: 300}},
	}
	if dropUnassigned(b, im, 1); len(b.Replicas) != 0 || b.Dirs[0].UsableBytes != 120 {
		t.Errorf("got %+v, want no replicas and 120 usable bytes", b)
	}
}

// countedConn decrements a counter when it is closed.
type countedConn struct {
	net.Conn
	open *atomic.Int32
}

func (c countedConn) Close() error {
	c.open.Add(-1)
	return c.Conn.Close()
}

func TestUnresponsiveBrokersTimeOutWithLimitedConnections(t *testing.T) {
	var registrations []record.Record
	for id := range kafka.BrokerID(3 * maxConcurrent) {
		registrations = append(registrations, registration(id, record.Endpoint{Name: "CLIENTS"}))
	}
	var open atomic.Int32
	c := New(Config{Dial: func(context.Context, kafka.Endpoint) (net.Conn, error) {
		if n := open.Add(1); n > maxConcurrent {
			t.Errorf("%d connections are open", n)
		}
		conn, _ := net.Pipe()
		return countedConn{conn, &open}, nil
	}})
	c.timeout = 20 * time.Millisecond
	snapshot := c.Collect(t.Context(), imageOf(t, registrations...), load.Query{All: true})
	if len(snapshot) != len(registrations) || open.Load() != 0 {
		t.Errorf("%d results, and %d connections are still open", len(snapshot), open.Load())
	}
	for id, b := range snapshot {
		if !strings.Contains(b.Problem, "no response within") {
			t.Errorf("broker %d: %+v", id, b)
		}
	}
}
