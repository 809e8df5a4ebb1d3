package raft

import (
	"strings"
	"sync"
	"testing"
	"time"

	dragonboatvfs "github.com/lni/vfs"
)

// slowFS runs a hook before each fsync of a Raft log.
type slowFS struct {
	dragonboatvfs.FS
	hooks *sync.Map // directory → func()
}

func (fs slowFS) Create(name string) (dragonboatvfs.File, error) {
	f, err := fs.FS.Create(name)
	return slowFile{f, name, fs.hooks}, err
}

type slowFile struct {
	dragonboatvfs.File
	name  string
	hooks *sync.Map
}

func (f slowFile) Sync() error {
	for dir, hook := range f.hooks.Range {
		if strings.HasPrefix(f.name, dir.(string)) {
			hook.(func())()
		}
	}
	return f.File.Sync()
}

// slowCluster is a quorum of three with an elected leader, whose fsyncs a test can delay.
type slowCluster struct {
	*testCluster
	fs        slowFS
	leader    *testNode
	followers []*testNode
	claim     proposalResult
}

// block blocks the fsyncs of nodes until release is called.
func (c *slowCluster) block(nodes ...*testNode) (release func()) {
	released := make(chan struct{})
	for _, n := range nodes {
		c.fs.hooks.Store(n.cfg.Dir, func() { <-released })
	}
	release = sync.OnceFunc(func() { close(released) })
	c.t.Cleanup(release)
	return release
}

func (c *slowCluster) startAppend() <-chan proposalResult {
	done := make(chan proposalResult, 1)
	c.leader.host.Append(c.claim.Epoch, c.claim.End, data(c.claim.End, c.claim.Epoch, 100), func(o Outcome, err error) { done <- proposalResult{o, err} })
	return done
}

// checkOnlyDelays checks that an append waits for the fsyncs of the given nodes, and then commits in the same term.
func (c *slowCluster) checkOnlyDelays(slow ...*testNode) {
	before, release := *c.leader.host.leads.now.Load(), c.block(slow...)
	done := c.startAppend()
	select {
	case a := <-done:
		c.t.Fatalf("the append ended before its fsync: %+v", a)
	case <-time.After(2500 * time.Millisecond):
	}
	release()
	if a := <-done; a.err != nil || !a.Accepted {
		c.t.Errorf("got %+v, want the append to be accepted", a)
	}
	if after := *c.leader.host.leads.now.Load(); after != before {
		c.t.Errorf("the leadership changed from %+v to %+v", before, after)
	}
}

func TestSlowDisks(t *testing.T) {
	fs := slowFS{dragonboatvfs.Default, new(sync.Map)}
	DragonboatFS = fs
	t.Cleanup(func() { DragonboatFS = nil })
	run := func(name string, tick time.Duration, test func(*testing.T, *slowCluster)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &slowCluster{testCluster: newCluster(t, 3), fs: fs}
			for _, n := range c.nodes {
				n.cfg.Timing = Timing{RTT: tick, Election: 30, Heartbeat: 10}
			}
			c.giveDisks()
			c.start()
			c.leader, c.claim = c.lead()
			c.caughtUp(c.claim.End)
			for _, n := range c.nodes {
				if n != c.leader {
					c.followers = append(c.followers, n)
				}
			}
			test(t, c)
		})
	}
	// The replicas share a process with other tests, so the cases that allow no election use longer ticks.
	const defaultTick, longTick = 10 * time.Millisecond, 25 * time.Millisecond
	run("a slow leader stays", longTick, func(_ *testing.T, c *slowCluster) { c.checkOnlyDelays(c.leader) })
	run("slow followers keep their leader", longTick, func(_ *testing.T, c *slowCluster) { c.checkOnlyDelays(c.followers...) })
	run("all are slow", longTick, func(_ *testing.T, c *slowCluster) { c.checkOnlyDelays(c.nodes...) })
	run("a stalled leader is replaced", defaultTick, func(t *testing.T, c *slowCluster) {
		c.block(c.leader)
		c.startAppend()
		until(t, "a follower leads", func() bool { return c.followers[0].host.HasMajority() || c.followers[1].host.HasMajority() })
	})
	run("a blocked leader notices the loss of its majority", defaultTick, func(t *testing.T, c *slowCluster) {
		c.block(c.leader)
		c.startAppend()
		for _, n := range c.followers {
			n.stop()
		}
		until(t, "the leader has no majority", func() bool { return !c.leader.host.HasMajority() })
	})
	run("a vote that outlasts the election timeout elects a leader", defaultTick, func(t *testing.T, c *slowCluster) {
		for _, n := range c.followers {
			fs.hooks.Store(n.cfg.Dir, func() { time.Sleep(700 * time.Millisecond) })
			defer fs.hooks.Delete(n.cfg.Dir)
		}
		c.leader.stop()
		if _, claim := c.lead(); claim.Epoch <= c.claim.Epoch {
			t.Errorf("got epoch %d after epoch %d", claim.Epoch, c.claim.Epoch)
		}
	})
}
