package errcode

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestLongInputIsShortenedBeforeItIsQuoted(t *testing.T) {
	type action string
	long := strings.Repeat("\x00€", 2<<20)
	for _, arg := range []any{long, action(long), []byte(long), slices.Repeat([]string{long[:400]}, 20_000), errors.New(long[:20_000])} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		m := New(InvalidRequest, "action %q is not supported", arg).Message
		runtime.ReadMemStats(&after)
		if len(m) > MaxMessageBytes || !utf8.ValidString(m) || !strings.Contains(m, "[...]") || !strings.HasSuffix(m, " is not supported") {
			t.Errorf("%T: the message has %d bytes: %.50q", arg, len(m), m)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > 1<<20 {
			t.Errorf("%T: formatting allocated %d bytes", arg, used)
		}
	}
	if _, m := From(&Error{Code: InvalidRequest, Message: long}); len(*m) > MaxMessageBytes {
		t.Errorf("a response has a message of %d bytes", len(*m))
	}
}
