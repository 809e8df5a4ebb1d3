package guardrail

import (
	"cmp"
	"maps"

	"kvorum/config"
	"kvorum/metadatalog/replication"
	"kvorum/protocol/errcode"
)

// Planned is a change that a client intends to make to a topic. If the topic does not exist, the change creates it.
type Planned struct {
	Name   string `json:"name"`
	Delete bool   `json:"delete,omitempty"`
	// Partitions and ReplicationFactor are 0 if they are unchanged or, for a new topic, the cluster's default.
	Partitions        int `json:"partitions,omitempty"`
	ReplicationFactor int `json:"replication_factor,omitempty"`
	// Configs holds the overrides that change. A nil value removes the override.
	Configs map[string]*string `json:"configs,omitempty"`
}

// preview checks changes in order, and maps the topic of each change that the rules would reject to the error message.
func (c *Checker) preview(changes []Planned) map[string]string {
	messages := map[string]string{}
	for _, change := range changes {
		if err := c.checkPlanned(change); err != nil {
			messages[change.Name] = err.Message
		}
	}
	return messages
}

func (c *Checker) checkPlanned(p Planned) *errcode.Error {
	t := c.im.TopicByName(p.Name)
	switch {
	case p.Delete && t == nil:
		return nil
	case p.Delete:
		return c.Delete(p.Name)
	case t == nil:
		return c.checkPlannedCreation(p)
	}
	configs := c.plannedConfigs(p)
	if value, changed := p.Configs[minISRKey]; changed && value == nil && t.Partition(0) != nil {
		replication.SetMinISR(c.im, c.static, p.Name, len(t.Partition(0).Replicas), configs)
	}
	if err := c.Configure(topicResource(p.Name), configs); err != nil {
		return err
	}
	if p.Partitions > t.PartitionCount() {
		if err := c.Grow(t, p.Partitions); err != nil {
			return err
		}
		c.Grown(t, p.Partitions)
	}
	if p.ReplicationFactor == 0 {
		return nil
	}
	for _, partition := range t.Partitions() {
		if err := c.Reassign(p.Name, partition, p.ReplicationFactor); err != nil {
			return err
		}
	}
	return nil
}

func (c *Checker) checkPlannedCreation(p Planned) *errcode.Error {
	static := config.Layers{Static: c.static}
	factor := int(static.Number("default.replication.factor"))
	if _, set := c.static["default.replication.factor"]; !set {
		factor = max(1, min(factor, c.im.BrokerCount()))
	}
	t := Topic{
		Name: p.Name, Configs: c.plannedConfigs(p), Partitions: cmp.Or(p.Partitions, int(static.Number("num.partitions"))),
		ReplicationFactor: cmp.Or(p.ReplicationFactor, factor),
	}
	replication.SetMinISR(c.im, c.static, t.Name, t.ReplicationFactor, t.Configs)
	err := c.Create(t)
	if err == nil {
		c.set.charge(c.added, &c.view, t.Name, c.principal, t.Partitions)
	}
	return err
}

// plannedConfigs returns the overrides that a topic has after a change.
func (c *Checker) plannedConfigs(p Planned) map[string]string {
	configs := map[string]string{}
	maps.Copy(configs, c.configs(topicResource(p.Name)))
	for key, value := range p.Configs {
		if value == nil {
			delete(configs, key)
		} else {
			configs[key] = *value
		}
	}
	return configs
}
