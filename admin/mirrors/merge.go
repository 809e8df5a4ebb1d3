package mirrors

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// response is the description from one broker, or the reason that there is none.
type response struct {
	broker kafka.BrokerID
	mirror.Description
	err error
}

// merge combines the responses of the brokers. The broker with the latest metadata determines the mirrors, topics and phases. The other brokers add only
// the status of their own work.
func merge(responses []response) (*Report, error) {
	report := &Report{Mirrors: []Mirror{}, Gaps: []Gap{}}
	var latest *response
	for i := range responses {
		switch r := &responses[i]; {
		case errors.Is(r.err, errors.ErrUnsupported):
			report.Gaps = append(report.Gaps, Gap{r.broker, fmt.Sprintf("broker %d does not support mirrors", r.broker)})
		case r.err != nil:
			report.Gaps = append(report.Gaps, Gap{r.broker, fmt.Sprintf("broker %d did not describe its mirrors: %s", r.broker, conn.Reason(r.err))})
		case latest == nil || r.MetadataOffset > latest.MetadataOffset:
			latest = r
		}
	}
	if latest == nil {
		return nil, noResponse(responses)
	}
	for i := range latest.Mirrors {
		m, err := unreported(&latest.Mirrors[i])
		if err != nil {
			return nil, fmt.Errorf("invalid response from broker %d: %w", latest.broker, err)
		}
		for _, r := range responses {
			// A broker that lags may describe an earlier mirror with the same name.
			same := func(s mirror.MirrorStatus) bool { return s.Name == m.Name && s.CreatedMs == m.CreatedMs }
			if at := slices.IndexFunc(r.Mirrors, same); at >= 0 && r.err == nil {
				m.add(r.broker, &r.Mirrors[at])
			}
		}
		m.summarize()
		report.Mirrors = append(report.Mirrors, m)
	}
	slices.SortFunc(report.Mirrors, func(a, b Mirror) int { return strings.Compare(a.Name, b.Name) })
	return report, nil
}

// unreported returns a mirror as the metadata describes it, before any leader has reported.
func unreported(s *mirror.MirrorStatus) (Mirror, error) {
	m := Mirror{Name: s.Name, Mirror: s.Mirror, Coordinator: s.Coordinator, TopicStatuses: make([]Topic, len(s.TopicStatuses))}
	total := 0
	for i, t := range s.TopicStatuses {
		if total += t.PartitionCount; t.PartitionCount < 0 || t.PartitionCount > maxPartitions || total > maxPartitions {
			return m, fmt.Errorf("mirror %s has an invalid partition count", s.Name)
		}
		partitions := make([]Partition, t.PartitionCount)
		for id := range partitions {
			p := &partitions[id]
			p.Leader, p.PartitionStatus = kafka.NoLeader, mirror.PartitionStatus{
				Partition: kafka.PartitionID(id), LeaderEpoch: kafka.NoEpoch, State: StateUnknown,
				StartOffset: -1, EndOffset: -1, HighWatermark: -1, SourceStartOffset: -1, SourceEndOffset: -1, LagRecords: -1, LagMs: -1,
			}
			p.RecopyEndOffset = t.Recopies[p.Partition]
			if suspicion, ok := t.Suspects[p.Partition]; ok {
				p.Suspect = &suspicion
			}
			if stop, ok := t.Stops[p.Partition]; ok {
				p.State, p.Stop = StateSealed, &stop
			}
			if t.Phase == mirror.Promoted {
				p.State = StatePromoted
			}
		}
		m.TopicStatuses[i] = Topic{Name: t.Name, Topic: t.Topic, Partitions: partitions}
	}
	slices.SortFunc(m.TopicStatuses, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	return m, nil
}

// maxPartitions bounds the memory that a response can make this client allocate. It exceeds mirror.MaxPartitions, because promoted topics can grow.
const maxPartitions = 10 * mirror.MaxPartitions

// add applies what one broker reports about its own work. If two brokers report a partition, the later leader epoch prevails.
func (m *Mirror) add(broker kafka.BrokerID, s *mirror.MirrorStatus) {
	if broker == m.Coordinator {
		m.Sync = s.Sync
	}
	for _, reported := range s.TopicStatuses {
		t := m.Topic(reported.Name)
		if t == nil || t.SourceID != reported.SourceID {
			continue
		}
		t.Propagating = t.Propagating || reported.Phase != t.Phase
		if t.Phase == mirror.Promoted {
			continue
		}
		for _, status := range reported.Partitions {
			if status.Partition < 0 || int(status.Partition) >= len(t.Partitions) {
				continue
			}
			if p := &t.Partitions[status.Partition]; p.Stop == nil && (p.Leader == kafka.NoLeader || status.LeaderEpoch > p.LeaderEpoch) {
				p.Leader, p.PartitionStatus = broker, status
			}
		}
	}
}

// noResponse returns the error for responses that are all failures.
func noResponse(responses []response) error {
	for _, r := range responses {
		if errcode.CodeOf(r.err) == errcode.ClusterAuthorizationFailed {
			return fmt.Errorf("describe mirrors: the principal needs DESCRIBE on the cluster: %w", r.err)
		}
	}
	for _, r := range responses {
		if !errors.Is(r.err, errors.ErrUnsupported) {
			return fmt.Errorf("describe mirrors: broker %d: %w", r.broker, r.err)
		}
	}
	return unsupportedError{}
}
