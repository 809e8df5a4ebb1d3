package incarnation

import "kvorum/internal/kafka"

// AfterLoss returns the identity that a broker must register with after it has found that a replica lost records, and
// whether that differs from s. A new incarnation without a previous epoch makes the controllers remove the broker from
// every ISR and ELR.
//
// If s already is such a registration, it also covers every replica that the process has not served yet. served is true
// if the process has served the replica, which may therefore have rejoined the ISR.
func (s Start) AfterLoss(fresh kafka.UUID, served bool) (Start, bool) {
	if !served && !s.Resumes() && s.Previous == kafka.NoBrokerEpoch {
		return s, false
	}
	return Start{ID: fresh, Epoch: kafka.NoBrokerEpoch, Previous: kafka.NoBrokerEpoch, Reason: "a replica has lost records"}, true
}
