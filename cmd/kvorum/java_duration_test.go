package main_test

import (
	"math"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/compat/java"
)

func TestMillisDoesNotOverflow(t *testing.T) {
	if forever, unset := java.Millis(math.MaxInt64), java.Millis(-1); forever < 1e6*time.Hour || unset != -time.Millisecond {
		t.Errorf("got %v and %v", forever, unset)
	}
}
