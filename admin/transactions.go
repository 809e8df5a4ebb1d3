package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/transactions"
)

// ListedTransaction is an entry in the result of Cluster.ListTransactions. See [transactions.ListedTransaction].
type ListedTransaction = transactions.ListedTransaction

// Transaction describes a transactional ID and its current transaction. See [transactions.Transaction].
type Transaction = transactions.Transaction

// ListTransactions returns all transactional IDs, or only the IDs in the given states. See [transactions.List].
func (c *Cluster) ListTransactions(ctx context.Context, states ...string) ([]ListedTransaction, error) {
	return transactions.List(ctx, c, states...)
}

// DescribeTransactions describes transactional IDs. See [transactions.Describe].
func (c *Cluster) DescribeTransactions(ctx context.Context, ids ...string) ([]Transaction, error) {
	return transactions.Describe(ctx, c, ids...)
}

// AbortTransactions aborts the open transaction of each transactional ID and fences its producer. See [transactions.Abort].
func (c *Cluster) AbortTransactions(ctx context.Context, dryRun bool, ids ...string) error {
	return transactions.Abort(ctx, c, dryRun, ids...)
}

// HangingTransaction is a transaction that is open in a partition but unknown to its coordinator, so it never ends on its own. See [transactions.Hanging].
type HangingTransaction = transactions.Hanging

// HangingTransactions finds the hanging transactions in the given topics, or in all topics if none is given. See [transactions.FindHanging].
func (c *Cluster) HangingTransactions(ctx context.Context, topics ...string) ([]HangingTransaction, error) {
	return transactions.FindHanging(ctx, c, topics...)
}

// HangingAt returns the hanging transaction that starts at an offset of a partition. See [transactions.HangingAt].
func (c *Cluster) HangingAt(ctx context.Context, topic string, partition int32, start int64) (HangingTransaction, error) {
	return transactions.HangingAt(ctx, c, topic, partition, start)
}

// AbortHanging aborts a hanging transaction by writing an abort marker to its partition. See [transactions.AbortHanging].
func (c *Cluster) AbortHanging(ctx context.Context, t HangingTransaction) error {
	return transactions.AbortHanging(ctx, c, t)
}

// ResolveTransactions commits or aborts the last transaction of each given transactional ID whose state is Unknown, or of all such IDs if none is given.
// See [transactions.Resolve].
func (c *Cluster) ResolveTransactions(ctx context.Context, dryRun, commit bool, ids ...string) ([]string, error) {
	return transactions.Resolve(ctx, c, dryRun, commit, ids...)
}

// Mark writes a transaction marker directly to partitions, bypassing the coordinator. See [transactions.Mark].
func Mark(ctx context.Context, by *kadm.Client, m kadm.TxnMarkers) error {
	return transactions.Mark(ctx, by, m)
}
