// Package records is the simulator's basic workload, which every plan has. Idempotent producers write to the cluster, and consumers read everything.
// Both check the responses against the committed history.
package records

import (
	"math/rand/v2"

	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
)

// Workload holds the producers and consumers.
type Workload struct {
	*cluster.World
	rnd       *rand.Rand // random stream for consumers
	producers []*producer
	consumers []*consumer
}

// New adds the workload to a cluster.
func New(world *cluster.World) *Workload {
	w := &Workload{World: world, rnd: world.Stream(5)}
	for i := range producerCount {
		w.producers = append(w.producers, newProducer(kafka.ProducerID(1000+i)))
	}
	for range consumerCount {
		w.consumers = append(w.consumers, newConsumer())
	}
	return w
}

// Produce performs one action of a random producer.
func (w *Workload) Produce() { w.producers[w.Rand.IntN(producerCount)].act(w) }

// Consume occasionally performs one action of a random consumer.
func (w *Workload) Consume() {
	if w.rnd.IntN(8) == 0 {
		w.consumers[w.rnd.IntN(consumerCount)].act(w)
	}
}

// RestartClients replaces the clients, whose sequence numbers and positions may refer to lost records.
func (w *Workload) RestartClients() {
	for i, old := range w.producers {
		for _, l := range old.perPartition {
			l.Call = network.Call{}
		}
		w.producers[i] = newProducer(old.id + producerCount)
	}
	for i := range w.consumers {
		w.consumers[i] = newConsumer()
	}
}

// AllAcknowledged reports whether no producer has an unacknowledged batch.
func (w *Workload) AllAcknowledged() bool {
	for _, p := range w.producers {
		for _, l := range p.perPartition {
			if l.batch != nil {
				return false
			}
		}
	}
	return true
}

// AllConsumed reports whether every consumer has read all records.
func (w *Workload) AllConsumed() bool {
	for _, c := range w.consumers {
		for _, r := range c.perPartition {
			if r.position != w.Committed(r.name).End {
				return false
			}
		}
	}
	return true
}
