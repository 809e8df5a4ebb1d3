package metadata

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

func TestRecoveryPlanListsTheMirrorsThatItPauses(t *testing.T) {
	running := mirrorstate.Mirrors.Put("old", mirror.Mirror{})
	dir := oldController(t, 1, 1, func(l *oldLog) {
		l.begin().records(1, running, mirrorstate.Mirrors.Put("ended", mirror.Mirror{Ended: true}))
	})
	state, err := openMetadata(t, dir).StateAt(EndOfLog)
	if err != nil {
		t.Fatal(err)
	}
	for ahead, want := range map[kafka.Offset][]string{0: nil, 1: {"old"}} {
		p := &RecoveryPlan{image: state.Image, Brokers: []RecoveryBroker{{ID: 5, Offset: state.Image.At().Offset + ahead}}}
		p.evaluate(&Recovery{Take: dir})
		if changed := p.carry(running.Record) != running.Record; !slices.Equal(p.PausedMirrors, want) || changed != (want != nil) {
			t.Errorf("with a broker that is %d records ahead, got %v, and changed = %t", ahead, p.PausedMirrors, changed)
		}
	}
}
