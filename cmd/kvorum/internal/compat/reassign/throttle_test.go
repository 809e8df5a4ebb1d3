package reassign

import (
	"slices"
	"testing"
)

// TestThrottleList checks that a replica list that is too long for a config value becomes the wildcard.
func TestThrottleList(t *testing.T) {
	if got := throttleList([]string{"1:2", "0:1"}); got != "0:1,1:2" {
		t.Error(got)
	}
	if got := throttleList(slices.Repeat([]string{"1000:1"}, 5000)); got != "*" {
		t.Errorf("%.100s", got)
	}
}
