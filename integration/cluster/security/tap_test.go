//go:build processes

package security

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// planted holds strings that must not appear in the network traffic.
var planted = []string{"planted-topic", "planted-record", cluster.SecuredPassword}

// tap is a TCP proxy on a node's advertised address that inspects all traffic.
type tap struct {
	net.Listener
	moved   atomic.Int64
	read    atomic.Value // a planted string that was found
	running sync.WaitGroup
}

func newTap(t *testing.T, to string) *tap {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &tap{Listener: l}
	p.running.Go(func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", to)
			if err != nil {
				near.Close()
				continue
			}
			p.running.Go(func() { p.pass(near, far) })
			p.running.Go(func() { p.pass(far, near) })
		}
	})
	t.Cleanup(func() { l.Close() }) // Open connections end when the nodes stop, which happens later.
	return p
}

func (p *tap) pass(from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	var passed []byte // tail of the traffic, in case a string spans two reads
	for chunk := make([]byte, 64<<10); ; {
		n, err := from.Read(chunk)
		passed = append(passed, chunk[:n]...)
		for _, text := range planted {
			if bytes.Contains(passed, []byte(text)) {
				p.read.Store(text)
			}
		}
		passed = passed[max(0, len(passed)-100):]
		p.moved.Add(int64(n))
		if err == nil {
			_, err = to.Write(chunk[:n])
		}
		if err != nil {
			return
		}
	}
}

// TestNoPlaintextOnTheWire checks that the traffic between clients, brokers and controllers contains no record, topic name or password in plaintext.
func TestNoPlaintextOnTheWire(t *testing.T) {
	t.Parallel()
	w := formatCluster(t)
	taps := []*tap{newTap(t, w.controller.Address)}
	w.controller.AddProperties(t, map[string]string{"advertised.listeners": "CONTROLLER://" + taps[0].Addr().String()})
	w.quorum.Start(w.ctx, t)
	brokers := w.quorum.FormatKvorumBrokers(w.ctx, t, 2, w.security.Properties())
	for _, b := range brokers {
		p := newTap(t, b.Client)
		taps = append(taps, p)
		b.AddProperties(t, map[string]string{"advertised.listeners": "PLAINTEXT://" + p.Addr().String()})
	}
	w.quorum.RunKvorumBrokers(w.ctx, t, brokers)

	client := cluster.NewClient(t, append(w.security.Client(), kgo.SeedBrokers(taps[1].Addr().String()), kgo.AlwaysRetryEOF(), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeTopics(planted[0]), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	defer client.Close()
	cluster.CreateTopic(w.ctx, t, kadm.NewClient(client), 2, 2, nil, planted[0])
	for partition := range int32(2) { // Each broker leads one partition and follows the other.
		record := &kgo.Record{Topic: planted[0], Partition: partition, Value: []byte(planted[1])}
		cluster.Produce(w.ctx, t, client, record)
	}
	read := 0
	cluster.WaitUntil(t, "the records are read", func() bool {
		client.PollFetches(w.ctx).EachRecord(func(r *kgo.Record) { read++ })
		return read >= 2
	})
	for i, p := range taps {
		if text := p.read.Load(); text != nil || p.moved.Load() == 0 {
			t.Errorf("%d bytes of traffic to node %d, with plaintext %v; want traffic without plaintext", p.moved.Load(), i, text)
		}
	}
	taps[1].checkDetectsPlaintext(t)
}

// checkDetectsPlaintext checks that the tap detects a planted string that is sent in plaintext.
func (p *tap) checkDetectsPlaintext(t *testing.T) {
	t.Helper()
	conn, err := net.Dial("tcp", p.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("x" + planted[1])); err != nil {
		t.Fatal(err)
	}
	cluster.WaitUntil(t, "the tap detects plaintext", func() bool { return p.read.Load() != nil })
}
