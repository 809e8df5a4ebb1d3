package replica

import (
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

// Guard returns the verification guard with which a transactional batch must be appended (storage.Producers.Guard). An error becomes the Produce error for
// the batch.
func (ps *Partitions) Guard(tp kafka.TopicPartition, id kafka.TopicID, b producer.GuardRequest) (kafka.Guard, error) {
	p, err := ps.find(tp, id)
	if err != nil {
		return 0, err
	}
	p.role.RLock()
	defer p.role.RUnlock()
	if err := p.CheckLeader(kafka.NoEpoch); err != nil {
		return 0, err
	}
	return p.Log().Producers().Guard(b, ps.clock.Now().UnixMilli())
}

// Transaction returns the transaction that a producer's next marker would end. It fails unless this broker is the leader.
func (p *Partition) Transaction(id kafka.ProducerID) (producer.Transaction, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	if err := p.CheckLeader(kafka.NoEpoch); err != nil {
		return producer.Transaction{}, err
	}
	return p.Log().Producers().Transaction(id), nil
}

// Leader returns the leader of a partition in the latest image, or kafka.NoLeader if it has none. It returns false if the partition does not exist.
// An unconfirmed image may predate the partition, so no partition counts as deleted while the image is unconfirmed.
func (ps *Partitions) Leader(tp kafka.TopicPartition) (kafka.BrokerID, bool) {
	if p := stateByName(ps.image.Load(), tp); p != nil {
		return p.Leader, true
	}
	return kafka.NoLeader, ps.unconfirmed.Load()
}
