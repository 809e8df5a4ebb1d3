package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/repair"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/replica/rebuild"
	"kvorum/broker/storage"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// directPeer lets one world's replicas fetch directly from another world. Like any Link, it is not safe for concurrent use.
type directPeer struct{ leader *world }

func (r directPeer) Endpoint() string                                            { return "INTERNAL" }
func (r directPeer) Dial(context.Context, kafka.Endpoint) (follower.Link, error) { return r, nil }
func (r directPeer) Close()                                                      {}

func (r directPeer) DoInterruptible(ctx, _ context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.Do(ctx, req)
}

func (r directPeer) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := sent(req).(type) {
	case *kmsg.FetchRequest:
		if req.Version = 17; repair.IsRangeRead(req) {
			return r.leader.ps.ServeRangeRead(req), nil
		}
		return r.fetch(ctx, req), nil
	case *kmsg.ListOffsetsRequest:
		return r.listOffsets(req), nil
	case *kmsg.OffsetForLeaderEpochRequest:
		q := req.Topics[0].Partitions[0]
		end, err := r.leader.led(req.Topics[0].Topic).EpochEnd(kafka.LeaderEpoch(q.CurrentLeaderEpoch), kafka.LeaderEpoch(q.LeaderEpoch))
		return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{
			Topic:      req.Topics[0].Topic,
			Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{Partition: q.Partition, LeaderEpoch: int32(end.Epoch), EndOffset: int64(end.Offset)}},
		}}}, err
	case *kmsg.DescribeLogDirsRequest:
		return r.describeLogDirs(), nil
	default:
		return nil, fmt.Errorf("unsupported request %T", req)
	}
}

func (r directPeer) fetch(ctx context.Context, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	o := FetchOptions{
		Replica: kafka.BrokerID(req.ReplicaState.ID), BrokerEpoch: kafka.BrokerEpoch(req.ReplicaState.Epoch), MinBytes: 1,
		MaxBytes: int(req.MaxBytes), AllowFollower: true,
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.Version = 17
	for _, t := range req.Topics {
		topic := r.leader.image.Topic(t.TopicID)
		out := kmsg.FetchResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			in := FetchPartition{TopicPartition: tp(topic.Name, int(p.Partition)), Offset: kafka.Offset(p.FetchOffset),
				LogStart: kafka.Offset(p.LogStartOffset), MaxBytes: int(p.PartitionMaxBytes),
				LeaderEpoch: kafka.LeaderEpoch(p.CurrentLeaderEpoch), LastEpoch: kafka.LeaderEpoch(p.LastFetchedEpoch), Note: core.NoteIn(&p.UnknownTags)}
			got := r.leader.ps.Fetch(ctx, o, []FetchPartition{in}, nil)[0]
			q := kmsg.NewFetchResponseTopicPartition()
			q.Partition, q.ErrorCode, q.HighWatermark, q.LogStartOffset = p.Partition, int16(errcode.CodeOf(got.Err)), int64(got.HighWatermark),
				int64(got.LogStart)
			q.DivergingEpoch.Epoch, q.DivergingEpoch.EndOffset = int32(got.Diverging.Epoch), int64(got.Diverging.Offset)
			if got.Note != nil {
				core.SetNote(&q.UnknownTags, *got.Note)
			}
			var err error
			if q.RecordBatches, err = got.Records.AppendTo(nil); err != nil {
				r.leader.t.Error(err)
			}
			got.Records.Release()
			out.Partitions = append(out.Partitions, q)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (r directPeer) listOffsets(req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	requested := req.Topics[0].Partitions[0]
	p, err := r.leader.ps.Lookup(tp(req.Topics[0].Topic, int(requested.Partition)))
	found := noOffsetResult
	if err == nil {
		found, err = p.ListOffset(context.Background(), OffsetQuery{TimestampMs: requested.Timestamp, LeaderEpoch: kafka.LeaderEpoch(requested.CurrentLeaderEpoch)})
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: req.Topics[0].Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{
		{Partition: requested.Partition, ErrorCode: int16(errcode.CodeOf(err)), Offset: int64(found.Offset), LeaderEpoch: int32(found.Epoch)}}}}
	return resp
}

// describeLogDirs lists all replicas, regardless of the request.
func (r directPeer) describeLogDirs() *kmsg.DescribeLogDirsResponse {
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	for _, d := range r.leader.dirs.Describe() {
		dir := kmsg.DescribeLogDirsResponseDir{Dir: d.Path}
		for _, replica := range d.Replicas {
			dir.Topics = append(dir.Topics, kmsg.DescribeLogDirsResponseDirTopic{
				Topic:      replica.Partition.Topic,
				Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{{Partition: int32(replica.Partition.Partition), Size: replica.SizeBytes}},
			})
		}
		resp.Dirs = append(resp.Dirs, dir)
	}
	return resp
}

// pair is a leader and a follower of one partition, each with its own disk. Neither runs background work, so the test drives every step.
type pair struct {
	leader, follower *world
	repairs          *repairs
}

// newPair returns a pair whose partition has 60 committed records in three segments, on both brokers and on a simulated third one.
func newPair(t *testing.T) *pair {
	w := &pair{leader: newWorldOf(t, other, nil), follower: newMultiDirWorld(t, second)}
	w.publish(topic("orders"), topicConfig("orders", "segment.bytes", "1000"), partition("orders", 0, other, self, third))
	w.connect()
	for range 6 {
		w.leader.mustProduce("orders", 10)
		w.sync(t)
	}
	w.third(60)
	w.sync(t)
	return w
}

// third simulates a fetch by the third replica, which has all records below end.
func (w *pair) third(end kafka.Offset) {
	got := w.leader.follow(third, from("orders", 0, end))
	got.Records.Release()
}

func (w *pair) publish(records ...record.Record) {
	w.leader.publish(records...)
	w.follower.publish(records...)
}

// connect must be called after each start of the follower.
func (w *pair) connect() {
	w.follower.ps.client.Peers = directPeer{w.leader}
	w.follower.ps.client.Fetch = follower.FetchConfig{Fetchers: 1, MaxBytes: 500, ResponseBytes: 10 << 20, MinBytes: 1, Timeout: testTimeout}
	w.repairs = &repairs{ps: w.follower.ps, backoffs: map[*Partition]*repairBackoff{}}
	w.publish(&record.RegisterBrokerRecord{BrokerID: other, BrokerEpoch: epochOf(other), IncarnationID: kafka.UUID{2},
		EndPoints: []record.Endpoint{{Name: "INTERNAL", Host: "broker2", Port: 9092}}})
}

func (w *pair) replica(t *testing.T) *Partition {
	t.Helper()
	p := w.follower.ps.getOpen(tp("orders", 0))
	if p == nil {
		t.Fatal("the follower has no replica")
	}
	return p
}

// sync makes the follower catch up, as its fetcher would.
func (w *pair) sync(t *testing.T) {
	t.Helper()
	p := w.replica(t)
	for {
		q, ok := p.NextFetch()
		if !ok {
			t.Fatal("the follower has nothing to fetch")
		}
		in := from("orders", 0, q.Offset)
		in.LeaderEpoch, in.LastEpoch, in.LogStart = q.LeaderEpoch, q.LastEpoch, q.LogStart
		if q.Noted {
			in.Note = &q.Note
		}
		got := w.leader.follow(w.follower.id, in)
		data, err := got.Records.AppendTo(nil)
		arrivalMs := got.Records.ArrivalMs()
		got.Records.Release()
		if err != nil || got.Err != nil {
			t.Fatal(err, got.Err)
		}
		if _, err := p.ApplyResponse(q.FetchRequest, core.FetchResponse{HighWatermark: got.HighWatermark, LogStart: got.LogStart, Diverging: got.Diverging,
			Records: len(data) > 0, Note: got.Note, ArrivalMs: arrivalMs}, data); err != nil {
			t.Fatal(err)
		}
		if err := p.Flush(); err != nil {
			t.Fatal(err)
		}
		if (len(data) == 0 || p.stale()) && got.Diverging.Epoch == kafka.NoEpoch {
			return
		}
	}
}

// corruptBatch overwrites bytes in the follower's batch that contains offset at, starting at the given position in the batch.
func (w *pair) corruptBatch(t *testing.T, at kafka.Offset, within int64, data ...byte) {
	t.Helper()
	where, err := w.replica(t).Log().Locate(at)
	if err != nil {
		t.Fatal(err)
	}
	w.overwrite(t, where.File, where.Position+within, data...)
}

func (w *pair) overwrite(t *testing.T, file string, at int64, data ...byte) {
	t.Helper()
	w.overwriteIn(t, w.follower, file, at, data...)
}

// corruptTopicID corrupts both copies of the follower's topic ID, so that its log cannot be opened after a restart.
func (w *pair) corruptTopicID(t *testing.T) {
	t.Helper()
	l, fs := w.replica(t).Log(), w.follower.fs
	if err := errors.Join(l.Close(), fs.Remove(fs.PathJoin(l.Dir(), sidecar.Manifest.Name))); err != nil {
		t.Fatal(err)
	}
	w.overwrite(t, fs.PathJoin(l.Dir(), "partition.metadata"), 0, 0xff)
}

func (w *pair) overwriteIn(t *testing.T, of *world, file string, at int64, data ...byte) {
	t.Helper()
	f, err := vfs.OpenReadWrite(of.fs, file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(data, at); err != nil {
		t.Fatal(err)
	}
}

// corruptBeyondRangeRepair corrupts a batch of the follower that it cannot replace, because the other replica seems to have another history there.
func (w *pair) corruptBeyondRangeRepair(t *testing.T) {
	t.Helper()
	l := w.replica(t).Log()
	w.corruptBatch(t, 15, 8, 0xff, 0xff, 0xff, 0xff)
	if _, err := l.Read(15, 100, 60, true); errcode.CodeOf(err) != errcode.CorruptMessage {
		t.Fatal("corruption was not detected", err)
	}
	epochs, wrong := l.Epochs().All(), []kafka.EpochStart{{Epoch: 7}}
	_, err := l.ReplaceEpochs(epochs, wrong)
	w.follower.ps.repairer.RepairAll(t.Context())
	if _, restoreErr := l.ReplaceEpochs(wrong, epochs); err != nil || restoreErr != nil || !w.replica(t).needsCopy() {
		t.Fatal("the replica does not need a copy", err, restoreErr)
	}
}

func (w *pair) maybeRepair(t *testing.T) { w.repairs.maybeRepair(t.Context(), w.replica(t)) }

// repairCopy is a repair that the test drives one step at a time.
type repairCopy struct {
	rebuild.RepairCopy
	p     *Partition
	log   *storage.Log
	ready bool // as of the last fetch
}

func (w *pair) openRepair(t *testing.T, method core.RepairMethod) *repairCopy {
	t.Helper()
	p := w.replica(t)
	c, err := p.rebuild.OpenRepair(t.Context(), method)
	must(t, err)
	l, err := c.Log()
	must(t, err)
	return &repairCopy{RepairCopy: c, p: p, log: l}
}

func (c *repairCopy) fetch(t *testing.T) (bytes int) {
	t.Helper()
	bytes, ready, err := c.CatchUp(t.Context())
	must(t, err)
	c.ready = ready
	return bytes
}

func (c *repairCopy) swap() (bool, error) {
	_, done, err := c.p.rebuild.Swap(c.RepairCopy)
	return done, err
}

// checkLogsMatch checks that the follower's log is intact and matches the leader's byte for byte.
func (w *pair) checkLogsMatch(t *testing.T) {
	t.Helper()
	want, got := w.leader.ps.known(tp("orders", 0)).Log(), w.replica(t).Log()
	if got == nil || got.LogEnd() != want.LogEnd() || got.Corruptions().First() != nil {
		t.Fatalf("the follower's log does not match the leader's, which ends at %d: %+v", want.LogEnd(), got)
	}
	if a, b := content(t, want), content(t, got); !bytes.Equal(a, b) {
		t.Fatalf("logs differ: the leader has %d bytes, the follower %d", len(a), len(b))
	}
	if w.follower.dirs.Moves.Repairing(tp("orders", 0)) {
		t.Error("the repair copy still exists")
	}
}

// content returns the bytes of a log whose batches have ten records each.
func content(t *testing.T, l *storage.Log) (all []byte) {
	t.Helper()
	for at := l.LogStart(); at < l.LogEnd(); at += 10 {
		s, err := l.Read(at, 1, l.LogEnd(), true)
		if err == nil {
			all, err = s.AppendTo(all)
			s.Release()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// TestCorruptFollowerIsRepaired starts with a read that finds a corrupt batch. The log keeps following and serving until the copy is complete. The
// copy cannot fetch uncommitted records, so it takes them from the log.
func TestCorruptFollowerIsRepaired(t *testing.T) {
	w := newPair(t)
	p := w.replica(t)
	w.maybeRepair(t)
	if w.follower.dirs.Moves.Repairing(p.name) {
		t.Fatal("an intact log is being repaired")
	}
	w.corruptBeyondRangeRepair(t)
	w.leader.mustProduce("orders", 10)
	w.sync(t) // the third replica does not fetch, so these records are not committed
	old := p.Log()
	w.maybeRepair(t)
	if p.Log() == old || p.Log().LogEnd() != 70 {
		t.Fatal("the log was not swapped, or lost records that it had acknowledged", p.Log().LogEnd())
	}
	w.sync(t)
	w.checkLogsMatch(t)
}

// TestARepairWaits covers the cases in which a repair must wait, because it could lose records or use resources that are needed elsewhere.
func TestARepairWaits(t *testing.T) {
	for name, obstacle := range map[string]struct {
		begin, end func(*testing.T, *pair)
		begun      bool // a repair copy exists
	}{
		"for a leader that the metadata knows": {
			func(_ *testing.T, w *pair) { w.leader.publish(elect("orders", 0, self)) },
			func(_ *testing.T, w *pair) {
				w.leader.publish(elect("orders", 0, other))
				w.follower.publish(elect("orders", 0, self), elect("orders", 0, other))
			}, true},
		"while the replica is the leader": {
			func(_ *testing.T, w *pair) { w.publish(elect("orders", 0, self)) },
			func(_ *testing.T, w *pair) { w.publish(elect("orders", 0, other)) }, false},
		"for a move to another directory": {
			func(t *testing.T, w *pair) {
				if err := w.replica(t).rebuild.MoveTo(second.ID); err != nil {
					t.Fatal(err)
				}
			},
			func(t *testing.T, w *pair) {
				if err := w.replica(t).rebuild.MoveTo(directory); err != nil {
					t.Fatal(err)
				}
			}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPair(t)
			w.corruptBeyondRangeRepair(t)
			old := w.replica(t).Log()
			obstacle.begin(t, w)
			w.maybeRepair(t)
			if p := w.replica(t); p.Log() != old || w.follower.dirs.Moves.Repairing(p.name) != obstacle.begun {
				t.Fatal("the repair did not wait")
			}
			obstacle.end(t, w)
			w.sync(t)
			w.maybeRepair(t)
			w.checkLogsMatch(t)
		})
	}
}

// TestLeaderDropsRepairCopy checks that a leader drops its repair copy, which would prevent compaction of its log.
func TestLeaderDropsRepairCopy(t *testing.T) {
	w := newPair(t)
	p := w.replica(t)
	if w.openRepair(t, core.CopyAsConsumer); !w.follower.dirs.Moves.Repairing(p.name) {
		t.Fatal("there is no repair copy")
	}
	w.publish(elect("orders", 0, self))
	w.maybeRepair(t)
	if w.follower.dirs.Moves.Repairing(p.name) {
		t.Error("the repair copy still exists")
	}
}

// TestTruncatedCopyIsNotSwappedIn checks that a truncated copy is not used until the leader has responded to a fetch from its new end. It may still
// have records that the leader lacks.
func TestTruncatedCopyIsNotSwappedIn(t *testing.T) {
	w := newPair(t)
	w.publish(elect("orders", 0, other)) // epoch 1 has no records
	w.publish(elect("orders", 0, other))
	c := completeCopy(t, w)
	stale := batch.NewBuilder(batch.Compression{})
	stale.Add(1000, nil, []byte("of a leader that was deposed"))
	if _, err := c.log.AppendFollower(stale.AppendTo(nil, 60, 1), 1000); err != nil {
		t.Fatal(err)
	}
	if c.fetch(t); c.log.LogEnd() != 60 || c.ready {
		t.Errorf("a copy that was just truncated to offset %d is ready to swap", c.log.LogEnd())
	}
	if c.fetch(t); !c.ready {
		t.Error("a complete copy is not ready to swap")
	}
}

// In TestAnUnreadableFollowerIsRepaired, the log cannot be opened after a restart because its topic ID is unreadable. The repair must not start until
// the image is confirmed.
func TestAnUnreadableFollowerIsRepaired(t *testing.T) {
	w := newPair(t)
	w.corruptTopicID(t)
	w.restart(t, true)
	if p := w.replica(t); !(rebuildable{p}).State().Unopenable {
		t.Fatal("the log was opened despite the corruption", p.fault())
	}
	w.maybeRepair(t)
	if w.follower.dirs.Moves.Repairing(tp("orders", 0)) {
		t.Fatal("the repair started from an unconfirmed image")
	}
	w.follower.ps.Confirm()
	w.leader.mustProduce("orders", 10)
	w.maybeRepair(t)
	w.sync(t)
	w.checkLogsMatch(t)
}

func TestReassignmentDoesNotRelyOnAnUnreadableFollower(t *testing.T) {
	w := newPair(t)
	w.corruptTopicID(t)
	w.restart(t, false)
	p := w.replica(t)
	if !w.follower.ps.SuspectLogs().Contains(p.topicID, 0) {
		t.Error("a heartbeat would confirm the unreadable replica")
	}
	change := isr("orders", 0, other, third).(*record.PartitionChangeRecord)
	change.RemovingReplicas = []kafka.BrokerID{other, third}
	w.publish(change)
	c := w.openRepair(t, core.CopyAsReplica)
	for c.fetch(t) > 0 {
	}
	if got := c.log.RecoveryPoint(); got != 60 {
		t.Errorf("the repair copy has fetched at offset 60, but is flushed up to offset %d", got)
	}
}

// TestLowDiskKeepsInSyncCopy checks that a copy is kept if the leader has committed records because the copy has them. A copy that is far behind is
// dropped to free disk space.
func TestLowDiskKeepsInSyncCopy(t *testing.T) {
	for _, counts := range []bool{true, false} {
		w := newPair(t)
		w.corruptTopicID(t)
		d := newDisk(t)
		w.follower.disks = map[string]*diskspace.Disk{"/logs": d.Disk}
		w.restart(t, false)
		p := w.replica(t)
		c := w.openRepair(t, core.CopyAsReplica)
		for more := true; more; more = counts && !c.ready {
			c.fetch(t)
		}
		w.leader.mustProduce("orders", 10)
		d.set(low)
		if w.maybeRepair(t); w.follower.dirs.Moves.Repairing(p.name) != counts {
			t.Errorf("copy up to offset %d: exists = %v, want the opposite", c.log.LogEnd(), !counts)
		}
		d.set(enough)
		clear(w.repairs.backoffs)
		w.maybeRepair(t)
		w.sync(t)
		w.checkLogsMatch(t)
	}
}

func (w *pair) restart(t *testing.T, unconfirmed bool) {
	t.Helper()
	if err := w.follower.dirs.Close(epochOf(self)); err != nil {
		t.Fatal(err)
	}
	w.follower.start(nil)
	if unconfirmed {
		w.follower.ps.MarkUnconfirmed()
	}
	w.follower.ps.Publish(image.Diff(image.Empty(), w.follower.image), w.follower.image)
	w.connect()
}
