package java

import (
	"math"
	"testing"
	"time"
)

func TestMillisDoesNotOverflow(t *testing.T) {
	if forever, unset := Millis(math.MaxInt64), Millis(-1); forever < 1e6*time.Hour || unset != -time.Millisecond {
		t.Errorf("got %v and %v", forever, unset)
	}
}
