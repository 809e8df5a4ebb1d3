package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/testkit/testtier"
	"kvorum/listener"
	"kvorum/protocol"
)

// allocations returns the number of allocations of the handler for one request. before prepares each call.
func (w *fixture) allocations(req kmsg.Request, before func(decoded kmsg.Request), check func(kmsg.Response)) float64 {
	w.t.Helper()
	decoded, err := protocol.Decode(protocol.AppendRequest(nil, 1, nil, req)[4:])
	if err != nil {
		w.t.Fatal(err)
	}
	handle, err := w.bound.Lookup(decoded.Key, decoded.Version)
	if err != nil {
		w.t.Fatal(err)
	}
	return testing.AllocsPerRun(500, func() {
		before(decoded.Body)
		resp, err := handle(w.t.Context(), &listener.Request{Request: decoded})
		if err != nil {
			w.t.Fatal(err)
		}
		check(resp.Message())
		resp.Release()
	})
}

func TestProduceAndFetchDoNotAllocatePerPartition(t *testing.T) {
	testtier.WithoutRace(t, "sync.Pool drops items at random")
	measure := func(partitions int) (produce, fetch float64) {
		w, data := newFixture(t), records("value")
		w.publish(topic("a"))
		produceReq, fetchReq := produceTo("a", 0, nil), fetchOf("a", 0)
		produceReq.Version, produceReq.Topics[0].Partitions = 12, nil
		fetchReq.Version, fetchReq.SessionEpoch = 12, initialEpoch
		first := fetchReq.Topics[0].Partitions[0]
		fetchReq.Topics[0].Partitions = nil
		for p := range partitions {
			w.publish(partition("a", p, self))
			produceReq.Topics[0].Partitions = append(produceReq.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(p), Records: data})
			first.Partition = int32(p)
			fetchReq.Topics[0].Partitions = append(fetchReq.Topics[0].Partitions, first)
		}
		produce = w.allocations(produceReq, func(req kmsg.Request) {
			for _, p := range req.(*kmsg.ProduceRequest).Topics[0].Partitions {
				copy(p.Records, data) // The append has overwritten the offset.
			}
		}, func(resp kmsg.Response) {
			if p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[partitions-1]; p.ErrorCode != 0 {
				t.Fatalf("produce failed with %v", code(p.ErrorCode))
			}
		})
		fetchReq.SessionID = send[*kmsg.FetchResponse](w, 12, fetchReq).SessionID
		fetch = w.allocations(fetchReq, func(req kmsg.Request) { req.(*kmsg.FetchRequest).SessionEpoch++ }, func(resp kmsg.Response) {
			if topics := resp.(*kmsg.FetchResponse).Topics; len(topics) != 1 || len(topics[0].Partitions) != partitions {
				t.Fatalf("got %+v, want records of %d partitions", resp, partitions)
			}
		})
		return produce, fetch
	}
	produceOne, fetchOne := measure(1)
	produceMany, fetchMany := measure(16)
	// The files of the in-memory file system and the index tails grow occasionally.
	if produceMany > produceOne+1 || fetchMany > fetchOne {
		t.Errorf("allocations for 1 and for 16 partitions: %v and %v per Produce, %v and %v per Fetch", produceOne, produceMany, fetchOne, fetchMany)
	}
}
