package rules

import (
	"bytes"
	"math"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
)

// Decision is the result of applying a command.
type Decision struct {
	Accepted bool
	// State is the next state. It changes only if a Claim, RaiseBase or RaiseLevel was accepted.
	State State
	// Batches holds the batches to append to the log, or nil. For an Append they alias the command. For a Claim they are a copy.
	Batches []byte
}

// Apply applies the next command in Raft log order. end is the exclusive end offset of the metadata log with the epoch of its last batch. The epoch
// is ignored if the log is empty. An error means that the command enables rules that this binary does not implement, and the caller must stop.
func Apply(s State, end kafka.EpochOffset, c Command) (Decision, error) {
	if end.Offset == 0 {
		end.Epoch = kafka.NoEpoch // an empty log may start in any epoch
	}
	switch c.Kind {
	case Append:
		return s.append(end.Offset, c), nil
	case Claim:
		return s.claim(end, c), nil
	case RaiseBase:
		return s.raiseBase(c.Epoch), nil
	default:
		return s.raiseLevel(c.Level)
	}
}

func (s State) rejected() Decision { return Decision{State: s} }

// append accepts a leader's batches only if its epoch is still current and the log ends at the expected offset. These two conditions make it safe to
// retry a command whose outcome is unknown, because at most one copy can be accepted.
func (s State) append(end kafka.Offset, c Command) Decision {
	if planted.Is(planted.StaleControllerCommits) {
		c.Batches, c.Base = moved(c.Batches, end, c.Epoch), end
	}
	if c.Epoch != s.Epoch || c.Base != end || !contiguous(c.Batches, c.Base, c.Epoch) {
		return s.rejected()
	}
	return Decision{Accepted: true, State: s, Batches: c.Batches}
}

// contiguous reports whether batches can be stored: they must be complete, intact, in one epoch, and contiguous from base. The store performs the
// same checks, but a failure there would stop every controller at the same command. Checking here rejects the command instead.
func contiguous(batches []byte, base kafka.Offset, epoch kafka.LeaderEpoch) bool {
	if len(batches) == 0 {
		return false
	}
	for v, err := range batch.All(batches) {
		if err != nil || v.BaseOffset() != base || v.Epoch() != epoch || v.Size() > batch.MaxMetadataSize || v.CheckCRC() != nil {
			return false
		}
		base = v.EndOffset()
	}
	return true
}

// moved returns a copy of batches, rewritten to start at base in the given epoch.
func moved(batches []byte, base kafka.Offset, epoch kafka.LeaderEpoch) []byte {
	batches = bytes.Clone(batches)
	for v, err := range batch.All(batches) {
		if err != nil {
			break
		}
		batch.Restamp(v, base, epoch)
		base = v.EndOffset()
	}
	return batches
}

// claim makes a node the leader of epoch base + term. A new leader requires an epoch greater than the current one. Repeating the current leader's
// claim succeeds and changes nothing.
func (s State) claim(end kafka.EpochOffset, c Command) Decision {
	if c.Term > math.MaxInt32-uint64(s.Base) || c.Node < 0 {
		return s.rejected()
	}
	epoch := s.Base + kafka.LeaderEpoch(c.Term)
	if epoch == s.Epoch && c.Node == s.Leader && c.Directory == s.Directory {
		return Decision{Accepted: true, State: s}
	}
	if planted.Is(planted.AnyTermClaims) {
		epoch = max(epoch, end.Epoch)
	} else if epoch <= s.Epoch || epoch <= end.Epoch {
		return s.rejected()
	}
	control := c.Batches
	if end.Offset == 0 {
		control = c.BatchIfEmpty
	}
	stamped, ok := stamp(control, end.Offset, epoch)
	if !ok {
		return s.rejected()
	}
	s.Epoch, s.Leader, s.Directory, s.Claim = epoch, c.Node, c.Directory, end.Offset
	return Decision{Accepted: true, State: s, Batches: stamped}
}

// stamp returns a copy of one control batch with the given base offset and epoch. The command belongs to the Raft log and must not be modified.
func stamp(control []byte, end kafka.Offset, epoch kafka.LeaderEpoch) ([]byte, bool) {
	v, rest, err := batch.Next(bytes.Clone(control))
	if err != nil || len(rest) > 0 || !v.Control() || v.CheckCRC() != nil {
		return nil, false
	}
	batch.Restamp(v, end, epoch)
	return v, true
}

func (s State) raiseBase(base kafka.LeaderEpoch) Decision {
	if base <= s.Base {
		return s.rejected()
	}
	s.Base = base
	return Decision{Accepted: true, State: s}
}

// raiseLevel switches to the rules of a higher level. A binary that does not implement them stops here, before it can apply a command under the wrong
// rules.
func (s State) raiseLevel(level uint32) (Decision, error) {
	if level <= s.Level {
		return s.rejected(), nil
	}
	if level > Level {
		return Decision{}, levelTooNew(level)
	}
	s.Level = level
	return Decision{Accepted: true, State: s}, nil
}
