// Package recovery has the rules by which brokers take part when a new quorum is begun in the
// place of one whose majority is lost (docs/internals/design/0011-lost-majority.md): what they promise, and
// to whom. broker/metadata keeps the promise, and package admin asks for it.
package recovery

import (
	"fmt"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

const (
	// Jump is how far above everything that was heard of a new quorum begins: its offsets and
	// its epochs. No counter grows by more than one with a record, and no quorum elects a million times.
	Jump = 1 << 20
	// MinSilence is for how long no controller may have answered a broker that gives a promise:
	// many times what a failover takes.
	MinSilence = 10 * time.Second
	// maxGivenUp bounds what is remembered of recoveries that were given up; the newest count.
	maxGivenUp = 16
)

// Begin is the offset at which the log of a recovery begins whose copy ends at end. Controllers of two
// recoveries tell each other by it: they compare it before they form a quorum.
func Begin(end kafka.Offset, recovery kafka.UUID) kafka.Offset {
	if planted.Is(planted.ContinueAtTheEnd) {
		return end
	}
	return end + Jump + kafka.Offset(recovery[0])<<8 + kafka.Offset(recovery[1])
}

// Promise is what a broker has promised, and what it keeps in mind of earlier promises.
type Promise struct {
	// Recovery is whom it was given to, zero for nobody.
	Recovery kafka.UUID `json:"recovery,omitzero"`
	// Epoch is the last one before those of the new quorum. Until that has come, no controller of an
	// older one is followed, and nothing is taken from other brokers: the copy stands still.
	Epoch kafka.LeaderEpoch `json:"epoch,omitempty"`
	// GivenUp are the epochs of recoveries that were given up. If their controllers start all the
	// same, they are not followed.
	GivenUp []kafka.LeaderEpoch `json:"given_up,omitempty"`
}

// Held reports whether somebody has the promise.
func (p Promise) Held() bool { return !p.Recovery.IsZero() }

// Refuses reports whether the metadata log of a quorum in this epoch is not to be followed.
func (p Promise) Refuses(epoch kafka.LeaderEpoch) bool {
	if planted.Is(planted.FollowTheLost) {
		return false
	}
	return p.Held() && epoch < p.Epoch || !planted.Is(planted.ForgetGivenUp) && slices.ContainsFunc(p.GivenUp, func(g kafka.LeaderEpoch) bool {
		return epoch >= g && int64(epoch) <= int64(g)+Jump
	})
}

// Highest is the highest epoch that anybody may use who is refused, or who has the promise.
func (p Promise) Highest() kafka.LeaderEpoch {
	highest := p.Epoch
	for _, g := range p.GivenUp {
		highest = max(highest, g+Jump)
	}
	return highest
}

// Give promises something to a recovery. heard is the highest epoch that the broker has heard of,
// silent how long no controller has answered it. The same one may ask again.
func (p Promise) Give(recovery kafka.UUID, epoch, heard kafka.LeaderEpoch, silent time.Duration) (Promise, error) {
	switch {
	case p.Held() && p.Recovery == recovery && p.Epoch == epoch:
		return p, nil
	case p.Held() && !planted.Is(planted.PromiseToAll):
		return p, fmt.Errorf("it takes part in recovery %s: only one can go on, and the other has to be given up", p.Recovery)
	case recovery.IsZero() || epoch <= max(heard, p.Highest()):
		return p, fmt.Errorf("recovery %s begins after epoch %d, and epoch %d was heard of", recovery, epoch, max(heard, p.Highest()))
	case silent < MinSilence:
		return p, fmt.Errorf("a controller has answered it %v ago: wait for %v, if it is gone for good", silent.Round(time.Millisecond), MinSilence)
	}
	return Promise{Recovery: recovery, Epoch: epoch, GivenUp: p.GivenUp}, nil
}

// Release ends the promise to a recovery that was given up. Controllers of before are followed again.
func (p Promise) Release(recovery kafka.UUID) (Promise, error) {
	if !p.Held() {
		return p, nil
	}
	if p.Recovery != recovery {
		return p, fmt.Errorf("it takes part in recovery %s, not in %s", p.Recovery, recovery)
	}
	given := append(slices.Clone(p.GivenUp), p.Epoch)
	return Promise{GivenUp: given[max(0, len(given)-maxGivenUp):]}, nil
}

// Reached is the promise when the log's last record, or its snapshot, is of an epoch: it is kept
// once the new quorum's log is here.
func (p Promise) Reached(epoch kafka.LeaderEpoch) Promise {
	if p.Held() && epoch >= p.Epoch {
		return Promise{GivenUp: p.GivenUp}
	}
	return p
}
