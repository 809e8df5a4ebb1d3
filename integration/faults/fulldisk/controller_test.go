//go:build processes && linux

package fulldisk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/disk"
	"kvorum/integration/kit/peer"
)

// waitTimeout limits the wait for a node to exit.
const waitTimeout = 2 * time.Minute

// testCluster is a quorum in which each node has its own small disk.
type testCluster struct {
	t       *testing.T
	ctx     context.Context
	quorum  *cluster.Quorum
	nodes   []*cluster.Node
	disks   []*disk.Disk
	health  []string // addresses of the nodes' HTTP health endpoints
	changes int      // number of acknowledged changes
	began   time.Time
}

func startCluster(t *testing.T, size int) *testCluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Minute)
	t.Cleanup(cancel)
	s := &testCluster{t: t, ctx: ctx, began: time.Now(), quorum: cluster.FormatKvorum(ctx, t, cluster.Options{Size: size})}
	for _, n := range s.quorum.Nodes() {
		s.add(n)
	}
	return s
}

// add moves a formatted node to its own small disk and starts it.
func (s *testCluster) add(n *cluster.Node) {
	s.t.Helper()
	s.nodes, s.health, s.disks = append(s.nodes, n), append(s.health, n.EnableMetrics(s.t)), append(s.disks, disk.MoveTo(s.t, n))
	n.Start(s.t)
}

// active returns the index of the controller that reports itself as leader, or -1 if there is none. It skips the index except.
func (s *testCluster) active(except int) int {
	for i, n := range s.nodes {
		if i == except || !n.Running() {
			continue
		}
		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		leads, err := peer.IsLeader(ctx, n.Address)
		cancel()
		if err == nil && leads {
			return i
		}
	}
	return -1
}

// awaitActive waits until a controller other than except is active, and returns its index.
func (s *testCluster) awaitActive(except int) (leader int) {
	s.t.Helper()
	cluster.WaitUntil(s.t, "a controller is active", func() bool { leader = s.active(except); return leader >= 0 })
	return leader
}

// parts is the number of resources in one change. Each has a value close to the protocol's maximum string length.
const parts = 5

// alter sends a metadata change of about 150 KB to each node in turn until one acknowledges it.
func (s *testCluster) alter() {
	s.t.Helper()
	value := fmt.Sprintf("n%d,%s", s.changes, strings.Repeat("m", 30_000))
	cluster.WaitUntil(s.t, "a change is acknowledged", func() bool {
		for _, n := range s.nodes {
			if n.Running() && s.alterAt(n.Address, fmt.Sprint("c", s.changes), value) == nil {
				return true
			}
		}
		return false
	})
	s.changes++
}

// alterMany makes changes concurrently, because each response waits up to a second for a broker that is not following the metadata log.
func (s *testCluster) alterMany(changes int) {
	s.t.Helper()
	value := strings.Repeat("m", 30_000)
	group, ctx := errgroup.WithContext(s.ctx)
	group.SetLimit(20)
	for i := range changes {
		group.Go(func() error {
			for {
				err := s.alterAt(s.nodes[0].Address, fmt.Sprint("side-", i), value)
				if err == nil || ctx.Err() != nil {
					return err
				}
			}
		})
	}
	if err := group.Wait(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *testCluster) alterAt(address, name, value string) error {
	ctx, cancel := context.WithTimeout(s.ctx, 2*time.Second)
	defer cancel()
	return peer.Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		for i := range parts {
			r := kmsg.NewIncrementalAlterConfigsRequestResource()
			r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeClientMetrics, fmt.Sprint(name, "-", i)
			r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "metrics", Value: &value}}
			req.Resources = append(req.Resources, r)
		}
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			err = errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
		}
		return err
	})
}

// readiness is the response of /ready.
type readiness struct {
	status     int
	Reasons    []string
	Controller struct{ Offset int64 }
	Broker     struct {
		Offset int64 `json:"metadata_offset"`
	}
}

func (s *testCluster) ready(i int) (h readiness) {
	status, text, err := cluster.Get(s.ctx, s.health[i], "/ready")
	if h.status = status; status != 0 && (err != nil || json.Unmarshal([]byte(text), &h) != nil) {
		s.t.Errorf("/ready of %s: %q, %v", s.nodes[i], text, err)
	}
	return h
}

// awaitFull waits until node i reports its full disk on /ready.
func (s *testCluster) awaitFull(i int) {
	s.t.Helper()
	cluster.WaitUntil(s.t, "/ready reports the full disk", func() bool {
		h := s.ready(i)
		return h.status == http.StatusServiceUnavailable && strings.Contains(strings.Join(h.Reasons, "\n"), "the disk of "+s.nodes[i].DataDir())
	})
}

// checkExitsOnSIGTERM checks that a node exits after SIGTERM without being killed. Any exit status is accepted.
func (s *testCluster) checkExitsOnSIGTERM(i int) {
	s.t.Helper()
	if err := s.nodes[i].Process().Stop(waitTimeout); err != nil && strings.Contains(err.Error(), "did not end") {
		s.t.Error(err)
	}
}

// checkLogRate checks that a node does not flood its log. Apart from startup messages, it may log at most two lines per second.
func (s *testCluster) checkLogRate(i int) {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.nodes[i].Dir, "server.log"))
	if err != nil {
		s.t.Fatal(err)
	}
	if lines := strings.Count(string(text), "\n"); lines > 200+2*int(time.Since(s.began).Seconds()) {
		s.t.Errorf("%s logged %d lines, ending with:\n%s", s.nodes[i], lines, text[max(0, len(text)-2000):])
	}
}

func TestActiveControllerWithFullDisk(t *testing.T) { fillOne(t, true) }

func TestStandbyControllerWithFullDisk(t *testing.T) { fillOne(t, false) }

// fillOne fills the disk of one of three controllers, either the active controller or a standby.
func fillOne(t *testing.T, active bool) {
	if !disk.InMountNamespace(t) {
		return
	}
	s := startCluster(t, 3)
	s.alter()
	full := s.awaitActive(-1)
	if !active {
		full = (full + 1) % 3
	}
	s.disks[full].Fill()
	start := time.Now()
	s.awaitActive(full)
	t.Logf("a controller with free disk space is active after %v", time.Since(start))
	for range 100 { // more than fits into the full controller's existing files
		s.alter()
	}
	cluster.WaitUntil(s.t, "a controller with free disk space is active", func() bool { leads := s.active(-1); return leads >= 0 && leads != full })
	s.awaitFull(full)
	s.checkLogRate(full)
	if !s.nodes[full].Running() {
		t.Fatalf("the controller with the full disk has exited:\n%s", s.nodes[full].Process().Tail())
	}
	s.disks[full].Free()
	cluster.WaitUntil(s.t, "the controller has caught up and is ready", func() bool {
		h, other := s.ready(full), s.ready((full+1)%3)
		return h.status == http.StatusOK && h.Controller.Offset >= other.Controller.Offset-10
	})
	s.nodes[(full+1)%3].Kill() // The quorum now depends on the recovered controller.
	s.alter()
	s.checkChanges()
}

// checkChanges checks that the active controller has every acknowledged change.
func (s *testCluster) checkChanges() {
	s.t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	for i := range s.changes {
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeClientMetrics, fmt.Sprintf("c%d-%d", i, i%parts)
		req.Resources = append(req.Resources, r)
	}
	held := map[string]string{}
	cluster.WaitUntil(s.t, "DescribeConfigs succeeds", func() bool {
		return peer.Request(s.ctx, s.nodes[s.awaitActive(-1)].Address, func(ctx context.Context, b *kgo.Broker) error {
			resp, err := req.RequestWith(ctx, b)
			if err != nil {
				return err
			}
			for _, r := range resp.Resources {
				for _, c := range r.Configs {
					if c.Name == "metrics" && c.Value != nil {
						held[r.ResourceName] = *c.Value
					}
				}
			}
			return nil
		}) == nil
	})
	for i, r := range req.Resources {
		if !strings.HasPrefix(held[r.ResourceName], fmt.Sprintf("n%d,", i)) {
			s.t.Errorf("change %d of %d was acknowledged but is lost", i, s.changes)
		}
	}
}

// TestControllerStartsOnFullDisk starts a controller on a full disk. The controller must report the condition on /ready without flooding its log, exit on
// SIGTERM, and start serving once disk space is freed.
func TestControllerStartsOnFullDisk(t *testing.T) {
	if !disk.InMountNamespace(t) {
		return
	}
	s := startCluster(t, 1)
	s.alter()
	s.nodes[0].Stop(t)
	s.disks[0].Fill()
	s.nodes[0].Start(t)
	s.awaitFull(0)
	s.checkExitsOnSIGTERM(0)
	s.nodes[0].Start(t)
	s.awaitFull(0)
	s.checkLogRate(0)
	s.disks[0].Free()
	s.alter()
	s.checkChanges()
}
