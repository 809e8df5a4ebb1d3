package broker

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/internal/kafka"
)

// CheckRestartable returns the reason that the broker should postpone a restart which it initiates itself, or nil.
func (b *Broker) CheckRestartable() error {
	im := b.Image()
	if im == nil || b.registrar.LastResponseAt().IsZero() || b.sinceControllerResponse() > b.cfg.Node.Cluster.BrokerSessionTimeout {
		return errors.New("no controller responds")
	}
	for t := range im.Topics() {
		for id, p := range t.Partitions() {
			if len(p.ISR) < len(p.Replicas)-len(p.Adding) && slices.Contains(p.ISR, kafka.BrokerID(b.cfg.Node.ID)) {
				return fmt.Errorf("partition %s-%d is under-replicated", t.Name, id)
			}
		}
	}
	return nil
}
