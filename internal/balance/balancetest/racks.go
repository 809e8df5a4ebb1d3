package balancetest

import "math"

// LargestShare returns the largest number of replicas in one rack.
func LargestShare[ID any](replicas []ID, rackOf func(ID) string) (largest int) {
	counts := map[string]int{}
	for _, id := range replicas {
		counts[rackOf(id)]++
		largest = max(largest, counts[rackOf(id)])
	}
	return largest
}

// LeastLargestShare returns the lowest LargestShare of the fixed replicas together with n of the candidates, or math.MaxInt if there are too few
// candidates. It tries every choice, so that it has nothing in common with the planners that it checks.
func LeastLargestShare[ID any](fixed, candidates []ID, n int, rackOf func(ID) string) int {
	if n <= 0 {
		return LargestShare(fixed, rackOf)
	}
	least := math.MaxInt
	for i, id := range candidates {
		least = min(least, LeastLargestShare(append(fixed[:len(fixed):len(fixed)], id), candidates[i+1:], n-1, rackOf))
	}
	return least
}
