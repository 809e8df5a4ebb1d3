package core

import (
	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// When tiered storage is disabled, the records on the leader's disk are retained and all earlier records are deleted (KIP-950). Another replica may have
// fewer local records than that leader. These rules keep such a replica from causing a loss if it is elected.

// Peer describes the log of another replica of the partition.
type Peer struct {
	Broker kafka.BrokerID
	// Kvorum is false for an Apache Kafka broker, which never fetches the records before its first segment.
	Kvorum bool
	// Responded is false if the remaining fields are unknown.
	Responded                 bool
	LogStart, LocalStart, End kafka.Offset
	// Tiered is true if the replica still uses remote segments, and may therefore delete local ones.
	Tiered bool
	// Defaults is nil unless the broker has reported its retention defaults.
	Defaults *deletion.Defaults
}

// UntieredStart returns the log start offset for a leader that was not the leader when tiered storage was disabled, or that does not know whether it was.
// The offset is the lowest local start offset of all replicas, because the earlier leader is among them. A replica counts only if its log reaches the
// leader's local log, because it could otherwise never become the leader. ok is false until every replica has responded.
func UntieredStart(localStart kafka.Offset, peers []Peer) (start kafka.Offset, ok bool) {
	if planted.Is(planted.SkipOtherReplicasPrefix) {
		return localStart, true
	}
	start = localStart
	for _, p := range peers {
		if !p.Responded {
			return kafka.NoOffset, false
		}
		if p.End >= localStart {
			start = min(start, p.LocalStart)
		}
	}
	return start, true
}

// DependsOnRemote returns the replicas that may still need remote segments.
func DependsOnRemote(peers []Peer) (brokers []kafka.BrokerID) {
	for _, p := range peers {
		if p.Kvorum && (!p.Responded || p.Tiered || p.LocalStart > p.LogStart) && !planted.Is(planted.DiscardBeforeFollowersCopy) {
			brokers = append(brokers, p.Broker)
		}
	}
	return brokers
}
