// Package testseeds selects the seeds of simulations and other randomized tests. The seeds are fixed unless the environment sets others.
package testseeds

import (
	"os"
	"strconv"
	"testing"
)

// Range returns the range of seeds to run: KVORUM_SEEDS seeds (default few) starting at KVORUM_SEED (default 0).
func Range(t testing.TB, few uint64) (first, n uint64) {
	t.Helper()
	n = few
	for name, to := range map[string]*uint64{"KVORUM_SEEDS": &n, "KVORUM_SEED": &first} {
		if text := os.Getenv(name); text != "" {
			v, err := strconv.ParseUint(text, 10, 63)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			*to = v
		}
	}
	return first, n
}
