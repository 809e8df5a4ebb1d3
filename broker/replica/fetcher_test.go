package replica

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica/follower"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// The tests expect these timeouts of package follower.
const (
	recallTimeout       = 3 * time.Second
	healedRecallTimeout = 200 * time.Millisecond
	keepAliveInterval   = time.Minute
	activePeriod        = 3 * time.Second
)

// source is a fake leader. The test responds to each request itself.
type source struct {
	t        *testing.T
	w        *world
	dialed   chan string
	requests chan kmsg.Request
	answers  chan kmsg.Response
	recalls  chan context.Context // receives the interrupt of each parked fetch
	dialing  func()               // if not nil, called once during the first Dial
	session  int32                // session ID in its responses

	ctx, interrupt atomic.Pointer[context.Context] // of the latest request
}

// follows connects the world's fetchers to a new source.
func (w *world) follows(t *testing.T) *source {
	s := &source{t: t, w: w, dialed: make(chan string, 100), requests: make(chan kmsg.Request), answers: make(chan kmsg.Response), session: 7}
	w.ps.client.Peers = s
	w.ps.client.Fetch = follower.FetchConfig{
		Fetchers: 1, MaxBytes: 1 << 20, ResponseBytes: 10 << 20, MinBytes: 1, MaxWait: 500 * time.Millisecond, Backoff: 50 * time.Millisecond,
		Timeout: testTimeout,
	}
	w.publish(&record.RegisterBrokerRecord{BrokerID: other, BrokerEpoch: epochOf(other), IncarnationID: kafka.UUID{2},
		EndPoints: []record.Endpoint{{Name: "INTERNAL", Host: "broker2", Port: 9092}}})
	w.run()
	return s
}

func (s *source) Endpoint() string { return "INTERNAL" }

func (s *source) Dial(_ context.Context, to kafka.Endpoint) (follower.Link, error) {
	if f := s.dialing; f != nil {
		s.dialing = nil
		f()
	}
	s.dialed <- to.String()
	return s, nil
}

func (s *source) Close() {}

func (s *source) DoInterruptible(ctx, interrupt context.Context, req kmsg.Request) (kmsg.Response, error) {
	s.ctx.Store(&ctx)
	s.interrupt.Store(&interrupt)
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		if _, parks := protocol.OfferedParking(fetch); parks {
			s.recalls <- interrupt
		}
	}
	return s.Do(ctx, req)
}

func (s *source) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	select {
	case s.requests <- sent(req):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case resp := <-s.answers:
		return resp, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// sent returns a copy of req as the receiver would decode it, because the fetcher reuses its request.
func sent(req kmsg.Request) kmsg.Request {
	fetch, ok := req.(*kmsg.FetchRequest)
	if !ok {
		return req
	}
	fetch.SetVersion(17)
	out := kmsg.NewPtrFetchRequest()
	out.SetVersion(17)
	if err := out.ReadFrom(fetch.AppendTo(nil)); err != nil {
		panic(err)
	}
	return out
}

// next returns the next fetch request.
func (s *source) next() *kmsg.FetchRequest {
	s.t.Helper()
	select {
	case req := <-s.requests:
		return req.(*kmsg.FetchRequest)
	case <-time.After(testTimeout):
		s.t.Fatal("timed out waiting for a fetch")
		return nil
	}
}

// nextFetch returns the next fetch request, which must list exactly one partition.
func (s *source) nextFetch() (*kmsg.FetchRequest, kmsg.FetchRequestTopicPartition) {
	s.t.Helper()
	req := s.next()
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 {
		s.t.Fatalf("unexpected request %+v", req)
	}
	return req, req.Topics[0].Partitions[0]
}

// respond responds to a fetch in the session. change modifies the response for partition 0 of the topic. If change is nil, the partition is omitted.
func (s *source) respond(name string, change func(*kmsg.FetchResponseTopicPartition)) {
	resp := kmsg.NewPtrFetchResponse()
	resp.Version, resp.SessionID = 17, s.session
	if change != nil {
		p := kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark, p.LogStartOffset, p.DivergingEpoch.Epoch = 0, 0, -1
		change(&p)
		resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{TopicID: topicID(name), Partitions: []kmsg.FetchResponseTopicPartition{p}})
	}
	s.answers <- resp
}

// batchAt returns a leader's batch of n records.
func batchAt(offset kafka.Offset, epoch kafka.LeaderEpoch, n int) []byte {
	data := someRecords(n)
	v, _, err := batch.Next(data)
	if err != nil {
		panic(err)
	}
	batch.Restamp(v, offset, epoch)
	return data
}

func (w *world) led(name string) *Partition {
	w.t.Helper()
	p, err := w.ps.Lookup(tp(name, 0))
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}

// An idle session lists no partitions. A partition whose position changed is listed again, and one that fails leaves the session for a while.
func TestAFollowerFetchesInASession(t *testing.T) { inBubble(t, testAFollowerFetchesInASession) }

func testAFollowerFetchesInASession(t *testing.T) {
	w := newWorld(t)
	s := w.follows(t)
	w.publish(topic("a"), partition("a", 0, other, self))
	req, p := s.nextFetch()
	if req.SessionID != 0 || req.SessionEpoch != 0 || req.ReplicaState.ID != int32(self) || req.ReplicaState.Epoch != int64(epochOf(self)) ||
		<-s.dialed != "broker2:9092" {
		t.Fatalf("unexpected request %+v", req)
	}
	if p.FetchOffset != 0 || p.CurrentLeaderEpoch != 0 || p.LastFetchedEpoch != -1 {
		t.Fatalf("unexpected fetch position %+v", p)
	}
	s.respond("a", func(p *kmsg.FetchResponseTopicPartition) {
		p.HighWatermark = 2
		// A leader cuts its response at a byte limit.
		p.RecordBatches = append(batchAt(0, 0, 3), batchAt(3, 0, 3)[:70]...)
	})
	req, p = s.nextFetch()
	if req.SessionID != 7 || req.SessionEpoch != 1 || p.FetchOffset != 3 || p.LastFetchedEpoch != 0 {
		t.Fatalf("unexpected request %+v", req)
	}
	if got := w.led("a").HighWatermark(); got != 2 {
		t.Fatalf("got high watermark %d, want 2", got)
	}
	s.respond("a", nil)
	if req = s.next(); req.SessionEpoch != 2 || len(req.Topics) != 0 {
		t.Fatalf("unexpected idle fetch %+v", req)
	}
	s.respond("a", func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = int16(errcode.UnknownLeaderEpoch) })
	if req, p = s.nextFetch(); req.SessionID != 7 || req.SessionEpoch != 0 || p.FetchOffset != 3 {
		t.Fatalf("unexpected request after the backoff: %+v", req)
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.Version, resp.ErrorCode = 17, int16(errcode.FetchSessionIDNotFound)
	s.answers <- resp
	if req, _ = s.nextFetch(); req.SessionEpoch != 0 {
		t.Fatalf("unexpected request after the session was lost: %+v", req)
	}
	s.respond("a", nil)
	s.next()
}

// A leader that cannot create a session responds without one. Every fetch then lists all partitions.
func TestAFollowerFetchesWithoutASession(t *testing.T) {
	w := newWorld(t)
	s := w.follows(t)
	s.session = 0
	w.publish(topic("a"), partition("a", 0, other, self))
	s.nextFetch()
	for end := kafka.Offset(3); end < 10; end += 3 {
		s.respond("a", func(p *kmsg.FetchResponseTopicPartition) {
			p.HighWatermark, p.RecordBatches = int64(end)-1, batchAt(end-3, 0, 3)
		})
		if req, p := s.nextFetch(); req.SessionID != 0 || req.SessionEpoch != 0 || p.FetchOffset != int64(end) {
			t.Fatalf("unexpected request %+v", req)
		}
		if got := w.led("a").HighWatermark(); got != end-1 {
			t.Fatalf("got high watermark %d, want %d", got, end-1)
		}
	}
	s.respond("a", nil)
	s.nextFetch()
}

// A follower truncates its log after a diverging epoch (KIP-101, KIP-279), when the leader has a shorter log after an unclean election, and when the
// leader has deleted the next records.
func TestFollowerTruncatesLog(t *testing.T) {
	w := newWorld(t)
	s := w.follows(t)
	w.publish(topic("a"), partition("a", 0, other, self))
	s.nextFetch()
	s.respond("a", func(p *kmsg.FetchResponseTopicPartition) {
		p.HighWatermark, p.RecordBatches = 3, append(batchAt(0, 0, 3), batchAt(3, 0, 3)...)
	})
	s.nextFetch()
	s.respond("a", func(p *kmsg.FetchResponseTopicPartition) {
		p.HighWatermark, p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = -1, 0, 3
	})
	if req, p := s.nextFetch(); p.FetchOffset != 3 || req.SessionEpoch != 0 { // Only a new session repeats the log start offset.
		t.Fatalf("unexpected fetch after a diverging epoch: %+v", req)
	}
	outside := func(start, end int64) {
		s.respond("a", func(p *kmsg.FetchResponseTopicPartition) {
			p.ErrorCode, p.HighWatermark, p.LogStartOffset = int16(errcode.OffsetOutOfRange), -1, -1
		})
		for _, offset := range []int64{end, start} {
			req := (<-s.requests).(*kmsg.ListOffsetsRequest)
			if req.ReplicaID != int32(self) {
				t.Errorf("unexpected request %+v", req)
			}
			resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
			to := kmsg.NewListOffsetsResponseTopic()
			p := kmsg.NewListOffsetsResponseTopicPartition()
			to.Topic, p.Offset = "a", offset
			to.Partitions = append(to.Partitions, p)
			resp.Topics = append(resp.Topics, to)
			s.answers <- resp
		}
	}
	outside(0, 1)
	if _, p := s.nextFetch(); p.FetchOffset != 0 { // the batch of 3 is removed as a whole
		t.Fatalf("unexpected fetch position when the leader's log is shorter: %+v", p)
	}
	outside(10, 20)
	if _, p := s.nextFetch(); p.FetchOffset != 10 || p.LogStartOffset != 10 {
		t.Fatalf("unexpected fetch position when the leader's log starts later: %+v", p)
	}
	// The leader's log start offset is inside a batch.
	s.respond("a", func(p *kmsg.FetchResponseTopicPartition) {
		p.HighWatermark, p.LogStartOffset, p.RecordBatches = 12, 10, batchAt(9, 0, 3)
	})
	if _, p := s.nextFetch(); p.FetchOffset != 12 || p.LogStartOffset != 10 {
		t.Fatalf("unexpected fetch position %+v", p)
	}
	s.respond("a", nil)
	s.next()
}

// After FENCED_LEADER_EPOCH, the follower stops fetching until its image has a newer epoch. It then resumes immediately.
func TestAFencedFollowerWaitsForTheImage(t *testing.T) {
	w := newWorld(t)
	s := w.follows(t)
	w.publish(topic("a"), partition("a", 0, other, self), topic("b"), partition("b", 0, other, self))
	req := s.next()
	for len(req.Topics) != 2 { // a waiting fetch is canceled to add the other partition
		req = s.next()
	}
	s.respond("a", func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = int16(errcode.FencedLeaderEpoch) })
	req = s.next()
	if len(req.Topics) != 0 || len(req.ForgottenTopics) != 1 || req.ForgottenTopics[0].TopicID != topicID("a") {
		t.Fatalf("unexpected request %+v", req)
	}
	// This fetch is waiting at the leader, and the election cancels it.
	w.publish(elect("a", 0, other))
	req = s.next()
	if req.SessionEpoch != 0 || len(req.Topics) != 2 {
		t.Fatalf("unexpected request %+v", req)
	}
	s.respond("a", nil)
	s.next()
}

// A partition that is added while a fetch is being built without it does not wait for the leader to complete that fetch.
func TestNewPartitionInterruptsPendingFetch(t *testing.T) {
	w := newWorld(t)
	s := w.follows(t)
	dialing, more := make(chan struct{}), make(chan struct{})
	s.dialing = func() { close(dialing); <-more }
	w.publish(topic("a"), partition("a", 0, other, self))
	<-dialing
	w.publish(topic("b"), partition("b", 0, other, self))
	close(more)
	s.nextFetch()
	s.respondToRecall()
	s.nextFetch()
}

// respondToRecall waits until the pending fetch is recalled, and responds without partitions.
func (s *source) respondToRecall() {
	<-(*s.interrupt.Load()).Done()
	s.respond("", nil)
}

func TestFollowerKeepsAWorkingConnection(t *testing.T) {
	for name, change := range map[string]func(*world, *source){
		"new partition": func(w *world, s *source) {
			w.publish(topic("b"), partition("b", 0, other, self))
			s.respondToRecall()
		},
		"leader that ignores recalls": func(w *world, s *source) {
			w.publish(topic("b"), partition("b", 0, other, self))
			time.Sleep(w.ps.client.Fetch.MaxWait)
			s.respond("", nil)
		},
		"slow transfer": func(w *world, s *source) {
			w.publish(topic("b"), partition("b", 0, other, self))
			socket := clock.TrackProgress(*s.ctx.Load(), bytes.NewBufferString("response"))
			for err := error(nil); err == nil; _, err = socket.Read(make([]byte, 1)) {
				time.Sleep(recallTimeout / 2)
			}
			s.respond("", nil)
		},
		"new leader epoch": func(w *world, s *source) {
			w.publish(elect("a", 0, other))
			s.respondToRecall()
		},
		"no partitions for a while": func(w *world, s *source) {
			w.publish(elect("a", 0, self))
			s.respondToRecall()
			s.answers <- (<-s.requests).(*kmsg.ApiVersionsRequest).ResponseKind()
			w.publish(elect("a", 0, other))
		},
		"leader is reachable again": func(w *world, s *source) {
			w.ps.Reconnect(other)
			s.respondToRecall()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				w := newWorld(t)
				s := w.follows(t)
				w.publish(topic("a"), partition("a", 0, other, self))
				s.nextFetch()
				change(w, s)
				if s.next(); len(s.dialed) != 1 {
					t.Errorf("the follower opened %d connections, want 1", len(s.dialed))
				}
			})
		})
	}
}

func TestIgnoredLogStartOffsetStartsANewSession(t *testing.T) {
	w := newWorld(t)
	s := w.follows(t)
	w.publish(topic("a"), partition("a", 0, other, self))
	s.nextFetch()
	for _, logStart := range []int64{0, 5} {
		w.publish(elect("a", 0, other)) // The replica ignores a response for the previous leader epoch.
		s.respond("a", func(p *kmsg.FetchResponseTopicPartition) { p.LogStartOffset = logStart })
		if req, _ := s.nextFetch(); (req.SessionEpoch == 0) != (logStart > 0) {
			t.Errorf("got session epoch %d after log start offset %d", req.SessionEpoch, logStart)
		}
	}
}

func TestFollowerReplacesADeadConnection(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.follows(t)
		w.publish(topic("a"), partition("a", 0, other, self))
		s.nextFetch()
		start := time.Now()
		w.publish(elect("a", 0, other))
		w.ps.Reconnect(other)
		if s.nextFetch(); len(s.dialed) != 2 || time.Since(start) != healedRecallTimeout {
			t.Fatalf("got %d connections after %v, want 2 after %v", len(s.dialed), time.Since(start), healedRecallTimeout)
		}

		w.publish(elect("a", 0, self))
		s.respondToRecall()
		w.publish(&record.RegisterBrokerRecord{BrokerID: other, BrokerEpoch: epochOf(other) + 1, IncarnationID: kafka.UUID{3},
			EndPoints: []record.Endpoint{{Name: "INTERNAL", Host: "broker2", Port: 9092}}})
		w.publish(elect("a", 0, other))
		if s.nextFetch(); len(s.dialed) != 3 {
			t.Fatal("the follower uses its idle connection to a leader that has restarted")
		}
	})
}

func TestFollowerReplacesAConnectionThatDiedWhileIdle(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.follows(t)
		w.publish(topic("a"), partition("a", 0, other, self))
		s.nextFetch()
		w.publish(elect("a", 0, self))
		s.respondToRecall()
		time.Sleep(keepAliveInterval / 2)
		w.publish(elect("a", 0, other))
		s.nextFetch()
		start := time.Now()
		if s.nextFetch(); len(s.dialed) != 2 || time.Since(start) != recallTimeout {
			t.Fatalf("got %d connections after %v, want 2 after %v", len(s.dialed), time.Since(start), recallTimeout)
		}
		if (*s.interrupt.Load()).Err() != nil {
			t.Error("the fetch on the new connection was recalled too")
		}
	})
}

// A throttled replica copies a backlog in small, evenly spaced fetches, and fetches normally once it has caught up.
func TestThrottledFetchesArePaced(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.follows(t)
		p, data, rate := partition("a", 0, other, self), batchAt(0, 0, 3), "1000"
		p.ISR = p.ISR[:1]
		w.publish(topic("a"), p, topicConfig("a", "follower.replication.throttled.replicas", "*"),
			&record.ConfigRecord{ResourceType: int8(image.ResourceBroker), ResourceName: fmt.Sprint(self), Name: "follower.replication.throttled.rate", Value: &rate})
		if _, p := s.nextFetch(); p.PartitionMaxBytes != 64<<10 {
			t.Fatalf("the first fetch requests %d bytes, want 64 KiB", p.PartitionMaxBytes)
		}
		start := time.Now()
		s.respond("a", func(p *kmsg.FetchResponseTopicPartition) { p.HighWatermark, p.RecordBatches = 6, data })
		s.nextFetch()
		if waited, want := time.Since(start), time.Duration(len(data))*time.Millisecond; waited < want/2 || waited > want {
			t.Fatalf("waited %v after %d bytes, want about %v", waited, len(data), want)
		}
		start = time.Now()
		s.respond("a", func(p *kmsg.FetchResponseTopicPartition) { p.HighWatermark, p.RecordBatches = 6, batchAt(3, 0, 3) })
		if _, p := s.nextFetch(); p.PartitionMaxBytes != 1<<20 || time.Since(start) != 0 {
			t.Fatalf("after catching up, the replica waited %v and requests %d bytes", time.Since(start), p.PartitionMaxBytes)
		}
	})
}

// A follower that becomes the leader stops fetching, and does not append the response to its in-flight fetch.
func TestInFlightFetchIsDroppedAfterElection(t *testing.T) {
	w := newWorld(t)
	s := w.follows(t)
	w.publish(topic("a"), partition("a", 0, other, self))
	s.nextFetch()
	w.publish(elect("a", 0, self))
	first := w.mustProduce("a", 1)
	s.respond("a", func(p *kmsg.FetchResponseTopicPartition) { p.HighWatermark, p.RecordBatches = 3, batchAt(0, 0, 3) })
	if next := w.mustProduce("a", 1); first != 0 || next != 1 {
		t.Fatalf("the leader's records are at offsets %d and %d, want 0 and 1", first, next)
	}
}

// An unregistered broker does not fetch, because the leader could mistake it for an earlier incarnation (KIP-903).
func TestNothingIsFetchedWithoutARegistration(t *testing.T) {
	w := newWorld(t)
	registered := make(chan kafka.BrokerEpoch, 100)
	w.ps.client.BrokerEpoch = func() kafka.BrokerEpoch { return <-registered }
	for range 3 {
		registered <- kafka.NoBrokerEpoch
	}
	s := w.follows(t)
	w.publish(topic("a"), partition("a", 0, other, self))
	w.eventually("the fetcher checks its broker epoch", func() bool { return len(registered) == 0 })
	if len(s.dialed) != 0 {
		t.Fatal("the fetcher connected without a registration")
	}
	registered <- epochOf(self)
	s.nextFetch()
	close(registered)
}
