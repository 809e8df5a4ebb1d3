package cutover

import (
	"context"
	"fmt"
	"time"

	"kvorum/admin/connection"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// Result is the outcome of a promotion or a failover.
type Result struct {
	Mirror string `json:"mirror"`
	Readiness
	// Topics lists the selected topics, and Writable lists the topics that accept writes. Both are empty if the sealing did not start.
	Topics     []string          `json:"topics"`
	Writable   []string          `json:"writable"`
	Partitions []SealedPartition `json:"partitions"`
	// AffectedProducers is set only by a failover.
	AffectedProducers []AffectedProducer `json:"affected_producers,omitempty"`
	// SourceChecked is true if the source's end offsets were read after the sealing.
	SourceChecked bool `json:"source_checked"`
	// Denied lists the topics whose writes an ACL denies at the source.
	Denied   []string `json:"denied_topics,omitempty"`
	Warnings []string `json:"warnings,omitempty"`

	// statuses holds the selected topics as they were last described.
	statuses []mirrors.Topic
}

// SealedPartition is the outcome for one partition.
type SealedPartition struct {
	Topic     string            `json:"topic"`
	Partition kafka.PartitionID `json:"partition"`
	// Stop is nil if the partition is not sealed yet. Waiting then gives the reason.
	Stop    *mirror.StopPoint `json:"stop"`
	Waiting string            `json:"waiting,omitempty"`
	// Unmirrored is the number of offsets that the source is known to have beyond the stop point, or -1 if the source's end offset is unknown. Unless
	// Result.SourceChecked is set, it is a lower bound.
	Unmirrored int64 `json:"unmirrored"`
	// Failover is true if the partition was failed over.
	Failover bool `json:"failover,omitempty"`
	// Unchecked is true if the mirror created the partition after the checks of the promotion.
	Unchecked bool `json:"unchecked,omitempty"`
}

func newResult(name string) *Result {
	return &Result{Mirror: name, Readiness: Readiness{Blockers: []Blocker{}}, Topics: []string{}, Writable: []string{}, Partitions: []SealedPartition{}}
}

// Failover makes topics writable without contacting the source. names is empty to fail over the whole mirror. If some partitions are not sealed within
// the timeout, the result shows them, and their leaders continue on their own.
func Failover(ctx context.Context, c connection.Cluster, name string, names []string, timeout time.Duration, progress Progress) (*Result, error) {
	done, err := poll(ctx, timeout, func(ctx context.Context) (bool, error) {
		// Only the controller validates the names. Brokers do not describe an entry that they cannot decode, and a failover is the remedy for it.
		err := mirrors.Alter(ctx, c, mirror.Change{Action: mirror.Failover, Mirror: name, Topics: names})
		progress.retrying(ctx, err)
		return true, err
	})
	if !done {
		return nil, fmt.Errorf("fail over mirror %s: %w", name, err)
	}
	result := newResult(name)
	err = result.awaitSealing(ctx, c, names, timeout, progress)
	result.abandonRepairs(ctx, c)
	result.listAffectedProducers()
	return result, err
}

// awaitSealing waits until all brokers that respond have promoted the topics, and records the stop points.
func (r *Result) awaitSealing(ctx context.Context, c connection.Cluster, names []string, timeout time.Duration, progress Progress) error {
	var failed error
	_, err := await(ctx, c, r.Mirror, timeout, func(m *mirrors.Mirror) bool {
		var topics []mirrors.Topic
		if topics, failed = m.Select(names); failed != nil {
			return true
		}
		sealed := r.record(topics)
		progress.report(fmt.Sprintf("sealed %d of %d partitions", sealed, len(r.Partitions)))
		return len(r.Writable) == len(r.Topics)
	})
	if err == nil {
		err = failed
	}
	if err != nil {
		return fmt.Errorf("the sealing of mirror %s has started and continues; repeat the command to see its result: %w", r.Mirror, err)
	}
	return nil
}

// record sets the topics and partitions of r, and returns the number of sealed partitions.
func (r *Result) record(topics []mirrors.Topic) (sealed int) {
	r.statuses = topics
	r.Topics, r.Writable, r.Partitions = mirrors.Names(topics), []string{}, []SealedPartition{}
	for _, t := range topics {
		if t.Phase == mirror.Promoted && !t.Propagating {
			r.Writable = append(r.Writable, t.Name)
		}
		for _, p := range t.Partitions {
			outcome := SealedPartition{Topic: t.Name, Partition: p.Partition, Stop: p.Stop, Unmirrored: -1, Failover: t.Failover}
			switch {
			case p.Stop != nil:
				if sealed++; p.Stop.SourceEndOffset >= 0 {
					outcome.Unmirrored = max(0, int64(p.Stop.SourceEndOffset-p.Stop.EndOffset))
				}
			case t.Phase == mirror.Promoted:
				continue // The partition was added after the promotion.
			case p.State == mirrors.StateUnknown:
				outcome.Waiting = "the partition has no leader that responds"
			case p.Error != "":
				outcome.Waiting = p.Error
			default:
				outcome.Waiting = fmt.Sprintf("leader %d has not confirmed the end of the log with its followers; check the partition's ISR", p.Leader)
			}
			r.Partitions = append(r.Partitions, outcome)
		}
	}
	return sealed
}
