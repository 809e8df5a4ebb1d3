package faults

import (
	"net"
	"sync"
	"testing"

	"kvorum/broker/faults/core"
	"kvorum/internal/kafka"
	"kvorum/internal/resolver"
	"kvorum/internal/testkit/testdns"
	"kvorum/internal/testkit/testwait"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

func TestProbesCountOnlyEvidenceAboutThePeer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close() // the peer has crashed
	const host = "peer.test"
	dns := testdns.Start(t, "127.0.0.1:0")
	m := New(Config{Config: core.Config{TimeoutMs: 1200, FetchWaitMs: 500}, Listener: "INTERNAL"})
	m.names = resolver.New(dns.Resolver(t))
	publish := func(r record.Record) {
		delta := image.NewDelta(m.image)
		if err := delta.ReplayAt(0, r); err != nil {
			t.Fatal(err)
		}
		m.Publish(image.Diff(m.image, delta.Apply(image.Position{})))
	}
	endpoints, replicas := []record.Endpoint{{Name: "INTERNAL", Host: host, Port: uint16(l.Addr().(*net.TCPAddr).Port)}}, []kafka.BrokerID{1, 0}
	publish(&record.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: 5, EndPoints: endpoints})
	publish(&record.TopicRecord{Name: "t", TopicID: kafka.TopicID{1}})
	publish(&record.PartitionRecord{TopicID: kafka.TopicID{1}, Replicas: replicas, ISR: replicas, Leader: 1})
	var nowMs int64
	want := func(when string, unreachable, stopped int) {
		for until := nowMs + 3000; nowMs < until; nowMs += 50 {
			for _, id := range m.detector.Tick(nowMs).Probe {
				m.probe(t.Context(), m.image.Broker(id))
			}
		}
		if u, s := len(m.detector.Unreachable(nowMs)), len(m.detector.Stopped()); u != unreachable || s != stopped {
			t.Errorf("%s: got %d unreachable and %d stopped peers, want %d and %d", when, u, s, unreachable, stopped)
		}
	}
	want("the name has never resolved", 0, 0)
	dns.Set(host, "127.0.0.1")
	want("the name resolves", 1, 1)

	dns.Fail()
	var watching sync.WaitGroup
	watching.Go(func() { m.names.Watch(t.Context(), func() resolver.Hosts { return resolver.Hosts{host: 0} }) })
	t.Cleanup(watching.Wait)
	testwait.Until(t, "a lookup fails", func() bool { return m.names.Status(host).Failures > 0 })
	want("the remembered address refuses", 1, 0)
	publish(&record.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: 6, EndPoints: endpoints})
	want("the remembered address is from an earlier incarnation", 0, 0)
}
