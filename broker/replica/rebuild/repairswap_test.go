package rebuild

import (
	"testing"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
)

func TestSwapReliesOnlyOnSetAsideRecordsThatCoverItsPrefix(t *testing.T) {
	l := new(storage.Log)
	done := &preservedPrefix{log: l, end: 10, commitment: core.PossiblyCommitted}
	if !done.covers(l, 10, core.PossiblyCommitted) {
		t.Error("the records do not cover themselves")
	}
	for name, covers := range map[string]bool{
		"records that are now known to be committed": done.covers(l, 10, core.Committed),
		"later offsets": done.covers(l, 11, core.PossiblyCommitted),
		"another log":   done.covers(new(storage.Log), 10, core.PossiblyCommitted),
	} {
		if covers {
			t.Errorf("the records cover %s", name)
		}
	}
}
