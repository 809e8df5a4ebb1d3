package config

import "time"

// Heartbeat configures the heartbeat interval that the coordinator assigns to the members of one group type.
type Heartbeat struct {
	// Interval is group.<kind>.heartbeat.interval.ms. The coordinator may assign a shorter interval, but not one below Min. Min equals Interval if
	// the operator set the interval explicitly. Otherwise it is group.<kind>.min.heartbeat.interval.ms (at most Interval) if that is set, and 0 if
	// neither is set.
	Interval, Min time.Duration
}

// heartbeat reads the heartbeat configs of one group type.
func (p *nodeParser) heartbeat(kind string) Heartbeat {
	interval, bound := "group."+kind+".heartbeat.interval.ms", "group."+kind+".min.heartbeat.interval.ms"
	h := Heartbeat{Interval: p.millis(interval)}
	switch {
	case p.set(interval):
		h.Min = h.Interval
	case p.set(bound):
		h.Min = min(p.millis(bound), h.Interval)
	}
	return h
}
