// Package quorumrecovery defines how brokers take part in a quorum recovery, which starts a new quorum to replace one that has lost its majority
// (docs/internals/design/0011-lost-majority.md). It specifies what a recovery promise guarantees and which recovery may obtain it. broker/metadata
// stores and enforces the promise, and package admin requests it.
//
//kvorum:pure
package quorumrecovery

import (
	"fmt"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

const (
	// Jump is the distance by which a new quorum's offsets and epochs start above the highest known values. It is large enough because no counter grows
	// by more than one per record, and no quorum holds a million elections.
	Jump = 1 << 20
	// MinSilence is how long a broker must have had no response from a controller before it makes a promise. It is several times longer than a failover.
	MinSilence = 10 * time.Second
	// maxAborted limits the number of aborted recoveries that a broker remembers. The latest ones are kept.
	maxAborted = 16
)

// JumpsBetween returns the number of jumps that lead from one epoch to a later one. It rounds, because a jump can start from an older copy.
func JumpsBetween(from, to kafka.LeaderEpoch) int32 {
	return int32(max(0, int64(to)-int64(from)+Jump/2) / Jump)
}

// Begin returns the start offset of the new log for a recovery whose metadata copy ends at end. The offset depends on the recovery ID. Controllers
// compare it before they form a quorum, so the controllers of two recoveries can tell each other apart.
func Begin(end kafka.Offset, recovery kafka.UUID) kafka.Offset {
	if planted.Is(planted.ContinueAtTheEnd) {
		return end
	}
	return end + Jump + kafka.Offset(recovery[0])<<8 + kafka.Offset(recovery[1])
}

// Promise is a broker's current recovery promise, together with the record of its earlier promises.
type Promise struct {
	// Recovery is the ID of the recovery that holds the promise, or zero if there is none.
	Recovery kafka.UUID `json:"recovery,omitzero"`
	// Epoch is the last epoch before the new quorum's epochs. Until its log reaches Epoch, the broker follows no controller with an older epoch and
	// fetches nothing from other brokers, so its copy of the metadata log does not change.
	Epoch kafka.LeaderEpoch `json:"epoch,omitempty"`
	// GivenUp holds the epochs of aborted recoveries. If the controllers of such a recovery start anyway, the broker does not follow them.
	GivenUp []kafka.LeaderEpoch `json:"given_up,omitempty"`
}

// Held reports whether a recovery holds the promise.
func (p Promise) Held() bool { return !p.Recovery.IsZero() }

// Rejects reports whether the broker must not follow the metadata log of a quorum at this epoch.
func (p Promise) Rejects(epoch kafka.LeaderEpoch) bool {
	if planted.Is(planted.FollowAbandonedQuorum) {
		return false
	}
	return p.Held() && epoch < p.Epoch || !planted.Is(planted.FollowAbortedRecovery) && slices.ContainsFunc(p.GivenUp, func(g kafka.LeaderEpoch) bool {
		return epoch >= g && int64(epoch) <= int64(g)+Jump
	})
}

// Highest returns the highest epoch that is reserved by an aborted recovery or by the recovery that holds the promise.
func (p Promise) Highest() kafka.LeaderEpoch {
	highest := p.Epoch
	for _, g := range p.GivenUp {
		highest = max(highest, g+Jump)
	}
	return highest
}

// Grant makes a promise to a recovery. highestSeen is the highest epoch that the broker has seen, and silent is the time since a controller last
// responded to the broker. Repeating the same request is harmless.
func (p Promise) Grant(recovery kafka.UUID, epoch, highestSeen kafka.LeaderEpoch, silent time.Duration) (Promise, error) {
	switch {
	case p.Held() && p.Recovery == recovery && p.Epoch == epoch:
		return p, nil
	case p.Held() && !planted.Is(planted.PromiseToAll):
		return p, fmt.Errorf("the broker is already part of recovery %s; only one recovery can proceed, so abort the other", p.Recovery)
	case recovery.IsZero() || epoch <= max(highestSeen, p.Highest()):
		return p, fmt.Errorf("recovery %s starts after epoch %d, but the broker has already seen epoch %d", recovery, epoch, max(highestSeen, p.Highest()))
	case silent < MinSilence:
		return p,
			fmt.Errorf("a controller responded to the broker %v ago; if the controller is permanently lost, wait for %v", silent.Round(time.Millisecond), MinSilence)
	}
	return Promise{Recovery: recovery, Epoch: epoch, GivenUp: p.GivenUp}, nil
}

// Release withdraws the promise to an aborted recovery. The broker then follows the previous controllers again.
func (p Promise) Release(recovery kafka.UUID) (Promise, error) {
	if !p.Held() {
		return p, nil
	}
	if p.Recovery != recovery {
		return p, fmt.Errorf("the broker is part of recovery %s, not %s", p.Recovery, recovery)
	}
	given := append(slices.Clone(p.GivenUp), p.Epoch)
	return Promise{GivenUp: given[max(0, len(given)-maxAborted):]}, nil
}

// Reached returns the promise as it stands when the log's last record, or its snapshot, has the given epoch. The promise is fulfilled, and cleared,
// once the broker has the new quorum's log.
func (p Promise) Reached(epoch kafka.LeaderEpoch) Promise {
	if p.Held() && epoch >= p.Epoch {
		return Promise{GivenUp: p.GivenUp}
	}
	return p
}
