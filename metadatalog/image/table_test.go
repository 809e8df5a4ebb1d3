package image

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"
	"weak"
)

// TestTableIsAMap applies the same changes to tables and maps, and checks that editing a copy leaves the original table unchanged.
func TestTableIsAMap(t *testing.T) {
	type version struct {
		table table[int, *int]
		want  map[int]*int
	}
	for seed := range uint64(4) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		versions := []version{{newTable[int, *int](cmp.Compare[int]), map[int]*int{}}}
		for len(versions) < 60 {
			from := versions[max(0, len(versions)-1-rnd.IntN(3))]
			next := version{from.table.edit(), maps.Clone(from.want)}
			shrinks := len(versions) > 30 // so that merges propagate up to the root
			for range rnd.IntN(100) {
				key := rnd.IntN(600)
				if rnd.IntN(10) < 3 == shrinks {
					next.table.set(key, &key)
					next.want[key] = &key
				} else {
					next.table.delete(key)
					delete(next.want, key)
				}
			}
			versions = append(versions, next)
		}
		for i, v := range versions {
			checkTable(t, v.table, v.want)
			checkZip(t, v.table, versions[i/2].table)
		}
	}
}

func checkTable(t *testing.T, have table[int, *int], want map[int]*int) {
	t.Helper()
	keys := slices.Sorted(maps.Keys(want))
	var values []*int
	for _, key := range keys {
		values = append(values, want[key])
	}
	if got := slices.Collect(have.all()); !slices.Equal(got, values) || have.len() != len(want) {
		t.Fatalf("got %d values and length %d, want %d", len(got), have.len(), len(want))
	}
	for key := range 600 {
		if have.get(key) != want[key] {
			t.Fatalf("wrong value for key %d", key)
		}
		after, _ := slices.BinarySearch(keys, key)
		for v := range have.from(key) {
			if v != values[after] {
				t.Fatalf("from(%d) starts at %d", key, *v)
			}
			break
		}
	}
	checkNode(t, have.(*tree[int, *int]).root, true)
}

// checkNode verifies the B-tree invariants of a subtree and returns its height.
func checkNode(t *testing.T, n *node[int, *int], root bool) int {
	t.Helper()
	if size := len(n.entries); size > maxEntries || size < minEntries && !root {
		t.Fatalf("invalid node size: %d entries", size)
	}
	if n.children == nil {
		return 1
	}
	if len(n.children) != len(n.entries)+1 {
		t.Fatalf("node has %d children for %d entries", len(n.children), len(n.entries))
	}
	depth := checkNode(t, n.children[0], false)
	for _, c := range n.children[1:] {
		if checkNode(t, c, false) != depth {
			t.Fatal("leaves are at different depths")
		}
	}
	return depth + 1
}

func checkZip(t *testing.T, a, b table[int, *int]) {
	t.Helper()
	var inA, inB []*int
	last := -1
	for x, y := range a.zip(b) {
		key := cmp.Or(x, y)
		if x != nil && y != nil && *x != *y || *key <= last {
			t.Fatalf("after key %d, zip yielded key %d mismatched or out of order", last, *key)
		}
		if last = *key; x != nil {
			inA = append(inA, x)
		}
		if y != nil {
			inB = append(inB, y)
		}
	}
	if !slices.Equal(inA, slices.Collect(a.all())) || !slices.Equal(inB, slices.Collect(b.all())) {
		t.Fatal("zip and all yield different values")
	}
}

// TestTableHoldsNoOldValues checks that replaced values can be garbage collected once the old table is unreachable.
func TestTableHoldsNoOldValues(t *testing.T) {
	type value [4]int // smaller objects share an allocation and could keep each other alive
	const keys, changed = 1000, 500
	now, old := func() (table[int, *value], []weak.Pointer[value]) {
		first := newTable[int, *value](cmp.Compare[int]).edit()
		var old []weak.Pointer[value]
		for key := range keys {
			v := new(value)
			first.set(key, v)
			old = append(old, weak.Make(v))
		}
		next := first.edit()
		for key := range changed {
			next.set(key, new(value))
		}
		return next, old[:changed]
	}()
	held := func(p weak.Pointer[value]) bool { return p.Value() != nil }
	for deadline := time.Now().Add(20 * time.Second); slices.ContainsFunc(old, held); {
		if time.Now().After(deadline) {
			t.Fatalf("the old value of key %d is still reachable", slices.IndexFunc(old, held))
		}
		runtime.GC()
	}
	runtime.KeepAlive(now)
}
