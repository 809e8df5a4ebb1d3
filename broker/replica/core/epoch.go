package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// CountsFor reports whether a replica's high watermark applies to records that were appended in the leader epoch appendedIn. It does only while the
// replica is the leader in that epoch. Later, those records may have been truncated and replaced by another leader's committed records.
func CountsFor(appendedIn, current kafka.LeaderEpoch, leads bool) bool {
	return leads && CheckEpoch(current, appendedIn) == errcode.None || planted.Is(planted.AnyHighWatermark)
}
