package incarnation

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// Report states in a registration which records of the previous incarnation the broker still has. A broker whose logs are all flushed needs nothing that
// Apache Kafka's controllers lack, unless it has rebooted.
func (s Start) Report(req *kmsg.BrokerRegistrationRequest) {
	req.PreviousBrokerEpoch = int64(s.Previous)
	if s.Doubt == NoDoubt {
		return
	}
	protocol.SetFlushedLogs(req, protocol.FlushedLogs{Epoch: s.Previous, Rebooted: s.Doubt == Rebooted, Except: s.Unflushed.Topics})
	if s.Doubt == Rebooted || len(s.Unflushed.Topics) > 0 {
		req.PreviousBrokerEpoch = int64(kafka.NoBrokerEpoch)
	}
}

// AfterLoss returns the identity that a broker must register with after it has found that a replica of a topic lost records, and
// whether that differs from s. A new incarnation without a previous epoch makes the controllers remove the broker from
// every ISR and ELR.
//
// If s already does that for the topic, it also covers every replica that the process has not served yet. served is true
// if the process has served the replica, which may therefore have rejoined the ISR.
func (s Start) AfterLoss(fresh kafka.UUID, topic string, served bool) (Start, bool) {
	if !served && s.MayHaveLost(topic) {
		return s, false
	}
	return Start{ID: fresh, Epoch: kafka.NoBrokerEpoch, Previous: kafka.NoBrokerEpoch, Unflushed: s.Unflushed, Reason: "a replica has lost records"}, true
}

// MayHaveLost reports whether the broker registers as one whose replicas of a topic may lack records that they have acknowledged.
func (s Start) MayHaveLost(topic string) bool {
	return !s.Resumes() && (s.Previous == kafka.NoBrokerEpoch || s.Doubt != NoDoubt && s.Unflushed.Has(topic))
}
