package sorting

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestOrderMatchesSlices checks that the order matches package slices even for equal elements, so that callers can switch between the two.
func TestOrderMatchesSlices(t *testing.T) {
	byTens := func(a, b int) int { return cmp.Compare(a/10, b/10) }
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfN(rapid.IntRange(0, 99), 0, 200).Draw(t, "all")
		if got, want := Collect(slices.Values(all), byTens), slices.SortedFunc(slices.Values(all), byTens); !slices.Equal(got, want) {
			t.Errorf("Collect: got %v, want %v", got, want)
		}
		want := slices.SortedStableFunc(slices.Values(all), byTens)
		if Stably(all, byTens); !slices.Equal(all, want) {
			t.Errorf("Stably: got %v, want %v", all, want)
		}
	})
}
