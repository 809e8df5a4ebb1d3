package migration

import (
	"fmt"
	"strings"
	"time"
)

// A skew of blockerClockSkew or more indicates a host without time synchronization. Such a host retains records for too long or too short a time and
// expires tokens at the wrong time, and its logs cannot be correlated with other hosts' logs during a migration. A skew below noteClockSkew can be
// explained by the latency of the registration.
const (
	noteClockSkew    = 2 * time.Second
	blockerClockSkew = 30 * time.Second
)

// checkClocks compares the timestamp that each broker wrote when it registered with the creation time that ZooKeeper recorded. Both are in the
// broker's znode, so no request is needed.
func checkClocks(f *Facts) []Finding {
	var notes, stops []string
	for _, b := range f.Snapshot.Brokers {
		if b.TimestampMs == 0 || b.CreatedMs == 0 {
			continue
		}
		off := time.Duration(b.TimestampMs-b.CreatedMs) * time.Millisecond
		text := fmt.Sprintf("broker %d by %v", b.ID, off)
		switch {
		case off.Abs() >= blockerClockSkew:
			stops = append(stops, text)
		case off.Abs() >= noteClockSkew:
			notes = append(notes, text)
		}
	}
	const clockAdvice = "synchronize the clocks, for example with NTP; a broker registers again when it restarts"
	var out []Finding
	if len(stops) > 0 {
		out = append(out, Finding{"clock", Blocker, "broker clocks differed from the ZooKeeper clock at registration: " + strings.Join(stops, ", "), clockAdvice})
	}
	if len(notes) > 0 {
		out = append(out, Finding{"clock", Note, "broker clocks differed from the ZooKeeper clock at registration: " + strings.Join(notes, ", "), clockAdvice})
	}
	return out
}
