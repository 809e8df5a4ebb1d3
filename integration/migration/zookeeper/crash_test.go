//go:build processes

package zookeeper

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/integration/kit/loopback"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/migration/driver"
	"kvorum/migration/run"
	"kvorum/migration/znode"
)

// wipe deletes a znode and its descendants, except the chroot itself.
func (z *bareZooKeeper) wipe(t *testing.T, path string) {
	t.Helper()
	children, _, err := z.raw.Children(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range children {
		z.wipe(t, path+"/"+c)
	}
	if path != "/kafka" {
		if err := z.raw.Delete(path, -1); err != nil {
			t.Fatal(err)
		}
	}
}

// crashPoint is where a controller crashes: either before the n-th write of a kind is executed, or after the write but before the controller sees the
// result. n starts at 1.
type crashPoint struct {
	kind  string // "append" to the metadata log, or a ZooKeeper "multi"
	n     int
	after bool
}

func (p crashPoint) String() string {
	return fmt.Sprintf("%s %s %d", map[bool]string{true: "after", false: "before"}[p.after], p.kind, p.n)
}

// crashInjector crashes a controller at a crashPoint, and counts the writes up to that point.
type crashInjector struct {
	mu      sync.Mutex
	at      crashPoint
	appends int // duplicated the number of batches, because append is called before and after each
	multis  int
	dead    chan struct{}
	isDead  bool
}

// append is called before and after each batch. It reports whether the controller has crashed.
func (d *crashInjector) append() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.appends++
	n, after := (d.appends+1)/2, d.appends%2 == 0
	if d.at.kind == "append" && d.at.n == n && d.at.after == after {
		d.die()
	}
	return d.isDead
}

func (d *crashInjector) die() {
	if !d.isDead {
		d.isDead = true
		close(d.dead)
	}
}

// multi is called before each ZooKeeper transaction. dropResponse reports whether the transaction's response must be lost.
func (d *crashInjector) multi() (dead, dropResponse bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.multis++
	here := d.at.kind == "multi" && d.at.n == d.multis
	if here && !d.at.after {
		d.die()
	}
	return d.isDead, here
}

func (d *crashInjector) lost() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.die()
}

func (d *crashInjector) happened() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isDead
}

// crashProxy is a proxy between one controller and ZooKeeper that recognizes transactions. Once the controller has crashed, the proxy forwards
// nothing until it is reopened.
type crashProxy struct {
	crashInjector *crashInjector
	address       string
	target        string
	wait          sync.WaitGroup

	mu     sync.Mutex
	opened bool // set by reopen, for a controller that does not know that it was replaced
	conns  []net.Conn
}

// In ZooKeeper's protocol, a request frame starts with its length and a header of xid and type. multiType is the type of a transaction.
const (
	header    = 8
	multiType = 14
)

func startCrashProxy(t *testing.T, target string, d *crashInjector) *crashProxy {
	t.Helper()
	g := &crashProxy{crashInjector: d, address: loopback.Address(t), target: target}
	l, err := net.Listen("tcp", g.address)
	if err != nil {
		t.Fatal(err)
	}
	g.wait.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			g.wait.Go(func() { g.serve(c) })
		}
	})
	t.Cleanup(func() { l.Close(); g.closeAll(); g.wait.Wait() })
	return g
}

func (g *crashProxy) closeAll() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.conns {
		c.Close()
	}
	g.conns = nil
}

// reopen reconnects a controller that all other nodes consider dead.
func (g *crashProxy) reopen() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.opened = true
}

func (g *crashProxy) shut() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.opened && g.crashInjector.happened()
}

func (g *crashProxy) serve(c net.Conn) {
	defer c.Close()
	server, err := net.Dial("tcp", g.target)
	if err != nil || g.shut() {
		return
	}
	defer server.Close()
	g.mu.Lock()
	g.conns = append(g.conns, c, server)
	g.mu.Unlock()
	lose := make(chan uint32, 1) // the xid whose response is dropped
	g.wait.Go(func() {
		defer g.closeAll()
		var lost uint32
		for first := true; ; first = false {
			frame, err := readFrame(server)
			if err != nil {
				return
			}
			select {
			case lost = <-lose:
			default:
			}
			if !first && lost != 0 && binary.BigEndian.Uint32(frame[4:]) == lost {
				g.crashInjector.lost()
			}
			if _, err := c.Write(frame); err != nil || g.shut() {
				return
			}
		}
	})
	for first := true; ; first = false {
		frame, err := readFrame(c)
		if err != nil {
			return
		}
		if !first && len(frame) >= 4+header && binary.BigEndian.Uint32(frame[8:]) == multiType && !g.crashInjector.happened() {
			dead, dropResponse := g.crashInjector.multi()
			if dead {
				g.closeAll()
				return
			}
			if dropResponse {
				lose <- binary.BigEndian.Uint32(frame[4:])
			}
		}
		if g.shut() {
			return
		}
		if _, err := server.Write(frame); err != nil {
			return
		}
	}
}

// readFrame reads one length-prefixed frame, including the length.
func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame)&0xffffff)...)
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}

// changes returns the metadata changes that happen after the copy.
func changes() [][]record.Record {
	id, text := kafka.TopicID{15: 77}, "7"
	user := "crash"
	return [][]record.Record{
		{&record.TopicRecord{Name: "later", TopicID: id},
			&record.PartitionRecord{TopicID: id, Replicas: []kafka.BrokerID{1}, ISR: []kafka.BrokerID{1}, Leader: 1}},
		{&record.ConfigRecord{ResourceType: 2, ResourceName: "later", Name: "retention.ms", Value: &text},
			&record.ClientQuotaRecord{Entity: []record.QuotaEntity{{EntityType: "user", EntityName: &user}}, Key: "producer_byte_rate", Value: 7}},
		{&record.RemoveTopicRecord{TopicID: id}, &record.ConfigRecord{ResourceType: 2, ResourceName: "later", Name: "retention.ms"}},
	}
}

// runController applies the changes in todo while r runs the migration, until all are in ZooKeeper or the controller crashes. It returns the
// remaining changes.
func (l *metadataLog) runController(t *testing.T, r *run.Runner, d *crashInjector, todo [][]record.Record) [][]record.Record {
	t.Helper()
	for {
		waitStatus(t, r, "dual write to catch up or the controller to crash", func(s run.Status) bool {
			return d != nil && d.happened() || s.State == driver.DualWrite && s.Written == l.image().At().Offset
		})
		if d != nil && d.happened() || len(todo) == 0 {
			return todo
		}
		l.add(todo[0]...)
		todo = todo[1:]
	}
}

// TestControllerDiesAnywhere crashes a controller before and after its writes to the metadata log and to ZooKeeper, from the claim to the last change
// in dual write. The next controller must complete the migration with exactly one metadata copy, and ZooKeeper must end up with all changes. The
// first controller does not know that it was replaced, and must no longer be able to write.
func TestControllerDiesAnywhere(t *testing.T) {
	t.Parallel()
	z := startZooKeeper(t.Context(), t)
	server, _, _ := strings.Cut(z.connect, "/")
	migrate := func(t *testing.T, at crashPoint) *crashInjector {
		ctx := t.Context()
		z.wipe(t, "/kafka")
		loadRecorded(t, z, "before")
		d := &crashInjector{at: at, dead: make(chan struct{})}
		g := startCrashProxy(t, server, d)
		l := newLog(t)
		l.dies = d.append
		first := l.runner(t, 3001, g.address+"/kafka")
		l.elect(first)
		todo := l.runController(t, first, d, changes())
		if !d.happened() {
			return d
		}
		l.mu.Lock()
		l.dies, l.leader = nil, nil // the first controller is not notified
		l.mu.Unlock()
		start := time.Now()
		second := l.runner(t, 3002, z.connect)
		l.elect(second)
		l.runController(t, second, nil, todo)
		took := time.Since(start)
		direct := z.open(ctx, t)
		compare(ctx, t, direct, l.image())
		if l.copies != 1 {
			t.Errorf("the metadata was copied %d times, want 1", l.copies)
		}

		g.reopen()
		before, _, err := direct.Get(ctx, znode.MigrationPath)
		if err != nil {
			t.Fatal(err)
		}
		first.Committed(run.Committed{Image: l.image(), Offset: l.image().At().Offset})
		waitStatus(t, first, "the deposed controller to stop", func(s run.Status) bool { return s.State == driver.Stopped })
		if after, _, err := direct.Get(ctx, znode.MigrationPath); err != nil || after.Version != before.Version {
			t.Errorf("the deposed controller wrote /migration: %s, %v", after.Data, err)
		}
		t.Logf("%v: the next controller finished in %v", at, took)
		return d
	}
	var complete *crashInjector
	t.Run("no crash", func(t *testing.T) { complete = migrate(t, crashPoint{}) })
	if t.Failed() {
		return
	}
	t.Logf("%d batches and %d transactions", complete.appends/2, complete.multis)
	if complete.appends/2 < 3 || complete.multis < 6 {
		t.Errorf("too few writes for a complete migration")
	}
	for _, p := range points(complete) {
		t.Run(strings.ReplaceAll(p.String(), " ", "-"), func(t *testing.T) { migrate(t, p) })
	}
}

// points returns three crash points by default: /controller is claimed but the controller has not seen the response, the copy is half written, and
// the copy is committed but not recorded in ZooKeeper. With KVORUM_CRASHES=all, it returns every point.
func points(complete *crashInjector) []crashPoint {
	if os.Getenv("KVORUM_CRASHES") != "all" {
		return []crashPoint{{"multi", 1, true}, {"append", 2, true}, {"append", 3, true}}
	}
	var all []crashPoint
	add := func(kind string, n int) {
		for i := range n {
			all = append(all, crashPoint{kind, i + 1, false}, crashPoint{kind, i + 1, true})
		}
	}
	add("append", complete.appends/2)
	add("multi", complete.multis)
	return all
}
