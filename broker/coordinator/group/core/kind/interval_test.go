package kind

import "testing"

func TestIntervalGrowsWithMemberCount(t *testing.T) {
	for _, c := range []struct {
		what    string
		pace    HeartbeatInterval
		members int
		want    int32
	}{
		{"few members", DefaultHeartbeatInterval, 1, 1000},
		{"1,000 members", DefaultHeartbeatInterval, 1000, 1000},
		{"1,001 members", DefaultHeartbeatInterval, 1001, 2000},
		{"10,000 members", DefaultHeartbeatInterval, 10_000, 5000},
		{"huge member count", DefaultHeartbeatInterval, 1 << 62, 5000},
		{"configured interval", HeartbeatInterval{MaxMs: 5000, MinMs: 5000}, 1, 5000},
		{"configured interval below the default minimum", HeartbeatInterval{MaxMs: 100, MinMs: 100}, 10_000, 100},
		{"configured minimum", HeartbeatInterval{MaxMs: 5000, MinMs: 3000}, 1, 3000},
	} {
		if got := c.pace.Ms(c.members); got != c.want {
			t.Errorf("%s: got %d ms, want %d", c.what, got, c.want)
		}
	}
}

// The heartbeat rate of reconciled members stays within the limit until the interval reaches Apache Kafka's default.
func TestHeartbeatRateIsLimited(t *testing.T) {
	for members := 1; members <= 20_000; members++ {
		ms := DefaultHeartbeatInterval.Ms(members)
		if rate := float64(members) * 1000 / float64(ms); rate > maxHeartbeatsPerSecond && ms < DefaultHeartbeatInterval.MaxMs {
			t.Fatalf("%d members send %.0f heartbeats per second at an interval of %d ms", members, rate, ms)
		}
	}
}
