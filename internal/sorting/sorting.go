// Package sorting sorts lists that are short, or sorted seldom.
//
// The functions of package slices are compiled anew for each type of element, which makes the binary 13 KB larger each time.
// These give the same order by one copy of the code, in up to twice the time: what is sorted for each record, or for each
// of very many partitions, stays with slices.
package sorting

import (
	"iter"
	"slices"
	"sort"
)

// By is slices.SortFunc.
func By[S ~[]E, E any](all S, compare func(a, b E) int) {
	sort.Slice(all, func(i, j int) bool { return compare(all[i], all[j]) < 0 })
}

// Stably is slices.SortStableFunc.
func Stably[S ~[]E, E any](all S, compare func(a, b E) int) {
	sort.SliceStable(all, func(i, j int) bool { return compare(all[i], all[j]) < 0 })
}

// Collect is slices.SortedFunc.
func Collect[E any](seq iter.Seq[E], compare func(a, b E) int) []E {
	all := slices.Collect(seq)
	By(all, compare)
	return all
}
