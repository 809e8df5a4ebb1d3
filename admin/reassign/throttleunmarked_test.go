package reassign

import (
	"slices"
	"testing"
)

// TestThrottleList checks that a replica list that is too long for a config value becomes the wildcard.
func TestThrottleList(t *testing.T) {
	if got := throttleList([]listed{{partition: 1, broker: "2"}, {partition: 0, broker: "1"}}); got != "0:1,1:2" {
		t.Error(got)
	}
	if got := throttleList(slices.Repeat([]listed{{partition: 1000, broker: "1"}}, 5000)); got != "*" {
		t.Errorf("%.100s", got)
	}
}
