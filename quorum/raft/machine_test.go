package raft

import (
	"bytes"
	"flag"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lni/dragonboat/v4/statemachine"
	"pgregory.net/rapid"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/metadatalog/record"
	"kvorum/quorum/raft/rules"
	"kvorum/snapshot"
)

func newTestMachine(t testing.TB, dir string) *machine {
	store, err := metadatalog.Open(filepath.Join(dir, "store"), metadatalog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	m, err := newMachine(store, dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	close(m.ready)
	return m
}

// do applies one command.
func (m *machine) do(t testing.TB, index uint64, c rules.Command) uint64 {
	out, err := m.Update([]statemachine.Entry{{Index: index, Cmd: c.Encode(nil)}})
	if err != nil {
		t.Fatal(err)
	}
	return out[0].Result.Value
}

func testClaim(t testing.TB, node kafka.NodeID, term uint64) rules.Command {
	change := &record.LeaderChange{LeaderID: node}
	return rules.Command{Kind: rules.Claim, Node: node, Directory: testDirectory(int(node)), Term: term,
		Batches: controlOf(t, change), BatchIfEmpty: controlOf(t, change, &record.KRaftVersion{KRaftVersion: 1})}
}

// TestMachine applies a sequence of claims, appends and raises, and checks each result.
func TestMachine(t *testing.T) {
	dir := t.TempDir()
	m := newTestMachine(t, dir)
	appendAt := func(epoch kafka.LeaderEpoch, base kafka.Offset) rules.Command {
		return rules.Command{Kind: rules.Append, Epoch: epoch, Base: base, Batches: data(base, epoch, 10)}
	}
	spoiled := appendAt(3, 3)
	spoiled.Batches[70]++
	gap := appendAt(3, 3)
	gap.Batches = append(gap.Batches, data(5, 3, 10)...)
	noControl := testClaim(t, 2, 50)
	noControl.Batches = data(0, 0, 10)
	twoBatches := testClaim(t, 2, 50)
	twoBatches.Batches = append(twoBatches.Batches, twoBatches.Batches...)
	steps := []struct {
		name   string
		c      rules.Command
		result uint64
		epoch  kafka.LeaderEpoch
		leader kafka.NodeID
		end    kafka.Offset
	}{
		{"an append before any claim", appendAt(1, 0), resultRejected, 0, -1, 0},
		{"an append in the initial epoch", appendAt(0, 0), resultAccepted, 0, -1, 1},
		{"the first claim", testClaim(t, 1, 3), resultAccepted, 3, 1, 2},
		{"the same claim", testClaim(t, 1, 3), resultAccepted, 3, 1, 2},
		{"the same epoch by another node", testClaim(t, 2, 3), resultRejected, 3, 1, 2},
		{"an older term", testClaim(t, 2, 2), resultRejected, 3, 1, 2},
		{"an append", appendAt(3, 2), resultAccepted, 3, 1, 3},
		{"the same append", appendAt(3, 2), resultRejected, 3, 1, 3},
		{"an append after a gap", appendAt(3, 4), resultRejected, 3, 1, 3},
		{"batches with a gap", gap, resultRejected, 3, 1, 3},
		{"a corrupt batch", spoiled, resultRejected, 3, 1, 3},
		{"a batch of another epoch", rules.Command{Kind: rules.Append, Epoch: 3, Base: 3, Batches: data(3, 2, 10)}, resultRejected, 3, 1, 3},
		{"no batch", rules.Command{Kind: rules.Append, Epoch: 3, Base: 3}, resultRejected, 3, 1, 3},
		{"a claim with data", noControl, resultRejected, 3, 1, 3},
		{"a claim with two batches", twoBatches, resultRejected, 3, 1, 3},
		{"a claim whose epoch overflows", testClaim(t, 2, 1<<31), resultRejected, 3, 1, 3},
		{"a higher base", rules.Command{Kind: rules.RaiseBase, Epoch: 1000}, resultAccepted, 3, 1, 3},
		{"a lower base", rules.Command{Kind: rules.RaiseBase, Epoch: 999}, resultRejected, 3, 1, 3},
		{"an append after raising the base", appendAt(3, 3), resultAccepted, 3, 1, 4},
		{"a claim above the base", testClaim(t, 2, 4), resultAccepted, 1004, 2, 5},
		{"an append by the old leader", appendAt(3, 5), resultRejected, 1004, 2, 5},
		{"the first level", rules.Command{Kind: rules.RaiseLevel, Level: rules.FirstLevel}, resultRejected, 1004, 2, 5},
		{"the latest level", rules.Command{Kind: rules.RaiseLevel, Level: rules.Level}, resultAccepted, 1004, 2, 5},
		{"the same level", rules.Command{Kind: rules.RaiseLevel, Level: rules.Level}, resultRejected, 1004, 2, 5},
	}
	for i, s := range steps {
		result := m.do(t, uint64(10*i+5), s.c)
		state := m.state.Load()
		if result != s.result || state.Epoch != s.epoch || state.Leader != s.leader || m.store.EndOffset() != s.end {
			t.Fatalf("%s: result %d, state %+v, end %d", s.name, result, *state, m.store.EndOffset())
		}
		if got := m.store.AppliedIndex(); got != uint64(10*i+5) {
			t.Fatalf("%s: applied index %d", s.name, got)
		}
	}
	unknown := []statemachine.Entry{{Index: 500, Cmd: []byte("\x02of a newer binary")}}
	if out, err := m.Update(unknown); err != nil || out[0].Result.Value != resultUnknown {
		t.Errorf("command with a newer version: got %v, %v", out, err)
	}
	higher := rules.Command{Kind: rules.RaiseLevel, Level: rules.Level + 1}
	if _, err := m.Update([]statemachine.Entry{{Index: 501, Cmd: higher.Encode(nil)}}); err == nil || !strings.Contains(err.Error(), "newer binary") {
		t.Errorf("a higher level: %v", err)
	}
	// A new machine on the same store loads the same state.
	again, err := newMachine(m.store, dir, 77)
	if err != nil || *again.state.Load() != *m.state.Load() {
		t.Errorf("got state %+v, %v, want %+v", again.state.Load(), err, m.state.Load())
	}
	newer := *m.state.Load()
	newer.Level++
	if err := m.store.Append(metadatalog.Append{Private: map[string][]byte{stateKey: newer.Encode(nil)}}); err != nil {
		t.Fatal(err)
	}
	if _, err := newMachine(m.store, dir, 0); err == nil || !strings.Contains(err.Error(), "newer binary") {
		t.Errorf("store at a higher level: got %v", err)
	}
}

// A claim on an empty log uses BatchIfEmpty.
func TestFirstClaim(t *testing.T) {
	m := newTestMachine(t, t.TempDir())
	c := testClaim(t, 1, 2)
	command := c.Encode(nil)
	before := bytes.Clone(command)
	if _, err := m.Update([]statemachine.Entry{{Index: 4, Cmd: command}}); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(command, before) {
		t.Error("Raft's copy of the command was modified")
	}
	if m.store.EndOffset() != 2 || m.store.LastEpoch() != 2 || m.state.Load().Claim != 0 {
		t.Errorf("end %d, epoch %d, state %+v", m.store.EndOffset(), m.store.LastEpoch(), m.state.Load())
	}
}

// All machines reach the same state, regardless of how commands are batched and when a snapshot is transferred.
func TestMachinesAgree(t *testing.T) {
	checks := flag.Lookup("rapid.checks")
	if requested := checks.Value.String(); requested == checks.DefValue { // each check opens three stores
		if err := checks.Value.Set("20"); err != nil {
			t.Fatal(err)
		}
		defer checks.Value.Set(requested)
	}
	rapid.Check(t, func(rt *rapid.T) {
		one, two := newTestMachine(t, t.TempDir()), newTestMachine(t, t.TempDir())
		n := rapid.IntRange(1, 30).Draw(rt, "commands")
		var entries []statemachine.Entry
		for i := range n {
			var c rules.Command
			epoch, base := kafka.LeaderEpoch(rapid.IntRange(0, 4).Draw(rt, "epoch")), kafka.Offset(rapid.IntRange(0, 8).Draw(rt, "base"))
			switch rapid.IntRange(0, 4).Draw(rt, "kind") {
			case 0:
				c = testClaim(t, kafka.NodeID(rapid.IntRange(1, 2).Draw(rt, "node")), uint64(rapid.IntRange(0, 4).Draw(rt, "term")))
			case 1:
				c = rules.Command{Kind: rules.RaiseBase, Epoch: epoch}
			default:
				c = rules.Command{Kind: rules.Append, Epoch: epoch, Base: base, Batches: data(base, epoch, 5)}
			}
			entries = append(entries, statemachine.Entry{Index: uint64(2*i + 1), Cmd: c.Encode(nil)})
		}
		for i := range entries {
			one.Update(entries[i : i+1])
		}
		cut := rapid.IntRange(0, n).Draw(rt, "cut")
		if cut > 0 {
			two.Update(entries[:cut])
		}
		three := newTestMachine(t, t.TempDir())
		copyMachine(rt, two, three)
		for _, m := range []*machine{two, three} {
			if cut < n {
				if _, err := m.Update(entries[cut:]); err != nil {
					rt.Fatal(err)
				}
			}
			a, b := &testNode{t: t, store: one.store}, &testNode{t: t, store: m.store}
			if !bytes.Equal(a.log(), b.log()) || *one.state.Load() != *m.state.Load() || one.store.AppliedIndex() != m.store.AppliedIndex() {
				rt.Fatalf("states %+v and %+v, logs of %d and %d bytes", one.state.Load(), m.state.Load(), len(a.log()), len(b.log()))
			}
		}
	})
}

// copyMachine transfers a snapshot as dragonboat does for a lagging replica.
func copyMachine(t interface{ Fatal(...any) }, from, to *machine) {
	taken, err := from.PrepareSnapshot()
	if err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	if err := from.SaveSnapshot(taken, &stream, nil); err != nil {
		t.Fatal(err)
	}
	if err := to.RecoverFromSnapshot(&stream, nil); err != nil {
		t.Fatal(err)
	}
}

// A truncated or invalid snapshot stream changes nothing.
func TestBadCopies(t *testing.T) {
	dir := t.TempDir()
	from, to := newTestMachine(t, t.TempDir()), newTestMachine(t, dir)
	from.do(t, 3, testClaim(t, 1, 1))
	to.do(t, 3, testClaim(t, 2, 9))
	if err := os.WriteFile(filepath.Join(from.dir, "00000000000000000001-0000000001.checkpoint"), []byte("snapshot"), 0o600); err != nil {
		t.Fatal(err)
	}
	taken, err := from.PrepareSnapshot()
	if err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	if err := from.SaveSnapshot(taken, &stream, nil); err != nil {
		t.Fatal(err)
	}
	whole := stream.Bytes()
	for cut := 0; cut < len(whole); cut += 1 + len(whole)/50 {
		if err := to.RecoverFromSnapshot(bytes.NewReader(whole[:cut]), nil); err == nil {
			t.Errorf("a stream truncated to %d of %d bytes was accepted", cut, len(whole))
		}
	}
	newer := bytes.Clone(whole)
	newer[5]++
	if err := to.RecoverFromSnapshot(bytes.NewReader(newer), nil); err == nil || !strings.Contains(err.Error(), "newer binary") {
		t.Error(err)
	}
	outside := bytes.Replace(whole, []byte("00000000000000000001-0"), []byte("../000000000000000001-0"), 1)
	outside[6]++
	if err := to.RecoverFromSnapshot(bytes.NewReader(outside), nil); err == nil || !strings.Contains(err.Error(), "invalid checkpoint name") {
		t.Error(err)
	}
	stopped := make(chan struct{})
	close(stopped)
	if err := to.RecoverFromSnapshot(bytes.NewReader(whole), stopped); err != statemachine.ErrSnapshotStopped {
		t.Error(err)
	}
	taken, err = from.PrepareSnapshot()
	if err != nil {
		t.Fatal(err)
	}
	if err := from.SaveSnapshot(taken, io.Discard, stopped); err != statemachine.ErrSnapshotStopped {
		t.Error(err)
	}
	if s := to.state.Load(); s.Leader != 2 || to.store.EndOffset() != 2 {
		t.Errorf("state %+v", s)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, incomingFile)); len(left) > 0 {
		t.Errorf("leftover temporary files: %v", left)
	}
	if err := to.RecoverFromSnapshot(scanningReader{bytes.NewReader(whole), dir}, nil); err != nil || to.state.Load().Leader != 1 {
		t.Errorf("%v, state %+v", err, to.state.Load())
	}
}

// scanningReader scans the snapshots before each byte, as a controller that is starting can do at any point of a transfer.
type scanningReader struct {
	io.Reader
	dir string
}

func (r scanningReader) Read(p []byte) (int, error) {
	if _, err := snapshot.OpenDir(nil, r.dir); err != nil {
		return 0, err
	}
	return r.Reader.Read(p[:min(len(p), 1)])
}
