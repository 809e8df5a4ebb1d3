//go:build linux

package workload

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/plan"
)

const copierName = "copier"

// Copier consumes the first partition of a topic exactly once. Each transaction writes a record to the same topic, and commits the consumed offset.
type Copier struct {
	Topics *Topics
	Topic  *Topic

	commits atomic.Int64
	active  time.Time // belongs to Run

	mu     sync.Mutex
	copies []history.CopiedRange
}

// Run implements Workload.
func (w *Copier) Run(ctx context.Context) { Sessions(w.Topics.NewRand(), w.session)(ctx) }

// session ends with the first transaction that is not committed, so that the next one must get its position from the cluster. The group changes its
// protocol at random.
func (w *Copier) session(ctx context.Context, r *rand.Rand) {
	c := w.Topic.Cluster
	base := c.NewClient()
	base.Close()
	session, err := kgo.NewGroupTransactSession(slices.Concat(base.Opts(), producerOptions(r), plan.Pick(r, Classic, Consumer).options(copierName, w.Topic),
		[]kgo.Opt{kgo.TransactionalID(copierName), kgo.TransactionTimeout(transactionTimeout)})...)
	c.Site.Must(err)
	defer session.Close()
	s := sender{client: session.Client(), producer: &history.Producer{Name: copierName}, rand: r}
	if _, _, err := s.client.ProducerID(ctx); err != nil { // This ends the previous session's transaction, whose pending offset blocks the group.
		return
	}
	for fetches := range Polls(ctx, s.client) {
		input := slices.DeleteFunc(fetches.Records(), func(r *kgo.Record) bool { return r.Partition != 0 })
		if len(input) > 0 && !w.transact(ctx, session, s, input) {
			return
		}
	}
}

func (w *Copier) transact(ctx context.Context, session *kgo.GroupTransactSession, s sender, input []*kgo.Record) (committed bool) {
	ctx, cancel := context.WithTimeout(ctx, DeliveryTimeout)
	defer cancel()
	if session.Begin() != nil {
		return false
	}
	c, began, produced := w.Topic.Cluster, time.Now(), make(chan error, 1)
	s.transaction = w.Topics.Model.Begin()
	w.mu.Lock()
	w.copies = append(w.copies, history.CopiedRange{
		Transaction: s.transaction, First: history.Offset(input[0].Offset), End: history.Offset(input[len(input)-1].Offset + 1),
		MayRewind: offsetsMayHaveExpired(c, w.active), MaySkip: c.MayHaveGaps(w.Topic.Model.Partitions()[0].String()),
	})
	w.mu.Unlock()
	s.send(ctx, w.Topic, plan.Pick(s.rand, w.Topic.Model.Partitions()...), func(err error) { produced <- err })
	if s.client.Flush(ctx) != nil || <-produced != nil {
		return false
	}
	if s.rand.IntN(8) == 0 { // The application crashes, often between the offset commit and the end of the transaction.
		crash := time.AfterFunc(time.Duration(s.rand.Int64N(int64(2*time.Since(began)))), cancel)
		defer crash.Stop()
	}
	s.transaction.Committing()
	if committed, err := session.End(ctx, kgo.TryCommit); err != nil || !committed {
		return false
	}
	s.transaction.Committed()
	w.active = began
	w.commits.Add(1)
	return true
}

// Audit implements Workload.
func (w *Copier) Audit(ctx context.Context) {
	AwaitProgress(ctx, w.Topic.Cluster, "transactions with offsets", w.commits.Load)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Topic.Model.Partitions()[0].AuditCopies(w.copies, time.Now())
}
