package replica

import (
	"context"
	"testing"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/internal/kafka"
)

// peersByHost is like directPeer for several worlds.
type peersByHost map[string]*world

func (peersByHost) Endpoint() string { return "INTERNAL" }

func (p peersByHost) Dial(_ context.Context, e kafka.Endpoint) (follower.Link, error) {
	return directPeer{p[e.Host]}, nil
}

func TestRebuildContinuesFromThePreviousLeader(t *testing.T) {
	for name, test := range map[string]struct {
		change    func(t *testing.T, w *pair)
		continues bool
	}{
		"that is in sync":     {func(*testing.T, *pair) {}, true},
		"that is not in sync": {func(_ *testing.T, w *pair) { w.publish(isr("orders", 0, third)) }, false},
		"that has purged since": {func(t *testing.T, w *pair) {
			d := w.leader.led("orders").Log().Deletions()
			must(t, d.InheritPurge(d.Note().Purge.Complete(0, 1)))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, d := newOutdatedPair(t)
			d.set(enough)
			next := &pair{leader: w.leader, follower: newWorldOf(t, third, nil)}
			next.follower.restart(w.leader.image)
			next.sync(t)
			end := w.leader.led("orders").Log().Deletions().Note().Purge.End
			must(t, next.replica(t).Log().Deletions().InheritPurge(deletion.Purge{}.Complete(end, 2)))
			w.follower.ps.client.Peers = peersByHost{"broker2": w.leader, "broker3": next.follower}
			fetchOnce := func() kafka.Offset {
				c, err := w.replica(t).rebuild.OpenRepair(t.Context(), core.CopyAsConsumer)
				must(t, err)
				defer c.Close()
				_, _, err = c.CatchUp(t.Context())
				must(t, err)
				l, err := c.Log()
				must(t, err)
				return l.LogEnd()
			}
			if got := fetchOnce(); got == 0 || got >= end {
				t.Fatalf("the copy ends at offset %d, and the purge at %d", got, end)
			}

			w.publish(elect("orders", 0, third))
			next.follower.publish(elect("orders", 0, third))
			test.change(t, w)
			if got := fetchOnce(); test.continues && got < end || !test.continues && got != 0 {
				t.Fatalf("after the election, the copy ends at offset %d, and the purge at %d", got, end)
			}
			w.leader = next.follower
			w.sync(t)
			w.maybeRepair(t)
			if got, want := w.replica(t).Log(), w.leader.led("orders").Log(); w.replica(t).stale() || got.Size() != want.Size() || got.LogEnd() != want.LogEnd() {
				t.Errorf("the follower has %d bytes up to offset %d, want %d up to %d", got.Size(), got.LogEnd(), want.Size(), want.LogEnd())
			}
		})
	}
}

func TestLogThatHasMixedTwoSourcesDoesNotContinueWithTheFirst(t *testing.T) {
	first := deletion.Purge{}.Complete(1000, 1)
	at := core.Position{End: 100, HighWatermark: 100, Note: deletion.Note{State: deletion.State{Purge: first}}}
	fetchFrom := func(source deletion.Purge) core.LogChange {
		f := core.NewFollower(1)
		requested, _ := f.NextFetch(at)
		response := core.FetchResponse{HighWatermark: 2000, Records: true, Diverging: noDivergence, Note: &deletion.Note{State: deletion.State{Purge: source}}}
		d, _ := f.HandleResponse(requested, response, at, nil)
		return d
	}
	if d := fetchFrom(first); !d.Append || d.Purge != nil {
		t.Fatalf("with the first source, got %+v", d)
	}
	d := fetchFrom(deletion.Purge{})
	if !d.Append || d.Purge == nil || d.Purge.End != 100 {
		t.Fatalf("with a source that has purged nothing, got %+v", d)
	}
	at.End = 200
	at.Note.Purge = *d.Purge
	if d := fetchFrom(first); d.Append || !d.Rebuild {
		t.Errorf("with the first source again, got %+v", d)
	}
}
