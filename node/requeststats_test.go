package node

import (
	"math"
	"testing"
	"time"

	"kvorum/listener"
	"kvorum/listener/meter"
	"kvorum/protocol"
)

// TestRequestStats checks that the statistics for the console's charts count all requests and record Produce latency.
func TestRequestStats(t *testing.T) {
	m := meter.New()
	if s := requestStats(m); s.Requests != 0 || len(s.Writes) != 0 {
		t.Errorf("before the first request: %+v", s)
	}
	for range 3 {
		m.Events().Served(listener.Served{Key: protocol.KeyProduce, Handled: time.Millisecond})
	}
	m.Events().Served(listener.Served{Key: protocol.KeyAPIVersions, Handled: time.Second})
	s := requestStats(m)
	if s.Requests != 4 || s.Writes[math.Inf(1)] != 3 || s.Writes[0.000_512] != 0 || s.Writes[0.001_024] != 3 {
		t.Errorf("%+v", s)
	}
}
