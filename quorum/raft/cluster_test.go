package raft

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/internal/testkit/testparallel"
	"kvorum/internal/testkit/testtier"
	"kvorum/metadatalog"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

func TestMain(m *testing.M) {
	if !testtier.Race { // With the race detector, the tests are CPU-bound, and more of them at a time would approach their timeouts.
		testparallel.Raise()
	}
	testleak.Main(m,
		// Dragonboat and its Pebble version start this once per process.
		goleak.IgnoreTopFunction("github.com/golang/glog.(*loggingT).flushDaemon"))
}

// testCluster is a quorum of real hosts on loopback.
type testCluster struct {
	t     testing.TB
	nodes []*testNode
}

type testNode struct {
	t           testing.TB
	cfg         Config
	store       *metadatalog.Store
	host        *Host
	unsupported error // overrides the result of unstable.Check
	// starting holds the host from before Start is called.
	starting atomic.Pointer[Host]
}

const testClusterID = "AAAAAAAAAAAAAAAAAAAAAQ"

func testLogger(t testing.TB) *slog.Logger {
	level := slog.LevelError
	if os.Getenv("KVORUM_TEST_LOG") != "" {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
}

// testTimeout is how long a test waits for an expected event.
const testTimeout = time.Minute

// Test ports are below the kernel's ephemeral range, so a node's port stays free while the node is down. They are assigned sequentially from a random
// start, because another process may be running these tests too.
const (
	firstPort = 10_000
	ports     = 10_000
)

var portCounter = func() *atomic.Uint32 {
	var n atomic.Uint32
	n.Store(rand.Uint32N(ports))
	return &n
}()

// freeAddress returns an unused loopback address that no other test has been given.
func freeAddress(t testing.TB) string {
	for range ports {
		address := fmt.Sprintf("127.0.0.1:%d", firstPort+portCounter.Add(1)%ports)
		if l, err := net.Listen("tcp", address); err == nil {
			l.Close()
			return address
		}
	}
	t.Fatalf("all ports from %d to %d are in use", firstPort, firstPort+ports)
	return ""
}

func testDirectory(node int) (u kafka.UUID) {
	copy(u[:], fmt.Sprintf("directory %06d", node))
	return u
}

// newCluster prepares n formatted controllers without starting them.
func newCluster(t testing.TB, n int) *testCluster {
	c := &testCluster{t: t}
	var peers []Peer
	for i := range n {
		peers = append(peers, Peer{NodeID: kafka.NodeID(i + 1), DirectoryID: testDirectory(i + 1), RaftAddress: freeAddress(t)})
	}
	for i := range n {
		c.nodes = append(c.nodes, &testNode{t: t, cfg: Config{
			ClusterID: testClusterID, NodeID: peers[i].NodeID, DirectoryID: peers[i].DirectoryID, Instance: 0x1000 + uint64(i),
			Dir: t.TempDir(), ListenAddress: peers[i].RaftAddress, Peers: peers,
			// Slower than the default, because tests run in parallel.
			Timing: Timing{RTT: 10 * time.Millisecond, Election: 30, Heartbeat: 3},
			Logger: testLogger(t).With("node", i+1),
		}})
	}
	t.Cleanup(c.stop)
	return c
}

// startCluster starts all controllers of a new quorum.
func startCluster(t testing.TB, n int) *testCluster {
	c := newCluster(t, n)
	c.start()
	return c
}

func (c *testCluster) start() {
	c.t.Helper()
	errs := make(chan error, len(c.nodes))
	for _, n := range c.nodes {
		go func() { errs <- n.start() }()
	}
	var failed error
	for range c.nodes { // wait for all, so that no store is closed while its host is starting
		failed = errors.Join(failed, <-errs)
	}
	if failed != nil {
		c.t.Fatal(failed)
	}
}

func (c *testCluster) stop() {
	for _, n := range c.nodes {
		n.stop()
	}
}

func (n *testNode) start() (err error) {
	if n.store == nil {
		if n.store, err = openStore(n); err != nil {
			return err
		}
	}
	host, err := New(n.cfg, n.store)
	if err != nil {
		return err
	}
	host.unsupported = cmp.Or(n.unsupported, host.unsupported)
	n.starting.Store(host)
	ctx, cancel := context.WithTimeout(context.Background(), 2*testTimeout)
	defer cancel()
	if err = host.Start(ctx); err == nil {
		n.host = host
		host.SetBrokerNodes(nil) // no combined nodes, so commit notifications are deferred
	}
	return err
}

func openStore(n *testNode) (*metadatalog.Store, error) {
	return metadatalog.Open(filepath.Join(n.cfg.Dir, "store"), metadatalog.Options{})
}

func testContext(t testing.TB) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), 2*testTimeout)
}

// waitForMissing waits until a starting controller's report of missing peers contains one of words.
func waitForMissing(t *testing.T, n *testNode, words ...string) {
	t.Helper()
	deadline := time.Now().Add(testTimeout)
	for {
		if h := n.starting.Load(); h != nil && h.boot.Load() != nil {
			report := h.boot.Load().Missing()
			for _, w := range words {
				if strings.Contains(report, w) {
					return
				}
			}
			if time.Now().After(deadline) {
				t.Fatalf("node %d reports %q, want one of %q", n.cfg.NodeID, report, words)
			}
		}
		time.Sleep(time.Millisecond)
	}
}

func (n *testNode) stop() {
	if n.host != nil {
		n.host.Close()
		n.host = nil
	}
	if n.store != nil {
		if err := n.store.Close(); err != nil {
			n.t.Error(err)
		}
		n.store = nil
	}
}

// refused checks that a controller fails to start with an error that contains all of words.
func (n *testNode) refused(words ...string) {
	n.t.Helper()
	err := n.start()
	if err == nil {
		n.t.Fatalf("node %d started, want an error", n.cfg.NodeID)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			n.t.Errorf("error %q does not contain %q", err, w)
		}
	}
	n.stop()
}

func controlOf(t testing.TB, controls ...record.Control) []byte {
	var records []batch.ControlRecord
	for _, c := range controls {
		value, err := record.AppendControl(nil, c)
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, batch.ControlRecord{Key: record.AppendControlKey(nil, c.ControlType()), Value: value})
	}
	return batch.AppendControl(nil, 0, 0, 1, records)
}

// claimBatches returns the control batches for a claim.
func (n *testNode) claimBatches() (ordinary, empty []byte) {
	change := &record.LeaderChange{LeaderID: n.cfg.NodeID}
	return controlOf(n.t, change), controlOf(n.t, change, &record.KRaftVersion{KRaftVersion: 1})
}

type proposalResult struct {
	Outcome
	err error
}

func (n *testNode) claim(term uint64) proposalResult {
	ordinary, empty := n.claimBatches()
	done := make(chan proposalResult, 1)
	n.host.Claim(term, ordinary, empty, func(o Outcome, err error) { done <- proposalResult{o, err} })
	return <-done
}

// data returns a batch with one record.
func data(base kafka.Offset, epoch kafka.LeaderEpoch, size int) []byte {
	return batch.AppendData(nil, base, epoch, 1, [][]byte{bytes.Repeat([]byte{7}, size)})
}

func (n *testNode) append(epoch kafka.LeaderEpoch, base kafka.Offset, size int) proposalResult {
	done := make(chan proposalResult, 1)
	n.host.Append(epoch, base, data(base, epoch, size), func(o Outcome, err error) { done <- proposalResult{o, err} })
	return <-done
}

// lead waits until a controller's claim is accepted, and returns the controller and the claim.
func (c *testCluster) lead() (*testNode, proposalResult) {
	c.t.Helper()
	deadline := time.Now().Add(testTimeout)
	for time.Now().Before(deadline) {
		for _, n := range c.nodes {
			if n.host == nil {
				continue
			}
			if l := n.host.leads.now.Load(); l.Self {
				if a := n.claim(l.Term); a.err == nil && a.Accepted && a.Leader == n.cfg.NodeID {
					return n, a
				}
			}
		}
		time.Sleep(2 * time.Millisecond)
	}
	c.t.Fatalf("no leader after %v", testTimeout)
	return nil, proposalResult{}
}

// write appends count batches through the leader, starting at the end offset in its claim. If the leader changes, as it may on a busy machine, write
// continues with the new leader. It returns the leader and its claim, updated with the log end offset.
func (c *testCluster) write(n *testNode, claim proposalResult, count, size int) (*testNode, proposalResult) {
	c.t.Helper()
	for range count {
		a := n.append(claim.Epoch, claim.End, size)
		switch {
		case a.err == ErrIndeterminate:
			n, claim = c.lead()
		case a.err != nil || !a.Accepted:
			c.t.Fatalf("append at %d: %+v", claim.End, a)
		default:
			claim.End = a.End
		}
	}
	return n, claim
}

// until waits for a condition.
func until(t *testing.T, what string, reached func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); !reached(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// caughtUp waits until every running controller has reached end, and checks that their logs are byte for byte identical.
func (c *testCluster) caughtUp(end kafka.Offset) {
	c.t.Helper()
	deadline := time.Now().Add(testTimeout)
	for _, n := range c.nodes {
		for n.host != nil && n.store.EndOffset() != end {
			if time.Now().After(deadline) {
				c.t.Fatalf("node %d is at offset %d, want %d", n.cfg.NodeID, n.store.EndOffset(), end)
			}
			time.Sleep(time.Millisecond)
		}
	}
	var first []byte
	for _, n := range c.nodes {
		if n.host == nil {
			continue
		}
		log := n.log()
		if first == nil {
			first = log
		}
		if !bytes.Equal(first, log) {
			c.t.Fatalf("node %d has a different log: %d bytes, want %d bytes", n.cfg.NodeID, len(log), len(first))
		}
	}
}

// log returns the entire log.
func (n *testNode) log() []byte {
	n.t.Helper()
	var log []byte
	for at := n.store.LogStart(); at < n.store.EndOffset(); {
		b, err := n.store.Read(at, 1<<20)
		if err != nil {
			n.t.Fatal(err)
		}
		log = append(log, b...)
		at = endOf(b)
	}
	return log
}
