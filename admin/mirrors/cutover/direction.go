package cutover

import (
	"fmt"

	"kvorum/admin/mirrors"
	"kvorum/protocol/mirror"
)

// findReverse returns the standby's mirror with the given name, or nil. It fails if the standby's mirrors of the primary, under any name, show that
// reversing m could remove the later records. The order of two mirrors follows from which of them reverses the other, never from the clusters' clocks.
func findReverse(name string, m *mirrors.Mirror, atStandby []mirrors.Mirror, primaryID string) (reverse *mirrors.Mirror, _ error) {
	for i := range atStandby {
		other := &atStandby[i]
		ofPrimary := other.SourceClusterID == primaryID
		successor, predecessor := ofPrimary && other.ReversalOf == m.CreatedMs, ofPrimary && m.ReversalOf == other.CreatedMs
		switch topic := cutOverOnBoth(m, other); {
		case ofPrimary && topic != "" && (!predecessor || m.Unstarted): // The failover of an unstarted mirror has only undone a reversal.
			return nil, fmt.Errorf("topic %s was promoted or failed over on both clusters, and the old source may have the later records: if it does, run "+
				"the command against that cluster; otherwise, delete mirror %s on the old source first", topic, other.Name)
		case predecessor && !finished(other) && len(inPhase(m.TopicStatuses, mirror.Mirroring)) > 0:
			return nil, fmt.Errorf("a swap in the other direction was interrupted: repeat it against the other cluster, or undo it with a failover of "+
				"mirror %s on this cluster", m.Name)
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

// cutOverOnBoth returns a topic that neither mirror fetches any longer, or an empty string.
func cutOverOnBoth(a, b *mirrors.Mirror) string {
	for _, t := range a.TopicStatuses {
		if other := b.Topic(t.Name); other != nil && t.Phase != mirror.Mirroring && other.Phase != mirror.Mirroring {
			return t.Name
		}
	}
	return ""
}

// finished reports whether all topics of a mirror are promoted. A mirror without topics may be waiting for the adoption.
func finished(m *mirrors.Mirror) bool {
	promoted := len(inPhase(m.TopicStatuses, mirror.Promoted))
	return promoted == len(m.TopicStatuses) && (promoted > 0 || m.Ended)
}
