package mirror

import (
	"testing"

	"kvorum/protocol/mirror"
)

func TestExpectedDuration(t *testing.T) {
	for _, c := range []struct{ firstTopic, measured, limit, bytes, seconds int64 }{
		{900, 100, 0, 1000, 10},
		{900, 100, 30, 1000, 34},
		{900, 100, 500, 1000, 10},
		{900, 0, 500, 1000, 2},
		{900, 0, 0, 1000, -1},
		{-1, 100, 0, -1, -1},
	} {
		p := totalOf(mirror.Preflight{Topics: []mirror.PreflightTopic{{Bytes: c.firstTopic}, {Bytes: 100}}, BytesPerSecond: c.measured}, c.limit)
		if p.Bytes != c.bytes || p.ExpectedSeconds != c.seconds {
			t.Errorf("%+v: got %d bytes and %d seconds", c, p.Bytes, p.ExpectedSeconds)
		}
	}
}
