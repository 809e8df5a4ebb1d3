package cutover

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// findReverse returns the standby's mirror with the given name, or nil. It fails if the standby's mirrors of the primary, under any name, show that
// reversing m could remove the later records. The order of two mirrors follows from which of them reverses the other, never from the clusters' clocks.
func findReverse(name string, m *mirrors.Mirror, atStandby []mirrors.Mirror, primary, standby kadm.Metadata) (reverse *mirrors.Mirror, _ error) {
	for i := range atStandby {
		other := &atStandby[i]
		ofPrimary := other.SourceClusterID == primary.Cluster
		successor, predecessor := ofPrimary && other.ReversalOf == m.CreatedMs, ofPrimary && m.ReversalOf == other.CreatedMs
		if err := checkDirection(m, other, predecessor, primary.Topics, standby.Topics); ofPrimary && err != nil {
			return nil, err
		}
		switch {
		case other.Name == name && !successor && !predecessor:
			return nil, fmt.Errorf("%w: the old source has an unrelated mirror %s", ErrNameInUse, name)
		case other.Name == name:
			reverse = other
		case successor && !finished(other):
			return nil, fmt.Errorf("the old source already has the reverse mirror %s: repeat the command with that name", other.Name)
		}
	}
	return reverse, nil
}

// checkDirection checks the topics that both m and a mirror in the other direction have. predecessor is true if m reverses that mirror.
func checkDirection(m, other *mirrors.Mirror, predecessor bool, primary, standby kadm.TopicDetails) error {
	for _, here := range m.TopicStatuses {
		there := other.Topic(here.Name)
		if there == nil {
			continue
		}
		later := predecessor
		// A mirror that has created a topic again starts at round 0, but the other entry then refers to a deleted topic.
		if current := mirrorsTopic(&here, standby); current != mirrorsTopic(there, primary) {
			later = current
		} else if here.Round != there.Round {
			later = here.Round > there.Round
		}
		switch undone := m.Unstarted || here.Unstarted; { // The failover of an unstarted topic has only undone a reversal.
		case here.Phase != mirror.Mirroring && there.Phase != mirror.Mirroring && (!later || undone):
			return fmt.Errorf("topic %s was promoted or failed over on both clusters, and the old source may have the later records: if it does, run "+
				"the command against that cluster; otherwise, delete mirror %s on the old source first", here.Name, other.Name)
		case later && here.Phase == mirror.Mirroring && there.Phase != mirror.Promoted:
			return fmt.Errorf("a swap in the other direction was interrupted: repeat it against the other cluster, or undo it with a failover of "+
				"topic %s of mirror %s on this cluster", here.Name, m.Name)
		}
	}
	return nil
}

// mirrorsTopic reports whether a mirror topic is a copy of the topic that has its name at the source today.
func mirrorsTopic(t *mirrors.Topic, source kadm.TopicDetails) bool {
	return t.SourceID.IsZero() || t.SourceID == kafka.TopicID(source[t.Name].ID)
}

// finished reports whether all topics of a mirror are promoted. A mirror without topics may be waiting for the adoption.
func finished(m *mirrors.Mirror) bool {
	promoted := len(inPhase(m.TopicStatuses, mirror.Promoted))
	return promoted == len(m.TopicStatuses) && (promoted > 0 || m.Ended)
}
