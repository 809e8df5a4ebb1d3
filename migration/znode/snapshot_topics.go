package znode

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/internal/kafka"
)

// ErrTopicID is wrapped by the problem of a topic whose ID is missing or not unique.
var ErrTopicID = errors.New("invalid topic_id")

// ErrUnassigned is the problem of a partition znode that the topic's assignment lacks.
var ErrUnassigned = errors.New("the topic has no such partition, so the znode is not migrated")

// topics decodes every topic that is not marked for deletion, with its configs and partitions.
func (d *decoder) topics() {
	d.s.Deletions = d.t.Children(DeleteTopicsPath)
	owners := map[kafka.TopicID]string{}
	for _, name := range d.t.Children(TopicsPath) {
		if slices.Contains(d.s.Deletions, name) {
			continue
		}
		decode := func(data []byte) (Topic, error) { return DecodeTopic(name, data) }
		v := read(d, TopicPath(name), decode)
		if v == nil {
			continue
		}
		if err := checkTopic(&v.Value, owners); err != nil {
			d.problem(TopicPath(name), Blocking, err)
			continue
		}
		owners[v.Value.ID] = name
		d.topic(v.Value)
	}
	for _, name := range d.t.Children(TopicConfigsPath) {
		if _, ok := d.t.Get(TopicPath(name)); !ok {
			d.problem(TopicConfigPath(name), Orphan, errors.New("topic not found, so its config is not migrated"))
		}
	}
}

// checkTopic returns an error if a topic cannot be stored in the metadata log.
func checkTopic(t *Topic, owners map[kafka.TopicID]string) error {
	if !legalTopicName(t.Name) {
		return fmt.Errorf("invalid topic name %q", shorten([]byte(t.Name)))
	}
	if t.ID.IsZero() {
		return fmt.Errorf("%w: the topic has no ID, and an ID that a new controller assigns would not match the brokers' partition.metadata", ErrTopicID)
	}
	if other, ok := owners[t.ID]; ok {
		return fmt.Errorf("%w: topic ID %v is also used by topic %s", ErrTopicID, t.ID, other)
	}
	if len(t.Partitions) == 0 {
		return errors.New("the topic has no partitions")
	}
	return nil
}

func legalTopicName(name string) bool {
	if name == "" || name == "." || name == ".." || len(name) > kafka.MaxTopicName {
		return false
	}
	return strings.IndexFunc(name, func(c rune) bool { return c > 127 || !plain(byte(c)) }) < 0
}

// topic decodes the configs and partitions of a topic.
func (d *decoder) topic(t Topic) {
	node := TopicNode{Topic: t, States: make(map[kafka.PartitionID]State, len(t.Partitions))}
	if v := read(d, TopicConfigPath(t.Name), DecodeConfig); v != nil {
		node.Config = v.Value
	}
	for _, id := range t.IDs() {
		if s, ok := d.state(t.Name, id, t.Partitions[id]); ok {
			node.States[id] = s
		}
	}
	for _, name := range d.t.Children(PartitionsPath(t.Name)) {
		id, err := ParsePartition(name)
		if _, ok := t.Partitions[id]; err != nil || !ok {
			d.problem(PartitionsPath(t.Name)+"/"+name, Orphan, ErrUnassigned)
		}
	}
	d.s.Topics = append(d.s.Topics, node)
}

// state decodes the state of a partition.
func (d *decoder) state(topic string, id kafka.PartitionID, a Assignment) (State, bool) {
	path := StatePath(topic, id)
	if n, ok := d.t.Get(path); !ok || len(n.Data) == 0 {
		return State{PartitionState: PartitionState{Leader: a.Replicas[0], ISR: slices.Clone(a.Replicas)}}, true
	}
	v := read(d, path, DecodePartitionState)
	if v == nil {
		return State{}, false
	}
	s := v.Value
	if s.Leader != kafka.NoLeader && !slices.Contains(a.Replicas, s.Leader) {
		d.problem(path, Blocking, fmt.Errorf("broker %d is the leader but is not in the replica set %v", s.Leader, a.Replicas))
		return State{}, false
	}
	for _, b := range s.ISR {
		if !slices.Contains(a.Replicas, b) {
			d.problem(path, Blocking, fmt.Errorf("broker %d is in the ISR but is not in the replica set %v", b, a.Replicas))
			return State{}, false
		}
	}
	return State{PartitionState: s, Epoch: kafka.PartitionEpoch(v.Version), Found: true}, true
}
