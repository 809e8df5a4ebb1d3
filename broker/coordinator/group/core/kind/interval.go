package kind

// HeartbeatInterval holds the bounds of the heartbeat interval for one group type. Members learn of group changes only from heartbeat responses, so a partition
// that moves between members is not consumed until their next heartbeats.
type HeartbeatInterval struct {
	// MaxMs is group.<kind>.heartbeat.interval.ms.
	MaxMs int32
	// MinMs is the interval that is used while few members send heartbeats. If the operator has set the heartbeat interval explicitly, MinMs equals
	// MaxMs, so that the configured value applies.
	MinMs int32
}

// DefaultHeartbeatInterval ranges from Apache Kafka's default interval down to the shortest interval that clients handle well. librdkafka reconnects
// if a heartbeat gets no response within the interval, and franz-go's share consumer does not accept a shorter interval.
var DefaultHeartbeatInterval = HeartbeatInterval{MaxMs: 5_000, MinMs: 1_000}

// maxHeartbeatsPerSecond is the heartbeat rate limit for the members that share an interval. 2,000 heartbeats per second use about a quarter of a CPU core.
const maxHeartbeatsPerSecond = 1000

// Ms returns the interval for the given number of members that share it. The interval changes in whole seconds, because the Java client logs every
// change.
func (p HeartbeatInterval) Ms(members int) int32 {
	seconds := (int64(members) + maxHeartbeatsPerSecond - 1) / maxHeartbeatsPerSecond
	return int32(min(max(seconds*1000, int64(p.MinMs)), int64(p.MaxMs)))
}

// HeartbeatMs returns the heartbeat interval for a member. key is the group config that overrides the interval. members is the size of the group.
// waiting is the number of members that are waiting for the same thing as this member, or 0 if this member is fully reconciled, as most members are.
func (t *Turn) HeartbeatMs(key string, p HeartbeatInterval, members, waiting int) int32 {
	if own := t.Int(key, 0); own > 0 {
		return own
	}
	if waiting > 0 {
		return p.Ms(waiting)
	}
	return p.Ms(max(t.TotalMembers, members)) // the group may have grown since the last count
}
