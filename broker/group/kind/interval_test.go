package kind

import "testing"

func TestIntervalGrowsWithMemberCount(t *testing.T) {
	for _, c := range []struct {
		what    string
		pace    Pace
		members int
		want    int32
	}{
		{"few members", Paces, 1, 1000},
		{"1,000 members", Paces, 1000, 1000},
		{"1,001 members", Paces, 1001, 2000},
		{"10,000 members", Paces, 10_000, 5000},
		{"huge member count", Paces, 1 << 62, 5000},
		{"configured interval", Pace{MostMs: 5000, LeastMs: 5000}, 1, 5000},
		{"configured interval below the default minimum", Pace{MostMs: 100, LeastMs: 100}, 10_000, 100},
		{"configured minimum", Pace{MostMs: 5000, LeastMs: 3000}, 1, 3000},
	} {
		if got := c.pace.Ms(c.members); got != c.want {
			t.Errorf("%s: got %d ms, want %d", c.what, got, c.want)
		}
	}
}

// The heartbeat rate of reconciled members stays within the limit until the interval reaches Apache Kafka's default.
func TestHeartbeatRateIsLimited(t *testing.T) {
	for members := 1; members <= 20_000; members++ {
		ms := Paces.Ms(members)
		if rate := float64(members) * 1000 / float64(ms); rate > maxHeartbeatsPerSecond && ms < Paces.MostMs {
			t.Fatalf("%d members send %.0f heartbeats per second at an interval of %d ms", members, rate, ms)
		}
	}
}
