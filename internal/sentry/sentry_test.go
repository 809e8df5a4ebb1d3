package sentry

import "testing"

// TestNothingIsReported checks that an event can be built as usual but is not sent.
func TestNothingIsReported(t *testing.T) {
	e := NewEvent()
	e.Tags["report_type"], e.Extra["error types"] = "error", "*errors.errorString"
	if id := CaptureEvent(e); id != nil {
		t.Errorf("reported as %s", *id)
	}
}
