package sorting

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestOrderIsThatOfSlices: also among elements that compare as equal, so that a caller can change from one to the other.
func TestOrderIsThatOfSlices(t *testing.T) {
	byTens := func(a, b int) int { return cmp.Compare(a/10, b/10) }
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfN(rapid.IntRange(0, 99), 0, 200).Draw(t, "all")
		if got, want := Collect(slices.Values(all), byTens), slices.SortedFunc(slices.Values(all), byTens); !slices.Equal(got, want) {
			t.Errorf("Collect gives %v, want %v", got, want)
		}
		want := slices.SortedStableFunc(slices.Values(all), byTens)
		if Stably(all, byTens); !slices.Equal(all, want) {
			t.Errorf("Stably gives %v, want %v", all, want)
		}
	})
}
