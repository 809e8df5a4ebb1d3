package replica

import (
	"context"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A leader is killed after the controllers have added a follower to the ISR, but before it learns of that. It resumes from its old image in the same
// epoch, and must commit nothing without that follower. Otherwise a zombie leader could acknowledge records that its successor lacks.
func TestRestartedLeaderWaitsForProposedISRMember(t *testing.T) {
	w := newWorld(t)
	w.run()
	w.publish(topic("orders"), partition("orders", 0, self, other), isr("orders", 0, self), topicConfig("orders", "min.insync.replicas", "1"))
	end := w.mustProduce("orders", 3) + 3
	w.follow(other, from("orders", 0, end))
	if requested := w.answer(errcode.UnknownServerError); !slices.Equal(requested.NewISR, []int32{1, 2}) {
		t.Fatalf("unexpected AlterPartition %+v", requested)
	}
	w.restart(w.image)
	w.mustProduce("orders", 2)
	p, err := w.ps.Lookup(tp("orders", 0))
	if err != nil {
		t.Fatal(err)
	}
	if hw := p.HighWatermark(); hw > end {
		t.Fatalf("high watermark advanced to %d, but the follower that may be in the ISR is at %d", hw, end)
	}
	if change := w.ps.isrs.proposals[p]; change == nil || !change.Has(other) {
		t.Fatalf("got proposal %+v after the restart, want the same expansion", change)
	}
	// The image shows that the follower was not added and that the proposal can no longer be committed.
	w.publish(elect("orders", 0, self))
	if hw := p.HighWatermark(); hw != end+2 {
		t.Fatalf("got high watermark %d, want %d", hw, end+2)
	}
	w.ps.journal.prune()
	w.wantEmptyJournal()
}

// A leader is killed after its proposal was rejected and it committed more records without the proposed follower. It resumes in the same epoch. If it
// found the proposal again, it would add a replica to the ISR that lacks committed records.
func TestRestartedLeaderDropsRejectedProposal(t *testing.T) {
	w := newWorld(t)
	w.run()
	w.publish(topic("orders"), partition("orders", 0, self, other), isr("orders", 0, self), topicConfig("orders", "min.insync.replicas", "1"))
	end := w.mustProduce("orders", 3) + 3
	w.follow(other, from("orders", 0, end))
	w.answer(errcode.IneligibleReplica)
	w.publish(broker(other, true))
	p, err := w.ps.Lookup(tp("orders", 0))
	if err != nil {
		t.Fatal(err)
	}
	w.mustProduce("orders", 2)
	w.eventually("the high watermark advances without the follower", func() bool { return p.HighWatermark() == end+2 })
	w.restart(w.image)
	if p, err = w.ps.Lookup(tp("orders", 0)); err != nil {
		t.Fatal(err)
	}
	if change := w.ps.isrs.proposals[p]; change != nil {
		t.Fatalf("rejected proposal %+v was proposed again", change)
	}
	if hw := p.HighWatermark(); hw != end+2 {
		t.Fatalf("got high watermark %d, want %d", hw, end+2)
	}
}

// A rejection takes effect only once it is in the journal. Until then, the leader keeps waiting for the follower and resends the proposal.
func TestRejectionRequiresJournalWrite(t *testing.T) {
	w, fs := newFailingWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other), isr("orders", 0, self))
	w.follow(other, from("orders", 0, 0))
	p, err := w.ps.Lookup(tp("orders", 0))
	if err != nil {
		t.Fatal(err)
	}
	w.ps.isrs.mu.Lock()
	batch := maps.Clone(w.ps.isrs.proposals)
	w.ps.isrs.mu.Unlock()
	if failed := w.ps.journal.record(batch); failed != nil {
		t.Fatal(failed)
	}
	rejected := map[partitionKey]core.AlterPartitionResult{{p.topicID, 0}: {Outcome: core.Rejected}}
	fs.failing.Store(true)
	if w.ps.deliverResults(batch, rejected) || !p.proposes(batch[p]) {
		t.Fatal("the proposal ended although it is still in the journal")
	}
	fs.failing.Store(false)
	if !w.ps.deliverResults(batch, rejected) || p.proposes(batch[p]) {
		t.Fatal("the proposal is still pending")
	}
	w.wantEmptyJournal()
}

// A proposal that is not in the journal is not sent.
func TestProposalRequiresJournalWrite(t *testing.T) {
	w, fs := newFailingWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other), isr("orders", 0, self))
	fs.failing.Store(true)
	defer fs.failing.Store(false)
	w.ps.controller = forbiddenController{t}
	w.follow(other, from("orders", 0, 0))
	w.ps.isrs.mu.Lock()
	batch := maps.Clone(w.ps.isrs.proposals)
	w.ps.isrs.mu.Unlock()
	if len(batch) != 1 {
		t.Fatalf("got %d proposals, want 1", len(batch))
	}
	if w.ps.sendISRs(t.Context(), batch) {
		t.Fatal("sendISRs reports nothing to resend")
	}
}

func (w *world) wantEmptyJournal() {
	w.t.Helper()
	lines := []string{"never stored"}
	if err := w.dirs.Value("/logs", sidecar.ISRJournal).Load(&lines); err != nil || len(lines) > 0 {
		w.t.Fatalf("got journal %q, %v; want no entries", lines, err)
	}
}

// failingFS can fail to write the journal of a log directory.
type failingFS struct {
	vfs.FS
	failing atomic.Bool
}

func newFailingWorld(t *testing.T) (*world, *failingFS) {
	w := newWorld(t)
	fs := &failingFS{FS: w.fs}
	w.fs = fs
	w.restart(w.image)
	return w, fs
}

func (fs *failingFS) OpenReadWrite(path string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if fs.failing.Load() && strings.Contains(path, sidecar.Journal.Name) {
		return nil, os.ErrPermission
	}
	return fs.FS.OpenReadWrite(path, category, opts...)
}

// forbiddenController fails the test if it receives a request.
type forbiddenController struct{ t *testing.T }

func (c forbiddenController) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	c.t.Errorf("unexpected request %+v", req)
	return nil, os.ErrPermission
}

func drawChanges(t *rapid.T) map[partitionKey]*core.Proposal {
	out := map[partitionKey]*core.Proposal{}
	for range rapid.IntRange(0, 5).Draw(t, "entries") {
		key := partitionKey{
			kafka.TopicID(rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "topic")), kafka.PartitionID(rapid.Int32().Draw(t, "partition")),
		}
		c := &core.Proposal{
			LeaderEpoch:    kafka.LeaderEpoch(rapid.Int32().Draw(t, "leader epoch")),
			PartitionEpoch: kafka.PartitionEpoch(rapid.Int32().Draw(t, "partition epoch")),
		}
		for range rapid.IntRange(1, 4).Draw(t, "members") {
			c.ISR = append(c.ISR, core.Member{
				ID: kafka.BrokerID(rapid.Int32().Draw(t, "id")), Epoch: kafka.BrokerEpoch(rapid.Int64().Draw(t, "epoch")),
			})
		}
		c.Old = rapid.IntRange(0, len(c.ISR)).Draw(t, "old")
		out[key] = c
	}
	return out
}

func TestJournalReadsWhatItWrites(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := drawChanges(t)
		got, _, err := parseJournal(formatProposals(want))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("read %v, %v; wrote %v", got, err, want)
		}
	})
}

func TestCorruptJournalsAreRejected(t *testing.T) {
	const id = "AAAAAAAAAAAAAAAAAAAAAA"
	for _, text := range []string{"", id + " 0 0 0 1", "notauuid 0 0 0 1 1:1", id + " 0 0 0 1 1:", id + " 0 0 0 99999999999 1:1"} {
		if got, _, err := parseJournal([]string{text}); err == nil {
			t.Errorf("%q was parsed as %v, want an error", text, got)
		}
	}
}

// FuzzJournal checks that any input is either rejected or survives a round trip.
func FuzzJournal(f *testing.F) {
	f.Add("3Xq0FQ6xQ4qk1YfEHk2Fog 4 12 31 1 101:5021,102:5077")
	f.Fuzz(func(t *testing.T, text string) {
		first, _, err := parseJournal(strings.Split(text, "\n"))
		if err != nil {
			return
		}
		again, _, err := parseJournal(formatProposals(first))
		if err != nil || !reflect.DeepEqual(first, again) {
			t.Fatalf("round trip of %v returned %v, %v", first, again, err)
		}
	})
}
