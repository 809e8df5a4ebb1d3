package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
)

// In a plan with transactions, __transaction_state exists with one partition, and its leader runs the production coordinator (broker/coordinator/txn/core on
// statelog's core, see txncoordinators.go). The simulator acts as the coordinator's shell, which writes the markers (markers.go). It also acts as the
// shell of the partition leaders, which verify a transaction before it starts in a partition (verification.go). Producers of both protocol versions
// (txnproducers.go) are fenced by competitors and stall past their timeouts.

// transactionsPartition is the only partition of __transaction_state.
var transactionsPartition = kafka.TopicPartition{Topic: kafka.TransactionsTopic}

const (
	transactionalIDs = 3
	// transactionMs is transaction.timeout.ms.
	transactionMs = 4000
	// lateSteps is the maximum delay of a message whose sender has stopped waiting.
	lateSteps = 3000
)

// transactions holds the transactional producers, the read_committed consumers and the transaction oracle.
type transactions struct {
	rnd     *rand.Rand
	rules   txncore.World
	clients []*txnProducer
	// latest holds the most recent client of each transactional ID, which fences the earlier ones.
	latest  [transactionalIDs]*txnProducer
	readers []*committedReader
	late    []lateMessage
	ledger  ledger
	number  int64 // the number of the latest transaction
	ids     kafka.ProducerID
	// offsets holds, for each transactional ID, the latest transaction that is known to have committed an offset for its group.
	offsets [transactionalIDs]int64
}

func newTransactions(seed uint64) *transactions {
	t := &transactions{
		rnd: rand.New(rand.NewPCG(seed, 8)), ledger: newLedger(), ids: 3000,
		rules: txncore.World{Version: 2, ExpirationMs: 1 << 40, ExpiryCheckMs: 1 << 40},
	}
	if seed%4 == 3 {
		t.rules.Version = 0
	}
	for id := range transactionalIDs {
		t.enter(id, min(t.rules.Version, int16(2-id%2*2)))
	}
	for _, name := range names() {
		t.readers = append(t.readers, &committedReader{partitionClient: partitionClient{name: name}})
	}
	return t
}

// enter starts a new client with a transactional ID.
func (t *transactions) enter(id int, version int16) {
	p := &txnProducer{id: id, version: version, is: txncore.NoProducer}
	t.latest[id], t.clients = p, append(t.clients, p)
}

// newID returns an unused producer ID.
func (t *transactions) newID() kafka.ProducerID {
	t.ids++
	return t.ids
}

// act performs one random transaction-related action.
func (t *transactions) act(w *World) {
	t.sendLate(w)
	switch n := t.rnd.IntN(24); {
	case n < 4:
		t.clients[t.rnd.IntN(len(t.clients))].act(w)
	case n < 5:
		t.readers[t.rnd.IntN(len(t.readers))].act(w)
	case n < 8:
		w.brokers[t.rnd.IntN(brokerCount)].stepTxnCoordinator()
	}
}

// lateMessage is delivered at a given step to the partition's leader at that time. Its response is ignored.
type lateMessage struct {
	at     int
	name   kafka.TopicPartition
	arrive func(to *broker)
}

// comesLate schedules a delayed duplicate of a message.
func (t *transactions) comesLate(w *World, name kafka.TopicPartition, arrive func(to *broker)) {
	t.late = append(t.late, lateMessage{w.step + t.rnd.IntN(lateSteps), name, arrive})
}

func (t *transactions) sendLate(w *World) {
	for i := 0; i < len(t.late); i++ {
		m := t.late[i]
		if m.at > w.step && !w.healing {
			continue
		}
		t.late = append(t.late[:i], t.late[i+1:]...)
		i--
		if leader, _ := w.leaderBy(w.brokers[t.rnd.IntN(brokerCount)], m.name); leader != kafka.NoLeader {
			to := w.brokers[leader]
			w.send(outside, to.node(), func() { m.arrive(to) })
		}
	}
}

// seedRecord returns the record that the first coordinator of a run finds in its log. It gives the first producer nearly exhausted epochs.
func (t *transactions) seedRecord(wallMs int64) (key, value []byte) {
	k, v := kmsg.NewTxnMetadataKey(), kmsg.NewTxnMetadataValue()
	k.TransactionalID = t.latest[0].name()
	v.ProducerID, v.ProducerEpoch = 2999, 32_763
	v.TimeoutMillis, v.StartTimestamp, v.LastUpdateTimestamp = transactionMs, -1, wallMs
	return k.AppendTo(nil), v.AppendTo(nil)
}

// describe formats the state of all transactions for failure reports.
func (t *transactions) describe(w *World) string {
	var out strings.Builder
	for _, p := range t.clients {
		fmt.Fprintf(&out, "\n%s %v: phase %v, transaction %d, intended outcome %v, latest=%t", p.name(), p.is, p.state, p.number, p.decision, p.latest(w))
		for _, l := range p.perPartition {
			if l.batch != nil || l.in {
				fmt.Fprintf(&out, "; %s added=%t, pending=%t", l.name, l.in, l.batch != nil)
			}
		}
	}
	for _, b := range w.brokers {
		if d := b.txnCoordinator; d != nil {
			fmt.Fprintf(&out, "\nbroker %d: transaction coordinator in epoch %d, rejecting with %v", b.id, d.epoch, d.core.Rejection())
			for _, e := range d.markerTasks {
				fmt.Fprintf(&out, "; %s %v has %d markers left", e.TransactionalID, e.Producer, len(e.left))
			}
		}
		for _, p := range b.partitions {
			if p.leader != nil && p.log.LastStable() != p.log.LogEnd() {
				fmt.Fprintf(&out, "\nbroker %d leads %s: log end offset %d, last stable offset %d", b.id, p.name, p.log.LogEnd(), p.log.LastStable())
			}
		}
	}
	return out.String()
}

// allEnded reports whether every transaction has completed on every leader.
func (w *World) allEnded() bool {
	if !w.plan.Transactions {
		return true
	}
	for _, p := range w.transactions.latest {
		if p.state != idle {
			return false
		}
	}
	for _, b := range w.brokers {
		if b.txnCoordinator != nil && len(b.txnCoordinator.markerTasks) > 0 {
			return false
		}
		for _, name := range w.names() {
			if p := b.partition(name); p == nil || p.leader != nil && p.log.LastStable() != p.log.LogEnd() {
				return false
			}
		}
	}
	return len(w.transactions.late) == 0
}
