// Package transactions is the simulator's transaction workload. The leader of __transaction_state runs the production coordinator (coordinators.go).
// This package acts as the coordinator's shell, which writes the markers (markers.go), and as the shell of the partition leaders, which verify a
// transaction before it starts in a partition (verification.go). Producers of both protocol versions (producers.go) are fenced by competitors and
// stall past their timeouts. A ledger (ledger.go) checks the committed logs and the records that read_committed consumers receive (consumers.go).
package transactions

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
)

const (
	transactionalIDs = 3
	// transactionMs is transaction.timeout.ms.
	transactionMs = 4000
)

// Groups is the interface to the group coordinators, which store the offsets that transactions commit. Package groups implements and documents it.
type Groups interface {
	CommitOffset(on kafka.BrokerID, id string, by producer.GuardRequest, guard kafka.Guard, offset int64, respond func(error))
	WriteMarker(on kafka.BrokerID, m logcore.Marker, respond func(error))
	FetchOffset(client *network.Call, id string, check func(offset int64, from coordinator.Log))
}

// Workload holds the transactional producers, the read_committed consumers and the transaction oracle.
type Workload struct {
	*cluster.World
	groups  Groups
	brokers []*broker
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
	// verifiedByDeposed holds the producers for which a deposed coordinator has verified a partition, which the current one cannot know.
	verifiedByDeposed map[txncore.Producer]bool
}

// New adds the workload to a cluster that has not started yet. It uses groups only if the plan has groups.
func New(world *cluster.World, groups Groups) *Workload {
	w := &Workload{
		World: world, groups: groups, rnd: world.Stream(8), ledger: newLedger(), ids: 3000, verifiedByDeposed: map[txncore.Producer]bool{},
		rules: txncore.World{Version: 2, ExpirationMs: 1 << 40, ExpiryCheckMs: 1 << 40},
	}
	for _, node := range world.Brokers {
		b := &broker{Broker: node, w: w}
		b.Election = coordinator.NewElection(world, node, cluster.TransactionsPartition, w.rnd, b)
		node.Host(b)
		w.brokers = append(w.brokers, b)
	}
	if w.Seed%4 == 3 {
		w.rules.Version = 0
	}
	for id := range transactionalIDs {
		w.enter(id, min(w.rules.Version, int16(2-id%2*2)))
	}
	for _, name := range cluster.DataPartitions() {
		w.readers = append(w.readers, &committedReader{Client: cluster.Client{Name: name}})
	}
	return w
}

// enter starts a new client with a transactional ID.
func (w *Workload) enter(id int, version int16) {
	p := &txnProducer{id: id, version: version, is: txncore.NoProducer}
	w.latest[id], w.clients = p, append(w.clients, p)
}

// newID returns an unused producer ID.
func (w *Workload) newID() kafka.ProducerID {
	w.ids++
	return w.ids
}

// Act performs one random transaction-related action.
func (w *Workload) Act() {
	w.sendLate()
	switch n := w.rnd.IntN(24); {
	case n < 4:
		w.clients[w.rnd.IntN(len(w.clients))].act(w)
	case n < 5:
		w.readers[w.rnd.IntN(len(w.readers))].act(w)
	case n < 8:
		w.brokers[w.rnd.IntN(len(w.Brokers))].act()
	}
}

// lateMessage is delivered at a given step to the partition's leader at that time. Its response is ignored.
type lateMessage struct {
	at     int
	name   kafka.TopicPartition
	arrive func(to *broker)
}

// comesLate schedules a delayed duplicate of a message.
func (w *Workload) comesLate(name kafka.TopicPartition, arrive func(to *broker)) {
	w.late = append(w.late, lateMessage{w.Step + w.rnd.IntN(network.LateSteps), name, arrive})
}

func (w *Workload) sendLate() {
	for i := 0; i < len(w.late); i++ {
		m := w.late[i]
		if m.at > w.Step && !w.Healing {
			continue
		}
		w.late = append(w.late[:i], w.late[i+1:]...)
		i--
		if leader, _ := w.brokers[w.rnd.IntN(len(w.Brokers))].LeaderOf(m.name); leader != kafka.NoLeader {
			to := w.brokers[leader]
			w.Net.Send(network.Client, to.Node(), func() { m.arrive(to) })
		}
	}
}

// seedRecord returns the record that the first coordinator of a run finds in its log. It gives the first producer nearly exhausted epochs.
func (w *Workload) seedRecord(wallMs int64) (key, value []byte) {
	k, v := kmsg.NewTxnMetadataKey(), kmsg.NewTxnMetadataValue()
	k.TransactionalID = w.latest[0].name()
	v.ProducerID, v.ProducerEpoch = 2999, 32_763
	v.TimeoutMillis, v.StartTimestamp, v.LastUpdateTimestamp = transactionMs, -1, wallMs
	return k.AppendTo(nil), v.AppendTo(nil)
}

// State formats the state of all transactions for failure reports.
func (w *Workload) State() string {
	var out strings.Builder
	for _, p := range w.clients {
		fmt.Fprintf(&out, "\n%s %v: phase %v, transaction %d, intended outcome %v, latest=%t", p.name(), p.is, p.state, p.number, p.decision, p.latest(w))
		for _, l := range p.perPartition {
			if l.batch != nil || l.in {
				fmt.Fprintf(&out, "; %s added=%t, pending=%t", l.Name, l.in, l.batch != nil)
			}
		}
	}
	for _, b := range w.brokers {
		if d := b.coordinator; d != nil {
			fmt.Fprintf(&out, "\nbroker %d: transaction coordinator in epoch %d, rejecting with %v", b.ID, d.log.Epoch, d.core.Rejection())
			for _, e := range d.markerTasks {
				fmt.Fprintf(&out, "; %s %v has %d markers left", e.TransactionalID, e.Producer, len(e.left))
			}
		}
		for _, p := range b.Replicas {
			if p.Leader != nil && p.Log.LastStable() != p.Log.LogEnd() {
				fmt.Fprintf(&out, "\nbroker %d leads %s: log end offset %d, last stable offset %d", b.ID, p.Name, p.Log.LogEnd(), p.Log.LastStable())
			}
		}
	}
	return out.String()
}

// AllEnded reports whether every transaction has completed on every leader.
func (w *Workload) AllEnded() bool {
	for _, p := range w.latest {
		if p.state != idle {
			return false
		}
	}
	for _, b := range w.brokers {
		if !b.InService() {
			continue
		}
		if b.coordinator != nil && len(b.coordinator.markerTasks) > 0 {
			return false
		}
		for _, name := range w.Partitions() {
			if p := b.Replica(name); p != nil && p.Leader != nil && p.Log.LastStable() != p.Log.LogEnd() {
				return false
			}
		}
	}
	return len(w.late) == 0
}
