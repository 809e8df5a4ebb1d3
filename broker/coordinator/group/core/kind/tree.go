package kind

import (
	"strings"

	"github.com/tidwall/btree"
)

// Tree is a sorted copy-on-write map that can be copied in constant time.
//
// It is an interface because group state appears in the signatures of other packages. If btree's type were visible there, Go would compile all of
// btree in each of those packages, once per value type.
type Tree[V any] interface {
	Get(key string) (V, bool)
	// Find returns the zero value for an absent key.
	Find(key string) V
	Has(key string) bool
	GetAt(index int) (key string, value V, ok bool)
	Len() int
	Keys() []string
	Values() []V
	// Scan iterates over all entries, and Ascend iterates from pivot. Both stop when f returns false.
	Scan(f func(key string, value V) bool)
	Ascend(pivot string, f func(key string, value V) bool)
	Set(key string, value V) (old V, replaced bool)
	Delete(key string) (old V, had bool)
	Clear()
	Copied() Tree[V]
}

// SortedTree is the only implementation of Tree. Its zero value is an empty tree.
type SortedTree[V any] struct{ btree.Map[string, V] }

// NewTree returns an empty Tree.
//
//go:noinline
func NewTree[V any]() Tree[V] { return new(SortedTree[V]) }

// Find implements Tree.
func (t *SortedTree[V]) Find(key string) V {
	v, _ := t.Get(key)
	return v
}

// Has implements Tree.
func (t *SortedTree[V]) Has(key string) bool {
	_, ok := t.Get(key)
	return ok
}

// Copied implements Tree.
func (t *SortedTree[V]) Copied() Tree[V] { return new(SortedTree[V]).CopyOf(t) }

// CopyOf sets t to a copy of from and returns t.
func (t *SortedTree[V]) CopyOf(from Tree[V]) Tree[V] {
	t.Map = *from.(*SortedTree[V]).Copy()
	return t
}

// HasPrefix reports whether any key starts with prefix.
func HasPrefix[V any](t Tree[V], prefix string) (found bool) {
	t.Ascend(prefix, func(key string, _ V) bool {
		found = strings.HasPrefix(key, prefix)
		return false
	})
	return found
}

// Count adjusts the counter for key, and deletes it when it drops to zero.
func Count(counts Tree[int], key string, by int) {
	if n := counts.Find(key) + by; n <= 0 {
		counts.Delete(key)
	} else {
		counts.Set(key, n)
	}
}
