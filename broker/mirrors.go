package broker

import (
	"kvorum/broker/mirroring"
	"kvorum/broker/replica"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// newMirroring returns the service that mirrors the partitions that this broker leads. It is created before the replicas, which ask it whether a topic is
// writable, and it uses them only once it runs.
func (b *Broker) newMirroring() *mirroring.Service {
	return mirroring.New(mirroring.Config{
		Self: kafka.BrokerID(b.cfg.Node.ID), Controller: b.requests.Do, Static: b.cfg.Node.Static, Logger: b.logger.With("component", "mirroring"),
		Lookup:      func(tp kafka.TopicPartition) (*replica.Partition, error) { return b.replicas.Lookup(tp) },
		OpenLog:     func(tp kafka.TopicPartition) *storage.Log { return b.replicas.LogIfOpen(tp) },
		Unconfirmed: func() bool { return b.replicas.Unconfirmed() },
	})
}

// describeMirrors returns the mirrors with the status of this broker's work on them. It does not block.
func (b *Broker) describeMirrors(q mirror.Query) mirror.Description {
	d := b.mirroring.Describe(q)
	for i := range d.Mirrors {
		d.Mirrors[i].Sync = b.mirrorSync.Status(d.Mirrors[i].Name)
	}
	return d
}
