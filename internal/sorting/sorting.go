// Package sorting sorts slices that are short or rarely sorted.
//
// The sort functions in package slices are instantiated for each element type, which adds 13 KB to the binary each time. The functions here produce
// the same order with one copy of the code, but take up to twice as long. Code that sorts per record, or per partition of a large cluster, should use
// package slices.
package sorting

import (
	"iter"
	"slices"
	"sort"
)

// By is equivalent to slices.SortFunc.
func By[S ~[]E, E any](all S, compare func(a, b E) int) {
	sort.Slice(all, func(i, j int) bool { return compare(all[i], all[j]) < 0 })
}

// Stably is equivalent to slices.SortStableFunc.
func Stably[S ~[]E, E any](all S, compare func(a, b E) int) {
	sort.SliceStable(all, func(i, j int) bool { return compare(all[i], all[j]) < 0 })
}

// Collect is equivalent to slices.SortedFunc.
func Collect[E any](seq iter.Seq[E], compare func(a, b E) int) []E {
	all := slices.Collect(seq)
	By(all, compare)
	return all
}
