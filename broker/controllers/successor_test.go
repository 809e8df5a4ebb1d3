package controllers

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/metadata/core"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/security/link"
)

func at(id kafka.NodeID) kafka.Endpoint { return kafka.Endpoint{Host: "controller", Port: uint16(id)} }

func leader(id kafka.NodeID, epoch kafka.LeaderEpoch) Leader {
	return Leader{ID: id, Epoch: epoch, Address: at(id)}
}

// fakeQuorum simulates three controllers. Only the third responds, and it reports leader.
type fakeQuorum struct {
	leader atomic.Pointer[Leader]
	dials  atomic.Int32
}

func (q *fakeQuorum) dial(_ context.Context, to kafka.Endpoint) (net.Conn, error) {
	q.dials.Add(1)
	near, far := net.Pipe()
	if to == at(3) {
		go q.answer(far)
	}
	return near, nil
}

func (q *fakeQuorum) answer(conn net.Conn) {
	for {
		frame, err := protocol.ReadFrame(conn, 1<<20, nil)
		if err != nil {
			return
		}
		r, err := protocol.Decode(frame)
		if err != nil {
			return
		}
		resp := r.Response()
		switch resp := resp.(type) {
		case *kmsg.ApiVersionsResponse:
			resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: int16(kmsg.Fetch), MaxVersion: 17}, {ApiKey: int16(kmsg.BrokerHeartbeat)}}
		case *kmsg.FetchResponse:
			part, l := kmsg.NewFetchResponseTopicPartition(), q.leader.Load()
			part.CurrentLeader.LeaderID, part.CurrentLeader.LeaderEpoch = int32(l.ID), int32(l.Epoch)
			resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{part}}}
		}
		_, _ = conn.Write(protocol.AppendResponse(nil, r.CorrelationID, resp)) // on failure, the next read fails too
	}
}

// newFakeQuorum returns a quorum led by controller 1 and a finder that already knows that leader.
func newFakeQuorum() (*fakeQuorum, *Discovery) {
	q, first := new(fakeQuorum), leader(1, 1)
	q.leader.Store(&first)
	dial := link.Options{Dial: q.dial, MaxResponse: 1 << 20, Negotiate: true}
	f := NewDiscovery("c", dial, core.Quorum{
		Bootstrap: []kafka.Endpoint{at(1), at(2), at(3)}, Voters: map[kafka.NodeID]kafka.Endpoint{1: at(1), 2: at(2), 3: at(3)},
	})
	f.Learned(first)
	return q, f
}

// TestRequestIsResentOnlyToNewLeader checks that a request to an unresponsive controller is resent only when a different controller takes over,
// because a resent request may be executed twice.
func TestRequestIsResentOnlyToNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, finder := newFakeQuorum()
		c := NewClient(finder, finder.options, 1, time.Hour)
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go func() {
			for _, l := range []Leader{leader(1, 2), leader(3, 3)} {
				time.Sleep(10 * time.Second)
				finder.Learned(l)
			}
		}()
		if _, err := c.Do(ctx, kmsg.NewPtrBrokerHeartbeatRequest()); err != nil {
			t.Fatal(err)
		}
		if n := q.dials.Load(); n != 2 {
			t.Errorf("request was sent %d times, want once to each of two controllers", n)
		}
	})
}

func TestSuccessorIsFoundDespiteUnresponsiveControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, finder := newFakeQuorum()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		want := leader(3, 2)
		time.AfterFunc(10*time.Second, func() { q.leader.Store(&want) })
		if got, ok := finder.Successor(ctx, at(1), 1); !ok || got != want || ctx.Err() != nil {
			t.Fatalf("got %v, %t, %v; want %v", got, ok, ctx.Err(), want)
		}
		if got, _ := finder.Leader(ctx); got != want {
			t.Errorf("other requests go to %v, want the new leader", got)
		}
	})
}
