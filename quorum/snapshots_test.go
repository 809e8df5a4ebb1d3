package quorum

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/protocol/errcode"
	"kvorum/quorum/core"
	"kvorum/quorum/raft"
	"kvorum/quorum/raft/rafttest"
	"kvorum/snapshot"
)

// frequentSnapshots configures a snapshot after almost every commit, with a small retention size.
func frequentSnapshots(cfg *ControllerConfig) {
	cfg.Snapshots = SnapshotConfig{Bytes: 1, RetentionBytes: 3000, Retention: time.Hour}
}

// waitSnapshot waits until the snapshot range satisfies want, and returns the latest snapshot.
func (w *testController) waitSnapshot(want func(latest, earliest kafka.EpochOffset) bool) kafka.EpochOffset {
	w.t.Helper()
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(time.Millisecond) {
		latest, earliest, ok := w.ctl.snapshots.Range()
		if ok && want(latest, earliest) {
			return latest
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("timed out waiting for snapshots; have %v to %v", earliest, latest)
		}
	}
}

func (w *testController) snapshotChunk(id kafka.EpochOffset, position int64, maxBytes int32,
	change func(*kmsg.FetchSnapshotRequest)) *kmsg.FetchSnapshotResponse {
	w.t.Helper()
	req := kmsg.NewPtrFetchSnapshotRequest()
	req.Version, req.ReplicaID, req.MaxBytes, req.ClusterID = 1, 1, maxBytes, &w.cfg.ClusterID
	p := kmsg.NewFetchSnapshotRequestTopicPartition()
	p.CurrentLeaderEpoch, p.Position = int32(w.ctl.State().Epoch), position
	p.SnapshotID.EndOffset, p.SnapshotID.Epoch = int64(id.Offset), int32(id.Epoch)
	topic := kmsg.NewFetchSnapshotRequestTopic()
	topic.Topic = kafka.MetadataTopic
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	if change != nil {
		change(req)
	}
	return w.send(req).(*kmsg.FetchSnapshotResponse)
}

// TestFetchSnapshot checks that a new replica is redirected to the snapshot and can download it in chunks, and that invalid requests get the same
// errors as in Apache Kafka.
func TestFetchSnapshot(t *testing.T) {
	w := newTestController(t, func(cfg *ControllerConfig) { cfg.Snapshots.Bytes = 1 })
	id := w.waitSnapshot(func(latest, _ kafka.EpochOffset) bool { return latest.Offset == w.store.EndOffset() })
	p := w.send(w.fetchRequest(17, 0, 0)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if p.ErrorCode != 0 || len(p.RecordBatches) > 0 || p.SnapshotID.EndOffset != int64(id.Offset) || p.SnapshotID.Epoch != int32(id.Epoch) {
		t.Errorf("fetch from offset 0: got error %d, snapshot %+v", p.ErrorCode, p.SnapshotID)
	}
	var got []byte
	for {
		resp := w.snapshotChunk(id, int64(len(got)), 100, nil)
		p := resp.Topics[0].Partitions[0]
		if p.ErrorCode != 0 || p.Position != int64(len(got)) || len(p.Bytes) == 0 || len(p.Bytes) > 100 || p.CurrentLeader.LeaderID != 100 ||
			len(resp.NodeEndpoints) != 1 {
			t.Fatalf("chunk at position %d: got %+v", len(got), p)
		}
		if got = append(got, p.Bytes...); int64(len(got)) == p.Size {
			break
		}
	}
	want, err := os.ReadFile(filepath.Join(w.cfg.SnapshotDir, snapshot.Name(id)))
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("fetched %d bytes of a snapshot of %d (%v)", len(got), len(want), err)
	}
	other := "BAAAAAAAAAAAAAAAAAAAAA"
	cases := []struct {
		name      string
		id        kafka.EpochOffset
		position  int64
		change    func(*kmsg.FetchSnapshotRequest)
		top, code errcode.Code
	}{
		{"wrong cluster ID", id, 0, func(r *kmsg.FetchSnapshotRequest) { r.ClusterID = &other }, errcode.InconsistentClusterID, 0},
		{"no topics", id, 0, func(r *kmsg.FetchSnapshotRequest) { r.Topics = nil }, errcode.InvalidRequest, 0},
		{"wrong topic", id, 0, func(r *kmsg.FetchSnapshotRequest) { r.Topics[0].Topic = "x" }, 0, errcode.UnknownTopicOrPartition},
		{"wrong partition", id, 0, func(r *kmsg.FetchSnapshotRequest) { r.Topics[0].Partitions[0].Partition = 1 }, 0,
			errcode.UnknownTopicOrPartition},
		{"older epoch", id, 0, func(r *kmsg.FetchSnapshotRequest) { r.Topics[0].Partitions[0].CurrentLeaderEpoch-- }, 0,
			errcode.FencedLeaderEpoch},
		{"newer epoch", id, 0, func(r *kmsg.FetchSnapshotRequest) { r.Topics[0].Partitions[0].CurrentLeaderEpoch++ }, 0,
			errcode.UnknownLeaderEpoch},
		{"no such snapshot", kafka.EpochOffset{Offset: 1, Epoch: 1}, 0, nil, 0, errcode.SnapshotNotFound},
		{"the bootstrap snapshot", kafka.EpochOffset{}, 0, nil, 0, errcode.SnapshotNotFound},
		{"before the start", id, -1, nil, 0, errcode.PositionOutOfRange},
		{"at the end", id, int64(len(want)), nil, 0, errcode.PositionOutOfRange},
	}
	for _, c := range cases {
		resp := w.snapshotChunk(c.id, c.position, 100, c.change)
		if errcode.Code(resp.ErrorCode) != c.top {
			t.Errorf("%s: top-level error %d, want %s", c.name, resp.ErrorCode, c.top)
		} else if c.top == 0 && errcode.Code(resp.Topics[0].Partitions[0].ErrorCode) != c.code {
			t.Errorf("%s: error %d, want %s", c.name, resp.Topics[0].Partitions[0].ErrorCode, c.code)
		}
	}
}

// TestSnapshotsBoundTheLog checks that a continuously growing log stays small, and that the controller can restart from what is retained.
func TestSnapshotsBoundTheLog(t *testing.T) {
	w := newTestController(t, frequentSnapshots)
	for range 60 {
		w.grow()
	}
	w.waitSnapshot(func(latest, earliest kafka.EpochOffset) bool { // old snapshots are deleted shortly after a new one is written
		return latest.Offset == w.store.EndOffset() && earliest.Offset == w.store.LogStart() &&
			len(w.ctl.snapshots.dir.Load().List()) <= 5 && w.store.LogBytes() <= 6000
	})
	before := w.ctl.State()
	w.stop()
	w.start()
	after := w.wait(func(s *core.State) bool { return s.End == before.End })
	if after.Image.Hash() != before.Image.Hash() || after.KRaftVersion != before.KRaftVersion || len(after.Voters.Voters) != 3 {
		t.Errorf("state after restart is %+v, want %+v", after, before)
	}
}

// TestCorruptSnapshot checks that startup falls back to the previous snapshot if the latest one is corrupt.
func TestCorruptSnapshot(t *testing.T) {
	w := newTestController(t, func(cfg *ControllerConfig) { cfg.Snapshots.Bytes = 1 })
	// Wait for each snapshot, because a delayed snapshot would cover both commits.
	w.waitSnapshot(func(latest, _ kafka.EpochOffset) bool { return latest.Offset == w.store.EndOffset() })
	w.grow()
	w.waitSnapshot(func(latest, earliest kafka.EpochOffset) bool {
		return latest.Offset == w.store.EndOffset() && earliest != latest
	})
	before := w.ctl.State()
	w.stop()
	last, _ := w.ctl.snapshots.dir.Load().Latest()
	name := filepath.Join(w.cfg.SnapshotDir, snapshot.Name(last.ID))
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 4
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
	w.start()
	after := w.wait(func(s *core.State) bool { return s.End == before.End })
	if after.Image.Hash() != before.Image.Hash() {
		t.Error("the image changed after a restart with a corrupt snapshot")
	}
	if _, err := os.Stat(name + ".damaged"); err != nil {
		t.Error(err)
	}
}

// TestStoreReplaced checks that a controller that was far behind receives another controller's store and continues from its snapshot. Raft must know
// when the controller still has to load that snapshot, or to replay the log after its next restart. Otherwise Raft could elect this controller when
// the active controller fails, and the cluster would wait for the replay.
func TestStoreReplaced(t *testing.T) {
	t.Run("before the loop starts", func(t *testing.T) { testStoreReplaced(t, false) })
	t.Run("while the loop runs", func(t *testing.T) { testStoreReplaced(t, true) })
}

// copiedLog reports the replicated state of its source, as a log does after a store copy.
type copiedLog struct {
	raft.Log
	source raft.Log
}

func (l copiedLog) StoredState() (raft.State, error) { return l.source.StoredState() }

func testStoreReplaced(t *testing.T, running bool) {
	w := newTestController(t, func(cfg *ControllerConfig) { cfg.Snapshots.Bytes = 1 })
	dir := t.TempDir()
	store, err := metadatalog.Open(filepath.Join(dir, "store"), metadatalog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	cluster := rafttest.NewCluster(0, map[kafka.NodeID]*metadatalog.Store{101: store})
	defer cluster.Close()
	cfg := w.cfg
	recorder := &recordingQuorum{}
	cfg.Core.Self, cfg.SnapshotDir, cfg.Log, cfg.Quorum = 101, dir, copiedLog{cluster.Log(101), w.cfg.Log}, recorder
	behind, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	run := func() { done <- behind.Run(ctx) }
	if running {
		go run()
		if !behind.pingLoop(ctx) {
			t.Fatalf("the loop exited: %v", <-done)
		}
	}
	w.grow()
	id := w.waitSnapshot(func(latest, _ kafka.EpochOffset) bool { return latest.Offset == w.store.EndOffset() })
	err = cluster.Copy(101, id, func() error {
		data, err := os.ReadFile(filepath.Join(w.cfg.SnapshotDir, snapshot.Name(id)))
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(dir, snapshot.Name(id)), data, 0o600)
	})
	if err != nil {
		t.Fatal(err)
	}
	if !running {
		go run()
	}
	other := *w
	other.ctl = behind
	// The snapshot does not record the active controller, and no election follows.
	got := other.wait(func(s *core.State) bool { return s.End == id.Offset && s.Leader == w.ctl.State().Leader })
	if got.Image.Hash() != w.ctl.State().Image.Hash() || got.Epoch != id.Epoch || got.Active {
		t.Errorf("got state %+v after the copy", got)
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if !slices.ContainsFunc(behind.snapshots.dir.Load().List(), func(i snapshot.Info) bool { return i.ID == id }) {
		t.Error("the copied snapshot is not served")
	}
	if !slices.Equal(recorder.behind, []bool{true, false}) {
		t.Errorf("Behind calls while loading the copy: got %v", recorder.behind)
	}
	recorder.behind = nil
	if again, err := New(cfg); err != nil || !slices.Equal(recorder.behind, []bool{true}) {
		t.Errorf("Behind calls after restart: got %v, %v", recorder.behind, err)
	} else if err := again.loadSnapshot(); err != nil {
		t.Error(err)
	} else if _, err := again.follow(); err != nil || !slices.Equal(recorder.behind, []bool{true, false}) {
		t.Errorf("Behind calls after replay: got %v, %v", recorder.behind, err)
	}
}
