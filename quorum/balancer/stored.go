package balancer

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
)

// move is a stored move with its partition.
type move = statetable.Entry[statetable.Partition, balancerstate.Move]

// stored holds the balancer's decoded entries. Its fields are replaced and never modified, so a copy can be read off the loop.
type stored struct {
	pauses        statetable.Contents[string, balancerstate.Pause]
	maintenance   statetable.Contents[kafka.BrokerID, balancerstate.Maintenance]
	decommissions statetable.Contents[kafka.BrokerID, balancerstate.Decommission]
	moves         statetable.Contents[statetable.Partition, balancerstate.Move]
	// draining lists the brokers whose decommission has not finished.
	draining []kafka.BrokerID
}

// readOperatorEntries updates the pause, the maintenance marks and the decommissions, and reports whether any has changed.
func (s *stored) readOperatorEntries(im *image.Image) bool {
	var paused, marked, decommissioned bool
	s.pauses, paused = balancerstate.Pauses.Read(im, s.pauses)
	s.maintenance, marked = balancerstate.Maintenances.Read(im, s.maintenance)
	if s.decommissions, decommissioned = balancerstate.Decommissions.Read(im, s.decommissions); decommissioned {
		s.draining = nil
		for _, d := range s.decommissions.Entries {
			if !d.Value.Finished() {
				s.draining = append(s.draining, d.Key)
			}
		}
	}
	return paused || marked || decommissioned
}

// readMoves updates the moves in progress, and reports whether they have changed.
func (s *stored) readMoves(im *image.Image) (changed bool) {
	s.moves, changed = balancerstate.Moves.Read(im, s.moves)
	return changed
}

func (s *stored) paused() bool { return len(s.pauses.Entries) > 0 }

func (s *stored) isDraining(id kafka.BrokerID) bool { return slices.Contains(s.draining, id) }

// drains reports whether a move takes a replica off a broker that is being decommissioned. Such a move can have any goal.
func (s *stored) drains(m *balancerstate.Move) bool {
	return slices.ContainsFunc(s.draining, func(id kafka.BrokerID) bool { return removes(m, id) })
}

// invalid returns the entries that cannot be decoded.
func (s *stored) invalid() []statetable.Invalid {
	return slices.Concat(s.pauses.Invalid, s.maintenance.Invalid, s.decommissions.Invalid, s.moves.Invalid)
}

func removes(m *balancerstate.Move, id kafka.BrokerID) bool {
	return slices.Contains(m.From, id) && !slices.Contains(m.To, id)
}

func adds(m *balancerstate.Move, id kafka.BrokerID) bool {
	return slices.Contains(m.To, id) && !slices.Contains(m.From, id)
}
