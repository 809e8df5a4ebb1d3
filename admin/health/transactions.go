package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/transactions"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/protocol/errcode"
)

// OfTransactions is the Finding.Of value for findings about transactions.
const OfTransactions = "transactions"

const (
	// overdueAfter is how long after its timeout a transaction counts as late. Apache Kafka coordinators check for timeouts every ten seconds, and a
	// partition may briefly have no leader.
	overdueAfter = time.Minute
	// silentAfter is how long after the producer's last record a transaction counts as late, regardless of its timeout. transaction.max.timeout.ms
	// defaults to 15 minutes, and Apache Kafka uses the same threshold for PartitionsWithLateTransactionsCount.
	silentAfter = 20 * time.Minute
)

// checkTransactions warns about transactions that should have ended, because they block read_committed consumers. It returns the first error of
// the requests, after it has evaluated the other responses.
func (h *Report) checkTransactions(ctx context.Context, c *conn.Cluster, topics kadm.TopicDetails) error {
	if !topics.Has(kafka.TransactionsTopic) {
		return nil // the cluster has never had a transaction
	}
	var corrupt []string
	var listErr error
	var wg sync.WaitGroup
	wg.Go(func() { corrupt, listErr = listed(ctx, c, -1, transactions.StateUnknown) })
	unended, overdueErr := overdue(ctx, c)
	idle, silentErr := silent(ctx, c)
	wg.Wait()
	h.warnUnknownTransactions(corrupt)
	h.warnLateTransactions(append(unended, idle...))
	return cmp.Or(listErr, overdueErr, silentErr)
}

func (h *Report) warnLateTransactions(late []string) {
	slices.Sort(late)
	if late = slices.Compact(late); len(late) == 0 {
		return
	}
	where := late[0]
	if more := len(late) - 1; more > 0 {
		where += fmt.Sprintf(" and %d more", more)
	}
	h.add(Finding{
		Of: OfTransactions, Problem: "late transactions", Partitions: late,
		Meaning: "read_committed consumers are blocked by transactions that should have ended long ago, in " + where,
		Remedy:  "find the hanging transactions and abort them", Advice: []advice.Advice{{Step: advice.FindHanging}},
		Kind: string(problem.LateTransactions),
	})
}

// listed returns the transactional IDs in the given states whose transactions have run for more than longerThanMs (-1 for any duration). The list is
// incomplete if there is an error.
func listed(ctx context.Context, c *conn.Cluster, longerThanMs int64, states ...string) (ids []string, err error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters, req.DurationFilterMillis = states, longerThanMs
	for _, shard := range c.Client.RequestSharded(ctx, req) {
		err = cmp.Or(err, shard.Err)
		if res, ok := shard.Resp.(*kmsg.ListTransactionsResponse); ok {
			err = cmp.Or(err, errcode.Code(res.ErrorCode).Err())
			for _, t := range res.TransactionStates {
				ids = append(ids, t.TransactionalID)
			}
		}
	}
	return ids, err
}

// overdue returns the partitions of transactions that their coordinators have not ended in time.
func overdue(ctx context.Context, c *conn.Cluster) (partitions []string, _ error) {
	ids, listErr := listed(ctx, c, overdueAfter.Milliseconds(), transactions.StateOngoing, "PrepareCommit", "PrepareAbort")
	if len(ids) == 0 {
		return nil, listErr // an empty list would describe all transactions
	}
	described, err := c.Admin.DescribeTransactions(ctx, ids...)
	now := time.Now()
	for _, t := range described {
		if t.Err != nil || t.StartTimestamp < 0 ||
			now.Before(time.UnixMilli(t.StartTimestamp+int64(t.TimeoutMillis)).Add(overdueAfter)) {
			continue
		}
		partitions = append(partitions, transactions.FromDescription(t).Partitions...)
	}
	return partitions, cmp.Or(listErr, err)
}

// silent returns the partitions with an open transaction whose producer has not written for silentAfter. It checks only partitions whose last stable
// offset is below the high watermark.
func silent(ctx context.Context, c *conn.Cluster) (partitions []string, _ error) {
	latest, latestErr := c.Admin.ListEndOffsets(ctx)
	committed, committedErr := c.Admin.ListCommittedOffsets(ctx)
	var held kadm.TopicsSet
	committed.Each(func(o kadm.ListedOffset) {
		if end, ok := latest.Lookup(o.Topic, o.Partition); ok && o.Err == nil && end.Err == nil && o.Offset < end.Offset {
			held.Add(o.Topic, o.Partition)
		}
	})
	open, err := transactions.ListOpen(ctx, c, held)
	for _, t := range open {
		if time.Since(time.UnixMilli(t.LastWriteMs)) > silentAfter {
			partitions = append(partitions, topicpart.Name(t.Topic, t.Partition))
		}
	}
	return partitions, cmp.Or(latestErr, committedErr, err)
}

// warnUnknownTransactions warns about transactions that an operator must resolve.
func (h *Report) warnUnknownTransactions(ids []string) {
	if len(ids) == 0 {
		return
	}
	h.add(Finding{
		Of: OfTransactions, Problem: "unknown transactions", Partitions: []string{},
		Meaning: fmt.Sprintf("records in %s are corrupt in all replicas: the producers of %d transactional IDs are blocked, and so are read_committed consumers "+
			"of their records",
			kafka.TransactionsTopic, len(ids)),
		Remedy: "commit or abort their last transactions", Advice: []advice.Advice{{Step: advice.ResolveTransactions}},
		Kind: string(problem.UnknownTransactions),
	})
}
