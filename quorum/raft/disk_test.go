package raft

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/diskspace"
)

const testMinFree = 8 << 20

// testDisk is a controller's disk whose free space the test controls.
type testDisk struct {
	*diskspace.Disk
	free atomic.Int64
}

// giveDisks gives each controller a disk with enough free space.
func (c *testCluster) giveDisks() []*testDisk {
	var disks []*testDisk
	for _, n := range c.nodes {
		d := &testDisk{}
		d.free.Store(1 << 30)
		var err error
		d.Disk, err = diskspace.Open(n.cfg.Dir, diskspace.Options{
			Limits: diskspace.Limits{MinFree: testMinFree}, Logger: slog.New(slog.DiscardHandler),
			Measure: func(string) (diskspace.Usage, error) {
				return diskspace.Usage{Free: d.free.Load(), Total: 1 << 40}, nil
			},
		})
		if err != nil {
			c.t.Fatal(err)
		}
		n.cfg.Disk = d.Disk
		disks = append(disks, d)
	}
	return disks
}

// set changes the free space and triggers a check, as diskspace's Run does.
func (d *testDisk) set(free int64) {
	d.free.Store(free)
	d.Refresh()
}

// stall simulates a write that is blocked on a full disk until end is called.
func (d *testDisk) stall() (end func()) {
	stop, ended := make(chan struct{}), make(chan struct{})
	d.free.Store(0)
	go func() {
		defer close(ended)
		for {
			select {
			case <-stop:
				return
			default:
				d.WaitToRetry()
			}
		}
	}()
	return sync.OnceFunc(func() {
		close(stop)
		<-ended
		d.free.Store(1 << 30)
		for d.Refresh().Stalled {
			time.Sleep(time.Millisecond)
		}
	})
}

// anotherLeads waits until a controller other than except is the leader.
func (c *testCluster) anotherLeads(except *testNode) {
	c.t.Helper()
	const limit = testTimeout
	for deadline := time.Now().Add(limit); ; time.Sleep(time.Millisecond) {
		for _, n := range c.nodes {
			if n != except && n.host.leads.now.Load().Self {
				return
			}
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("no other controller became leader within %v", limit)
		}
	}
}

// TestFullLeader checks that a leader whose writes are blocked on a full disk gives up leadership immediately, is not reelected while the others
// continue, and catches up afterward.
func TestFullLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	disks := c.giveDisks()
	c.start()
	old, claim := c.lead()
	old, claim = c.write(old, claim, 5, 100)
	unstall := disks[old.cfg.NodeID-1].stall()
	defer unstall()
	started := time.Now()
	for old.host.leads.now.Load().Self {
		time.Sleep(time.Millisecond)
	}
	c.anotherLeads(old)
	t.Logf("new leader after %v", time.Since(started))
	if a := old.append(claim.Epoch, claim.End, 10); a.err != ErrIndeterminate {
		t.Errorf("append on a controller that cannot write: got %+v", a)
	}
	next, claim := c.lead()
	if next == old {
		t.Fatal("a controller that cannot write is the leader")
	}
	_, claim = c.write(next, claim, 20, 100)
	unstall()
	c.caughtUp(claim.End)
}

// TestLowLeader checks that a leader that is low on disk space transfers leadership to a controller with more, and that a leader is still elected if
// all are low.
func TestLowLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	disks := c.giveDisks()
	c.start()
	old, _ := c.lead()
	disks[old.cfg.NodeID-1].set(testMinFree / 2)
	c.anotherLeads(old)
	for _, d := range disks {
		d.set(testMinFree / 2)
	}
	next, claim := c.lead()
	c.write(next, claim, 5, 100)
	next.stop()
	again, claim := c.lead()
	c.write(again, claim, 5, 100)
}

// TestAloneAndFull checks that a sole controller is not the leader while it cannot write, and resumes leadership automatically.
func TestAloneAndFull(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	disks := c.giveDisks()
	c.start()
	n, _ := c.lead()
	unstall := disks[0].stall()
	defer unstall()
	for n.host.leads.now.Load().Self {
		time.Sleep(time.Millisecond)
	}
	unstall()
	n, claim := c.lead()
	c.write(n, claim, 3, 100)
}

func TestEligibilityFiltersMessages(t *testing.T) {
	now := time.Now()
	long := new(now.Add(-2 * electionYield))
	for name, x := range map[string]struct {
		stalled, low, behind, sawLeader bool
		leaderless                      *time.Time
		allowed                         map[raftpb.MessageType]bool
	}{
		"enough space": {allowed: map[raftpb.MessageType]bool{raftpb.RequestVote: true, raftpb.Heartbeat: true, raftpb.ReplicateResp: true}},
		"stalled": {stalled: true, leaderless: long, allowed: map[raftpb.MessageType]bool{raftpb.RequestPreVote: false,
			raftpb.Heartbeat: false, raftpb.Replicate: false, raftpb.RequestVoteResp: true, raftpb.ReplicateResp: true}},
		"low":                {low: true, allowed: map[raftpb.MessageType]bool{raftpb.RequestPreVote: false, raftpb.Heartbeat: true, raftpb.Replicate: true}},
		"low, and no leader": {low: true, leaderless: long, allowed: map[raftpb.MessageType]bool{raftpb.RequestPreVote: true, raftpb.RequestVote: true}},
		// Electing a controller that has just started would stall the cluster until it has replayed its log.
		"behind": {behind: true, sawLeader: true, leaderless: &now, allowed: map[raftpb.MessageType]bool{raftpb.RequestPreVote: false,
			raftpb.RequestPreVoteResp: true, raftpb.RequestVote: true, raftpb.RequestVoteResp: true, raftpb.Heartbeat: true}},
		"behind, and no leader":     {behind: true, sawLeader: true, leaderless: long, allowed: map[raftpb.MessageType]bool{raftpb.RequestPreVote: true}},
		"behind, in a full restart": {behind: true, leaderless: &now, allowed: map[raftpb.MessageType]bool{raftpb.RequestPreVote: true}},
	} {
		f := &eligibility{}
		f.stalled.Store(x.stalled)
		f.low.Store(x.low)
		f.behind.Store(x.behind)
		f.sawLeader.Store(x.sawLeader)
		f.leaderless.Store(x.leaderless)
		for m, want := range x.allowed {
			if got := (handler{&Host{elig: f}}).MaySend(&raftpb.Message{Type: m}, now); got != want {
				t.Errorf("%s: maySend(%v) = %t", name, m, got)
			}
		}
		if f.mayReceive(raftpb.TimeoutNow) == (x.low || x.stalled || x.behind) || !f.mayReceive(raftpb.Heartbeat) {
			t.Errorf("%s: mayReceive returned the wrong result", name)
		}
	}
}

// TestStartupWritesWaitForDiskSpace checks that files written at startup wait for disk space like the log does, and that other errors fail the
// startup.
func TestStartupWritesWaitForDiskSpace(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	disk := c.giveDisks()[0]
	tries := 0
	err := c.nodes[0].cfg.retryOnFullDisk(func() error {
		if tries++; tries < 3 {
			return fmt.Errorf("write a file: %w", syscall.ENOSPC)
		}
		return nil
	})
	if err != nil || tries != 3 {
		t.Errorf("%d tries, error %v; want the third to succeed", tries, err)
	}
	if !disk.Status().Stalled {
		t.Error("the disk does not report stalled writes")
	}
	corruption := errors.New("damaged")
	if err := c.nodes[0].cfg.retryOnFullDisk(func() error { return corruption }); !errors.Is(err, corruption) {
		t.Errorf("error %v, want %v", err, corruption)
	}
}
