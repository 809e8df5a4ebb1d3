package transactions

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/broker/coordinator/statelog"
	"kvorum/internal/kafka"
)

// StateUnknown is the state of a transactional ID whose records were lost in all replicas of __transaction_state. Its producer is blocked, and its
// last transaction is neither committed nor aborted, until an operator resolves it.
const StateUnknown = "Unknown"

// Resolve commits or aborts the last transaction of each given transactional ID whose state is Unknown, or of all such IDs if none is given. An outcome
// that was decided before the records were lost does not change. The producers must be restarted. Resolve returns the IDs. If some cannot be resolved, the
// error is [failure.Failures].
func Resolve(ctx context.Context, cl connection.Cluster, dryRun, commit bool, ids ...string) ([]string, error) {
	c := conn.Of(cl)
	if len(ids) == 0 {
		listed, err := List(ctx, c, StateUnknown)
		if err != nil || len(listed) == 0 {
			return nil, err
		}
		for _, t := range listed {
			ids = append(ids, t.ID)
		}
	}
	described, err := Describe(ctx, c, ids...)
	failed := failure.Failures{}
	if err != nil && !errors.As(err, &failed) {
		return ids, err
	}
	m, err := c.Metadata(ctx, kafka.TransactionsTopic)
	if err != nil {
		return ids, err
	}
	partitions := len(m.Topics[kafka.TransactionsTopic].Partitions)
	for _, t := range described {
		var err error
		switch {
		case t.State != StateUnknown:
			err = fmt.Errorf("its state is %s, not Unknown", t.State)
		case !dryRun:
			marker := kadm.TxnMarkers{ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, Commit: commit, Topics: kadm.TopicsSet{}}
			marker.Topics.Add(kafka.TransactionsTopic, int32(statelog.PartitionOf(t.ID, int32(partitions))))
			err = WriteMarker(ctx, c, marker)
		}
		if err != nil {
			failed[t.ID] = fmt.Errorf("resolve the transaction of %s: %w", t.ID, err)
		}
	}
	return ids, failed.Err()
}

// WriteMarker is Mark with the client and the timeout of c.
//
// Unstable: WriteMarker is exported only for kvorum's own packages.
func WriteMarker(ctx context.Context, c *conn.Cluster, m kadm.TxnMarkers) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	return Mark(ctx, c.Admin, m)
}

// Mark writes a transaction marker directly to partitions, bypassing the coordinator. It returns the error of the first partition that fails.
func Mark(ctx context.Context, by *kadm.Client, m kadm.TxnMarkers) error {
	m.CoordinatorEpoch = max(0, m.CoordinatorEpoch) // -1 for a producer without an earlier marker
	responses, err := by.WriteTxnMarkers(ctx, m)
	for _, p := range responses.SortedPartitions() {
		if err == nil {
			err = p.Err
		}
	}
	return err
}
