package transactions

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// ListedTransaction is an entry in the result of List.
type ListedTransaction struct {
	ID          string `json:"transactional_id"`
	Coordinator int32  `json:"coordinator"`
	State       string `json:"state"`
	ProducerID  int64  `json:"producer_id"`
}

// Transaction describes a transactional ID and its current transaction.
type Transaction struct {
	ListedTransaction
	ProducerEpoch int16 `json:"producer_epoch"`
	TimeoutMs     int32 `json:"timeout_ms"`
	// StartedMs is the start time of the current transaction in Unix milliseconds, or -1 if there is none.
	StartedMs int64 `json:"started_ms"`
	// Partitions lists the partitions of the transaction that have not received its marker yet.
	Partitions []string `json:"partitions"`
}

// StateOngoing is the state of a transactional ID with an open transaction.
const StateOngoing = "Ongoing"

// List returns all transactional IDs, or only the IDs in the given states. If some coordinators are unavailable, it returns the IDs of the others
// together with the error.
func List(ctx context.Context, cl connection.Cluster, states ...string) ([]ListedTransaction, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	listed, err := listTransactions(ctx, c, nil, states)
	if err == nil {
		_, err = conn.CheckCoordinators(ctx, c.Client, kafka.TransactionsTopic)
	}
	if err != nil {
		if err = fmt.Errorf("list transactions: %w", err); len(listed) == 0 {
			return nil, err
		}
	}
	out := []ListedTransaction{}
	for _, t := range listed.Sorted() {
		out = append(out, ListedTransaction{t.TxnID, t.Coordinator, t.State, t.ProducerID})
	}
	return out, err
}

// Describe describes transactional IDs. If some do not exist or have no reachable coordinator, it returns the others together with [failure.Failures].
func Describe(ctx context.Context, cl connection.Cluster, ids ...string) ([]Transaction, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	described, err := describeTransactions(ctx, c, ids)
	if err != nil && (len(described) == 0 || len(ids) == 0) {
		return nil, fmt.Errorf("describe transactional IDs %s: %w", strings.Join(ids, ", "), err)
	}
	found, failed := []Transaction{}, failure.Failures{}
	for _, id := range ids {
		if _, ok := described[id]; !ok && err != nil {
			failed[id] = fmt.Errorf("describe transactional ID %s: %w", id, err)
		}
	}
	for _, t := range described.Sorted() {
		switch {
		case errors.Is(t.Err, kerr.TransactionalIDNotFound):
			failed[t.TxnID] = advice.Errorf(advice.ListTransactions, "describe transactional ID %s: %w", t.TxnID,
				brokererror.FromBroker(kerr.TransactionalIDNotFound, "transactional ID not found", t.Err))
		case t.Err != nil:
			failed[t.TxnID] = fmt.Errorf("describe transactional ID %s: %w", t.TxnID, t.Err)
		default:
			found = append(found, FromDescription(t))
		}
	}
	return found, failed.Err()
}

func listTransactions(ctx context.Context, c *conn.Cluster, producerIDs []int64, states []string) (kadm.ListedTransactions, error) {
	return conn.AwaitFailover(ctx, c, func(ctx context.Context) (kadm.ListedTransactions, error) {
		return c.Admin.ListTransactions(ctx, producerIDs, states)
	})
}

func describeTransactions(ctx context.Context, c *conn.Cluster, ids []string) (kadm.DescribedTransactions, error) {
	return conn.AwaitFailover(ctx, c, func(ctx context.Context) (kadm.DescribedTransactions, error) {
		return c.Admin.DescribeTransactions(ctx, ids...)
	})
}

// FromDescription converts a transaction from a DescribeTransactions response.
//
// Unstable: FromDescription is exported only for kvorum's own packages.
func FromDescription(t kadm.DescribedTransaction) Transaction {
	out := Transaction{
		ListedTransaction: ListedTransaction{t.TxnID, t.Coordinator, t.State, t.ProducerID},
		ProducerEpoch:     t.ProducerEpoch, TimeoutMs: t.TimeoutMillis, StartedMs: t.StartTimestamp, Partitions: []string{},
	}
	for _, topic := range t.Topics.Sorted() {
		for _, p := range topic.Partitions {
			out.Partitions = append(out.Partitions, topicpart.Name(topic.Topic, p))
		}
	}
	return out
}

// Abort aborts the open transaction of each transactional ID and fences its producer. If some IDs have no open transaction or cannot be fenced, the error
// is [failure.Failures].
func Abort(ctx context.Context, c connection.Cluster, dryRun bool, ids ...string) error {
	described, err := Describe(ctx, c, ids...)
	failed := failure.Failures{}
	if err != nil && !errors.As(err, &failed) {
		return err
	}
	for _, t := range described {
		if t.State != StateOngoing {
			failed[t.ID] = fmt.Errorf("abort the transaction of %s: no transaction is open (state %s)", t.ID, t.State)
			continue
		}
		if dryRun {
			continue
		}
		if err := fence(ctx, conn.Of(c), t.ID); err != nil {
			failed[t.ID] = fmt.Errorf("abort the transaction of %s: %w", t.ID, err)
		}
	}
	return failed.Err()
}

// fence sends InitProducerId as a new producer would, which aborts the previous producer's open transaction. It returns once that transaction has
// ended.
func fence(ctx context.Context, c *conn.Cluster, id string) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, 1 // no transaction is started with this timeout
	for {
		res, err := req.RequestWith(ctx, c.Client)
		if err == nil {
			err = kerr.ErrorForCode(res.ErrorCode)
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) || !clock.Sleep(ctx, 50*time.Millisecond) {
			return err
		}
	}
}
