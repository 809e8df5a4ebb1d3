package testleak

import (
	"testing"
	"time"
)

// TestLateExitIsNotALeak checks that a blocked goroutine is reported, but one that exits late is not.
func TestLateExitIsNotALeak(t *testing.T) {
	end := make(chan struct{})
	go func() { <-end }()
	if find(1) == nil {
		t.Error("a blocked goroutine was not reported")
	}
	time.AfterFunc(time.Second, func() { close(end) })
	if err := Find(); err != nil {
		t.Error(err)
	}
}
