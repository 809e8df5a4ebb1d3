package replica

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// run runs the background loops of Partitions until the test ends.
func (w *world) run() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.ps.Run(ctx)
	}()
	w.t.Cleanup(func() { cancel(); <-done })
}

// answer responds to the next AlterPartition request with code, and returns the requested change.
func (w *world) answer(code errcode.Code) kmsg.AlterPartitionRequestTopicPartition {
	w.t.Helper()
	req := (<-w.requests).(*kmsg.AlterPartitionRequest)
	if req.BrokerID != int32(self) || req.BrokerEpoch != int64(epochOf(self)) || len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 {
		w.t.Fatalf("unexpected request %+v", req)
	}
	requested := req.Topics[0].Partitions[0]
	resp := kmsg.NewPtrAlterPartitionResponse()
	t := kmsg.NewAlterPartitionResponseTopic()
	t.TopidID = req.Topics[0].TopicID
	p := kmsg.NewAlterPartitionResponseTopicPartition()
	p.Partition, p.ErrorCode, p.PartitionEpoch = requested.Partition, int16(code), requested.PartitionEpoch+1
	t.Partitions = append(t.Partitions, p)
	resp.Topics = append(resp.Topics, t)
	w.answers <- resp
	return requested
}

func TestAFollowerJoinsTheISR(t *testing.T) {
	w := newWorld(t)
	w.run()
	w.publish(topic("orders"), partition("orders", 0, self, other), isr("orders", 0, self))
	w.mustProduce("orders", 3)
	w.follow(other, from("orders", 0, 3))
	for _, code := range []errcode.Code{errcode.NotController, errcode.None} {
		requested := w.answer(code)
		if !slices.Equal(requested.NewISR, []int32{1, 2}) || requested.LeaderEpoch != 0 || requested.PartitionEpoch != 1 {
			t.Fatalf("unexpected ISR change %+v", requested)
		}
		if e := requested.NewEpochISR; e[0].BrokerEpoch != int64(epochOf(self)) || e[1].BrokerEpoch != int64(epochOf(other)) {
			t.Fatalf("unexpected broker epochs %+v", e)
		}
	}
	w.publish(isr("orders", 0, self, other))
	p, err := w.ps.Lookup(tp("orders", 0))
	if err != nil {
		t.Fatal(err)
	}
	p.mu.Lock()
	pending := p.leader.Proposed()
	p.mu.Unlock()
	if pending != nil || !slices.Equal(p.ISR(), []kafka.BrokerID{self, other}) {
		t.Fatalf("got ISR %v with pending proposal %+v", p.ISR(), pending)
	}
	w.eventually("the expansion is counted", func() bool { return w.ps.Counts().ISRExpands == 1 })
}

func TestTheControllersLearnTheDirectory(t *testing.T) {
	w := newWorld(t)
	var log bytes.Buffer
	w.ps.logger = slog.New(slog.NewTextHandler(&log, nil))
	w.run()
	unassigned := partition("new", 0, self)
	unassigned.Directories = []kafka.DirectoryID{kafka.DirectoryUnassigned}
	w.publish(topic("known"), partition("known", 0, self), topic("new"), unassigned)
	for _, code := range []errcode.Code{errcode.StaleBrokerEpoch, errcode.StaleBrokerEpoch, errcode.StaleBrokerEpoch, errcode.UnknownServerError,
		errcode.None} {
		req := (<-w.requests).(*kmsg.AssignReplicasToDirsRequest)
		if len(req.Directories) != 1 || req.Directories[0].ID != directory || len(req.Directories[0].Topics) != 1 ||
			req.Directories[0].Topics[0].TopicID != topicID("new") {
			t.Fatalf("unexpected request %+v", req)
		}
		resp := kmsg.NewPtrAssignReplicasToDirsResponse()
		resp.ErrorCode = int16(code)
		if code == errcode.None {
			d := kmsg.NewAssignReplicasToDirsResponseDirectory()
			d.ID = directory
			dt := kmsg.NewAssignReplicasToDirsResponseDirectoryTopic()
			dt.TopicID = topicID("new")
			dt.Partitions = append(dt.Partitions, kmsg.NewAssignReplicasToDirsResponseDirectoryTopicPartition())
			d.Topics = append(d.Topics, dt)
			resp.Directories = append(resp.Directories, d)
		}
		w.answers <- resp
	}
	w.eventually("no assignment is pending", func() bool {
		w.ps.dirAssignments.mu.Lock()
		defer w.ps.dirAssignments.mu.Unlock()
		return len(w.ps.dirAssignments.directories) == 0
	})
	if lines := strings.Count(log.String(), "cannot report log directory assignments"); lines != 2 {
		t.Errorf("two distinct errors were logged %d times, want 2:\n%s", lines, &log)
	}
}

func TestRestart(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("orders", 1)
	w.createLocalTopic("gone", 1)
	w.mustProduce("orders", 3)
	w.publish(&record.RemoveTopicRecord{TopicID: topicID("gone")})
	gone := w.image
	w.createLocalTopic("gone", 1)
	w.restart(gone)
	names, err := w.fs.List("/logs")
	if err != nil {
		t.Fatal(err)
	}
	strays := 0
	for _, n := range names {
		if len(n) > 6 && n[len(n)-6:] == "-stray" {
			strays++
		}
		if n == "gone-0" {
			t.Error("the log of an unknown topic was not renamed")
		}
	}
	if strays != 1 {
		t.Fatalf("got %d strays in %v, want 1", strays, names)
	}
	got := w.fetch(consume(0), from("orders", 0, 0))[0]
	if got.Err != nil || count(t, got.Records) != 3 || got.HighWatermark != 3 {
		t.Fatalf("after the restart: %+v", got)
	}
	if at := w.mustProduce("orders", 1); at != 3 {
		t.Fatalf("produced at offset %d, want 3", at)
	}
}

func TestAFailedDirectory(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("orders", 1)
	done := make(chan []FetchResult)
	go func() { done <- w.fetch(consume(testTimeout), from("orders", 0, 0)) }()
	w.awaitWaiter("orders", 0)
	w.ps.DirectoryFailed(directory)
	wantCode(t, (<-done)[0].Err, errcode.KafkaStorageError)
	wantCode(t, w.produce(ProduceOptions{Acks: 1}, "orders", 1).Err, errcode.KafkaStorageError)
	if _, err := w.ps.Lookup(tp("orders", 0)); errcode.CodeOf(err) != errcode.KafkaStorageError {
		t.Fatalf("Lookup returned %v, want KAFKA_STORAGE_ERROR", err)
	}
	if c := w.ps.Counts(); c.Offline != 1 || c.Leaders != 0 {
		t.Fatalf("counts %+v", c)
	}
}

// After a restart in the same leader epoch, the high watermark is stale. Until it reaches the previous log end offset, a consumer cannot get the
// latest offset. A fetch above the high watermark must not be out of range, because the consumer would reset its offset.
func TestRestartedLeaderWithholdsLatestOffset(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other))
	w.mustProduce("orders", 3)
	w.restart(w.image)
	p, err := w.ps.Lookup(tp("orders", 0))
	if err != nil {
		t.Fatal(err)
	}
	latest := OffsetQuery{TimestampMs: Latest, Consumer: true, LeaderEpoch: kafka.NoEpoch}
	_, err = p.ListOffset(t.Context(), latest)
	wantCode(t, err, errcode.OffsetNotAvailable)
	if got := w.fetch(consume(0), from("orders", 0, 2))[0]; got.Err != nil || got.Records.Len() != 0 {
		t.Fatalf("above the high watermark: %+v", got)
	}
	w.follow(other, from("orders", 0, 3))
	if got, err := p.ListOffset(t.Context(), latest); err != nil || got.Offset != 3 {
		t.Fatalf("got latest offset %d, %v; want 3", got.Offset, err)
	}
}

// ISR returns the ISR from the image if this broker is the leader, and otherwise nil. The caller must not modify it.
func (p *Partition) ISR() []kafka.BrokerID {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader == nil {
		return nil
	}
	return p.leader.ISR()
}
