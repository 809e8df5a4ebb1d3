package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/internal/transactions"
)

// ListedTransaction is an entry in the result of Cluster.ListTransactions. See [transactions.ListedTransaction].
type ListedTransaction = transactions.ListedTransaction

// Transaction describes a transactional ID and its current transaction. See [transactions.Transaction].
type Transaction = transactions.Transaction

// ListTransactions returns all transactional IDs, or only the IDs in the given states.
func (c *Cluster) ListTransactions(ctx context.Context, states ...string) ([]ListedTransaction, error) {
	return transactions.List(ctx, c.conn, states...)
}

// DescribeTransactions describes transactional IDs. If some do not exist, it returns the others together with Failures.
func (c *Cluster) DescribeTransactions(ctx context.Context, ids ...string) ([]Transaction, error) {
	return transactions.Describe(ctx, c.conn, ids...)
}

// AbortTransactions aborts the open transaction of each transactional ID and fences its producer. If some IDs have no open transaction or cannot be
// fenced, the error is Failures.
func (c *Cluster) AbortTransactions(ctx context.Context, dryRun bool, ids ...string) error {
	return transactions.Abort(ctx, c.conn, dryRun, ids...)
}

// HangingTransaction is a transaction that is open in a partition but unknown to its coordinator, so it never ends on its own. Consumers with
// read_committed isolation cannot advance past its first record. See [transactions.Hanging].
type HangingTransaction = transactions.Hanging

// HangingTransactions finds the hanging transactions in the given topics, or in all topics if none is given. It queries the partitions both before
// and after the coordinators, so a transaction that ends in between is not reported.
//
// Coordinators omit transactional IDs that the caller may not describe, so those transactions appear to hang. If some partitions cannot be queried,
// HangingTransactions returns the results for the others together with an error.
func (c *Cluster) HangingTransactions(ctx context.Context, topics ...string) ([]HangingTransaction, error) {
	return transactions.FindHanging(ctx, c.conn, topics...)
}

// HangingAt returns the hanging transaction that starts at an offset of a partition.
func (c *Cluster) HangingAt(ctx context.Context, topic string, partition int32, start int64) (HangingTransaction, error) {
	return transactions.HangingAt(ctx, c.conn, topic, partition, start)
}

// AbortHanging aborts a hanging transaction by writing an abort marker to its partition.
func (c *Cluster) AbortHanging(ctx context.Context, t HangingTransaction) error {
	return transactions.AbortHanging(ctx, c.conn, t)
}

// ResolveTransactions commits or aborts the last transaction of each given transactional ID whose state is Unknown, or of all such IDs if none is
// given. An outcome that was decided before the records were lost does not change. The producers must be restarted. ResolveTransactions returns the
// IDs. If some cannot be resolved, the error is Failures.
func (c *Cluster) ResolveTransactions(ctx context.Context, dryRun, commit bool, ids ...string) ([]string, error) {
	return transactions.Resolve(ctx, c.conn, dryRun, commit, ids...)
}

// Mark writes a transaction marker directly to partitions, bypassing the coordinator. It returns the error of the first partition that fails.
func Mark(ctx context.Context, by *kadm.Client, m kadm.TxnMarkers) error {
	return transactions.Mark(ctx, by, m)
}
