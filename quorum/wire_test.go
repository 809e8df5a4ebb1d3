package quorum

import (
	"context"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/listener"
	"kvorum/metadatalog"
	"kvorum/protocol"
	"kvorum/quorum/core"
	"kvorum/quorum/raft/rafttest"
	"kvorum/security/link"
)

// testController is a complete controller with a store and snapshots on disk, a loopback listener, and package rafttest in place of Raft.
type testController struct {
	t       *testing.T
	cfg     ControllerConfig
	store   *metadatalog.Store
	cluster *rafttest.Cluster
	ctl     *Controller
	conn    *link.Conn
	stop    func()
}

// newTestController starts controller 100 and waits until it is active. If change is not nil, it adjusts the config first.
func newTestController(t *testing.T, change func(*ControllerConfig)) *testController {
	t.Helper()
	t.Cleanup(func() { testleak.None(t) })
	w := &testController{t: t}
	dir := t.TempDir()
	var err error
	if w.store, err = metadatalog.Open(filepath.Join(dir, "store"), metadatalog.Options{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.store.Close() })
	w.cluster = rafttest.NewCluster(0, map[kafka.NodeID]*metadatalog.Store{100: w.store})
	t.Cleanup(w.cluster.Close)
	quiet := quietConfig()
	w.cfg = ControllerConfig{
		Core: quiet, ClusterID: quiet.Settings.ClusterID, Log: w.cluster.Log(100), Dial: link.Plaintext, SnapshotDir: dir,
		Snapshots: SnapshotConfig{Bytes: 1 << 40, RetentionBytes: -1, Retention: -time.Millisecond},
		Logger:    slog.New(slog.NewTextHandler(io.Discard, nil)),
	}
	if change != nil {
		change(&w.cfg)
	}
	w.start()
	t.Cleanup(func() { w.stop() })
	w.cluster.Elect(100)
	w.wait(func(s *core.State) bool { return s.Active && s.Image.Controller(100) != nil })
	return w
}

// start runs the controller and its listener.
func (w *testController) start() {
	w.t.Helper()
	var err error
	if w.cfg.Ahead, err = StartReadAhead(w.cfg.SnapshotDir); err != nil {
		w.t.Fatal(err)
	}
	if w.ctl, err = New(w.cfg); err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	l, err := listener.New(ctx, listener.Config{Name: "CONTROLLER", Addr: "127.0.0.1:0", Handlers: w.ctl.Handlers(),
		Features: w.ctl.Features, Budget: listener.NewBudget(listener.DefaultBudget), Log: w.cfg.Logger})
	if err != nil {
		w.t.Fatal(err)
	}
	l.Serve(ctx)
	done := make(chan error, 1)
	go func() { done <- w.ctl.Run(ctx) }()
	w.connect(kafka.Endpoint{Host: "127.0.0.1", Port: uint16(l.Addr().(*net.TCPAddr).Port)})
	w.stop = func() {
		w.stop = func() {}
		w.conn.Close()
		w.cfg.Ahead.Wait()
		cancel()
		if err := <-done; err != nil {
			w.t.Errorf("Run: %v", err)
		}
		if err := l.Close(context.Background()); err != nil {
			w.t.Error(err)
		}
	}
}

// wait waits until the published state satisfies want.
func (w *testController) wait(want func(*core.State) bool) *core.State {
	w.t.Helper()
	deadline := time.NewTimer(testTimeout)
	defer deadline.Stop()
	for {
		changed := w.ctl.WaitState()
		if s := w.ctl.State(); want(s) {
			return s
		}
		select {
		case <-changed:
		case <-deadline.C:
			w.t.Fatalf("timed out waiting for the state; have %+v", w.ctl.State())
		}
	}
}

func (w *testController) connect(to kafka.Endpoint) {
	w.t.Helper()
	var err error
	w.conn, err = link.Open(w.t.Context(), to,
		link.Options{Dial: link.Plaintext, ClientID: clientID, Peer: "controller", MaxResponse: maxFollowResponse})
	if err != nil {
		w.t.Fatal(err)
	}
}

// send sends a request and returns the response.
func (w *testController) send(req kmsg.Request) kmsg.Response {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	resp, err := w.conn.Do(ctx, req)
	if err != nil {
		w.t.Fatal(err)
	}
	return resp
}

// grow appends a record to the log by sending a request that always writes one.
func (w *testController) grow() {
	w.t.Helper()
	resp := w.send(setThrottled(time.Now().Format("150405.000000000"))).(*kmsg.IncrementalAlterConfigsResponse)
	if code := resp.Resources[0].ErrorCode; code != 0 {
		w.t.Fatalf("config change failed with error %d: %s", code, deref(resp.Resources[0].ErrorMessage))
	}
}

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// fetchRequest returns a broker's Fetch request for the metadata log.
func (w *testController) fetchRequest(version int16, offset kafka.Offset, epoch kafka.LeaderEpoch) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version = version
	req.ClusterID = &w.cfg.ClusterID
	req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch = 1, 1, -1
	req.MaxBytes, req.SessionEpoch = 8<<20, -1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = kafka.MetadataTopic, kafka.MetadataTopicID
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch, p.LogStartOffset = int32(w.ctl.State().Epoch), int64(offset), int32(epoch), -1
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	return req
}

// envelopeOf wraps a client request in an Envelope, as a broker does.
func envelopeOf(t *testing.T, principal protocol.Principal, inner kmsg.Request) *kmsg.EnvelopeRequest {
	client := "tool"
	env := kmsg.NewPtrEnvelopeRequest()
	env.RequestPrincipal = protocol.AppendPrincipal(nil, principal)
	env.ClientHostAddress = []byte{10, 1, 2, 3}
	env.RequestData = protocol.AppendRequest(nil, 9, &client, inner)[4:]
	return env
}
