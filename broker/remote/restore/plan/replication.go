package plan

import (
	"slices"

	configs "kvorum/config"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
)

// defaultReplication returns the records that treat a topic like a new topic if it has the default min.insync.replicas, and gets fewer than three replicas
// only because the new cluster is smaller. With its old minimum, the topic would reject writes while a broker is down or a replica is being added.
func (p *Plan) defaultReplication(old *image.Image) (records []record.Record) {
	for _, t := range p.Topics {
		text, _ := old.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: t.Name}, configs.MinISRKey)
		small := slices.ContainsFunc(t.Partitions, func(part Partition) bool { return len(part.Replicas) < configs.DefaultReplicas })
		if !configs.IsStoredDefault(text) || !small || !hadDefaultReplicas(old.Topic(t.ID)) {
			continue
		}
		change := &record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: t.Name, Name: configs.MinISRKey}
		if text = replication.MinISR(old, nil, t.Name, len(p.Target.Brokers)); text != "" {
			change.Value = &text
		}
		records = append(records, change, replication.AwaitRaise(t.ID, t.Name).Record)
	}
	return records
}

// hadDefaultReplicas reports whether every partition of a topic has at least three replicas that no reassignment removes.
func hadDefaultReplicas(t *image.Topic) bool {
	if t == nil {
		return false
	}
	for _, part := range t.Partitions() {
		if len(part.Replicas)-len(part.Removing) < configs.DefaultReplicas {
			return false
		}
	}
	return true
}
