package loads_test

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/load"
	"kvorum/quorum/loads"
	"kvorum/security/link"
)

// startBroker starts a real broker whose topic has three partitions and a record in partition 0. It returns the broker's registration and the topic ID.
func startBroker(t *testing.T) (*record.RegisterBrokerRecord, kafka.TopicID) {
	address := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 3}))
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("value")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	at := netip.MustParseAddrPort(address)
	return loads.Registration(kafka.BrokerID(metadata.Brokers[0].NodeID), record.Endpoint{Name: "CLIENTS", Host: at.Addr().String(), Port: at.Port()}),
		metadata.Topics[0].TopicID
}

func TestCollect(t *testing.T) {
	b, topic := startBroker(t)
	id, at := b.BrokerID, b.EndPoints[0]
	assigned := func(p kafka.PartitionID, to kafka.BrokerID) record.Record {
		return &record.PartitionRecord{TopicID: topic, PartitionID: p, Replicas: []kafka.BrokerID{to}, ISR: []kafka.BrokerID{to}, Leader: to}
	}
	fenced, secured, unreachable := loads.Registration(11, at), at, at
	fenced.Fenced, secured.SecurityProtocol, unreachable.Name = true, int16(kafka.SSL), "INTERNAL"
	im := loads.ImageOf(t, loads.Registration(id, at, unreachable), fenced, loads.Registration(12, secured),
		loads.Registration(13, unreachable), loads.Registration(14, at),
		&record.TopicRecord{Name: "orders", TopicID: topic}, assigned(0, id), assigned(1, id), assigned(2, 11))
	c := loads.New(loads.Config{InterBrokerListener: "INTERNAL", Dial: func(ctx context.Context, to kafka.Endpoint) (net.Conn, error) {
		if to.Listener == "INTERNAL" {
			return nil, net.UnknownNetworkError("no route")
		}
		return link.Plaintext(ctx, to)
	}})
	written := load.Key{Topic: topic}
	queries := []load.Query{{}, {Partitions: []load.Key{written, {Topic: kafka.TopicID{1}}}}, {All: true}} // Query i selects i replicas.
	check := func(t *testing.T, got load.Broker, replicas int) {
		t.Helper()
		if len(got.Dirs) != 1 || got.Dirs[0].Path == "" || len(got.Replicas) != replicas || replicas > 0 && got.Replicas[written].Bytes == 0 {
			t.Errorf("got %+v, want one directory and %d replicas", got, replicas)
		}
	}

	t.Run("DescribeLoad", func(t *testing.T) {
		for replicas, q := range queries {
			got := c.Collect(t.Context(), im, q)[id]
			if check(t, got, replicas); got.SizesOnly || got.Latency.Requests == 0 {
				t.Errorf("no latency in %+v", got)
			}
		}
	})
	t.Run("unknown loads are explained", func(t *testing.T) {
		snapshot := c.Collect(t.Context(), im, load.Query{All: true})
		for other, want := range map[kafka.BrokerID]string{11: "fenced", 12: "no listener", 13: "no route", 14: "advertised.listeners"} {
			if got := snapshot[other]; !strings.Contains(got.Problem, want) || got.Dirs != nil {
				t.Errorf("broker %d: got %+v, want the problem %q", other, got, want)
			}
		}
	})
	t.Run("DescribeLogDirs", func(t *testing.T) {
		conn, err := link.Open(t.Context(), at.At(), link.Options{Dial: link.Plaintext, MaxResponse: load.MaxReportBytes})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for _, version := range []int16{1, 4, 100} {
			versions := &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.DescribeLogDirs.Int16(), MaxVersion: version}}}
			for i, replicas := range []int{0, 1, 3} {
				got, err := loads.DescribeLogDirs(t.Context(), conn, versions, im, loads.SplitQuery(im, queries[i])(id))
				if err != nil {
					t.Fatal(err)
				}
				if check(t, got, replicas); !got.SizesOnly || version < 4 && got.Dirs[0].TotalBytes != load.UnknownBytes {
					t.Errorf("version %d: %+v", version, got)
				}
			}
		}
	})
}
