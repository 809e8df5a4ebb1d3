package kvorumtest_test

import (
	"testing"

	"kvorum/broker/remote/core"
)

func TestSearch(t *testing.T) {
	w := newWorld(t, 1)
	w.tiered = false
	m := w.join()
	in := func(want core.Partition) func(core.Partition, core.Segment) bool {
		return func(p core.Partition, _ core.Segment) bool { return p == want }
	}
	present, absent := m.NewSearch(in(first)), m.NewSearch(in(second))
	if found, known := present.Find(); found || known {
		t.Errorf("before the catalog is loaded: got found=%t, known=%t", found, known)
	}
	w.tiered = true
	w.must(w.refresh())
	m.wantComplete(first, 0)
	m.wantComplete(second, 0)
	w.must(m.Append(w.ctx, catalogCopied(first, 0)...))
	if found, known := present.Find(); !found || !known {
		t.Errorf("got found=%t, known=%t for an existing segment", found, known)
	}
	w.await("all metadata partitions to load", func() bool {
		found, known := absent.Find()
		return known && !found
	})
}
