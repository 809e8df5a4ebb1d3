//go:build linux

package workload

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
)

// Quotas checks that no acknowledged metadata change is lost. It creates and deletes the quotas of unused client IDs, which are the cheapest metadata.
// It uses each name once, and deletes a quota only after an audit, so that no change hides the loss of another.
type Quotas struct {
	*objects
	created, audited, deleted int
	// retried has the quotas whose creation may still take effect after their deletion.
	retried map[string]bool
	changes atomic.Int64
}

// NewQuotas returns the workload.
func NewQuotas(ts *Topics) *Quotas {
	return &Quotas{objects: newObjects(ts), retried: map[string]bool{}}
}

// Run implements Workload.
func (w *Quotas) Run(ctx context.Context) { w.repeat(ctx, pollInterval, w.change) }

func (w *Quotas) change(ctx context.Context, client *kgo.Client) {
	remove, counter := false, &w.created
	if w.deleted < w.audited && w.rand.IntN(3) > 0 {
		remove, counter = true, &w.deleted
	}
	*counter++
	name, sent := fmt.Sprint("unused-", *counter), time.Now()
	delete(w.lifetimes, name)
	results, err := kadm.NewClient(client).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20, Remove: remove}},
	}})
	switch {
	case err != nil || len(results) != 1 || results[0].Err != nil:
		w.retried[name] = true
		return
	case !remove:
		w.lifetimes[name], w.retried[name] = history.Lifetime{ExistsUntil: sent.Add(math.MaxInt64)}, time.Since(sent) > retryTime
	case !w.retried[name]:
		w.lifetimes[name] = history.Lifetime{GoneAfter: time.Now()}
	}
	w.changes.Add(1)
}

// Audit implements Workload.
func (w *Quotas) Audit(ctx context.Context) {
	AwaitProgress(ctx, w.cluster, "metadata changes", w.changes.Load)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.audited = w.created
	w.compareMetadata(ctx, "client quotas", func(ctx context.Context, broker kmsg.Requestor) (map[string]bool, error) {
		response, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, broker)
		if err != nil {
			return nil, err
		}
		present := map[string]bool{}
		for _, entry := range response.Entries {
			if name := entry.Entity[0].Name; name != nil {
				present[*name] = true
			}
		}
		return present, kerr.ErrorForCode(response.ErrorCode)
	})
}
