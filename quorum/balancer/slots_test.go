package balancer

import (
	"slices"
	"strconv"
	"testing"

	"kvorum/metadatalog/image"
)

func TestStalledMovesAreLimited(t *testing.T) {
	const maxMoves = 100
	w := newWorld(t)
	w.partitionBytes = mib
	for _, err := range []error{w.start(1), w.start(2), w.create("t", -1, slices.Repeat([][]int32{{1}}, maxMoves+maxStalledMoves+10))} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"kvorum.balancer.max.moves", "kvorum.balancer.max.moves.per.broker"} {
		w.configure(image.Resource{Type: image.ResourceBroker}, name, strconv.Itoa(maxMoves))
	}
	if _, err := w.alter("balancer", []byte(`{"action":"start-decommission","broker":1}`)); err != nil {
		t.Fatal(err)
	}
	if w.pass(80_000, false); len(w.active.stored.moves.Entries) != maxMoves+maxStalledMoves {
		t.Errorf("%d moves are in progress although none copies data, want %d", len(w.active.stored.moves.Entries), maxMoves+maxStalledMoves)
	}
}
