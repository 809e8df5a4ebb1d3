// Package balancerstate encodes and decodes what the balancer stores in the metadata log: its entries in the controller's config resources, and the
// marks on its replication throttles. The format is described in docs/internals/formats/balancer.md.
//
//kvorum:pure
package balancerstate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// Pause is an operator's pause of the balancer.
type Pause struct {
	Principal string `json:"principal"`
	SinceMs   int64  `json:"since_ms"`
	Reason    string `json:"reason,omitempty"`
}

// Maintenance marks a broker as in maintenance.
type Maintenance struct {
	Principal string `json:"principal,omitempty"`
	SinceMs   int64  `json:"since_ms"`
	// Inferred is true if the controller wrote the mark because an operator put the broker last in all of its replica lists.
	Inferred bool `json:"inferred,omitempty"`
}

// Decommission is a broker that is being drained, or that was drained and unregistered.
type Decommission struct {
	Principal string `json:"principal"`
	StartedMs int64  `json:"started_ms"`
	// FinishedMs is 0 while the broker is being drained.
	FinishedMs int64 `json:"finished_ms,omitempty"`
	// Replicas is the number of replicas that the broker had at the start.
	Replicas int `json:"replicas"`
	// Incarnation and Directories identify the process and the disks that may not register again once the decommission has finished.
	Incarnation kafka.UUID          `json:"incarnation"`
	Directories []kafka.DirectoryID `json:"directories,omitempty"`
}

// Finished reports whether the broker has been unregistered.
func (d Decommission) Finished() bool { return d.FinishedMs != 0 }

// Move is a reassignment that the balancer has started and not yet cleaned up after.
type Move struct {
	// Topic is the topic's name, under which the throttle lists are stored.
	Topic     string           `json:"topic"`
	From      []kafka.BrokerID `json:"from"`
	To        []kafka.BrokerID `json:"to"`
	Goal      string           `json:"goal"`
	Reason    string           `json:"reason"`
	Bytes     int64            `json:"bytes"` // -1 if unknown
	StartedMs int64            `json:"started_ms"`
}

// Added returns the replicas that the move creates.
func (m Move) Added() []kafka.BrokerID { return without(m.To, m.From) }

// Removed returns the replicas that the move deletes.
func (m Move) Removed() []kafka.BrokerID { return without(m.From, m.To) }

func without(ids, removed []kafka.BrokerID) []kafka.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id kafka.BrokerID) bool { return slices.Contains(removed, id) })
}

// Partition identifies a partition.
type Partition struct {
	Topic     kafka.TopicID
	Partition kafka.PartitionID
}

// Table is one kind of entry, stored in one config resource with one config per entry.
type Table[K comparable, V any] struct {
	name      string
	formatKey func(K) string
	parseKey  func(string) (K, error)
}

// PauseKey is the only key of Pauses.
const PauseKey = "paused"

// The tables.
var (
	Pauses        = Table[string, Pause]{"balancer", func(k string) string { return k }, parsePauseKey}
	Maintenances  = Table[kafka.BrokerID, Maintenance]{"balancer.maintenance", formatBroker, parseBroker}
	Decommissions = Table[kafka.BrokerID, Decommission]{"balancer.decommissions", formatBroker, parseBroker}
	Moves         = Table[Partition, Move]{"balancer.moves", formatPartition, parsePartition}
)

func parsePauseKey(key string) (string, error) {
	if key != PauseKey {
		return "", errors.New("unknown key")
	}
	return key, nil
}

func formatBroker(id kafka.BrokerID) string { return strconv.Itoa(int(id)) }

func parseBroker(key string) (kafka.BrokerID, error) {
	id, err := strconv.ParseInt(key, 10, 32)
	return kafka.BrokerID(id), err
}

func formatPartition(p Partition) string {
	return p.Topic.String() + ":" + strconv.Itoa(int(p.Partition))
}

func parsePartition(key string) (Partition, error) {
	topic, partition, _ := strings.Cut(key, ":")
	id, topicErr := kafka.ParseUUID(topic)
	n, partitionErr := strconv.ParseInt(partition, 10, 32)
	return Partition{id, kafka.PartitionID(n)}, cmp.Or(topicErr, partitionErr)
}

// Resource returns the config resource that holds the table.
func (t Table[K, V]) Resource() image.Resource {
	return image.Resource{Type: image.ResourceController, Name: t.name}
}

// Has reports whether an entry exists, even if it cannot be decoded.
func (t Table[K, V]) Has(im *image.Image, key K) bool {
	c := im.Config(t.Resource())
	if c == nil {
		return false
	}
	_, found := c.Get(t.formatKey(key))
	return found
}

// Get returns an entry. It returns false if there is none, or if it cannot be decoded.
func (t Table[K, V]) Get(im *image.Image, key K) (value V, ok bool) {
	text, found := im.ConfigValue(t.Resource(), t.formatKey(key))
	return value, found && json.Unmarshal([]byte(text), &value) == nil
}

// Put returns the record that stores an entry.
func (t Table[K, V]) Put(key K, value V) record.Message {
	text, err := json.Marshal(value)
	if err != nil {
		panic("balancerstate: " + err.Error()) // the entry types always encode
	}
	return ConfigRecord(t.Resource(), t.formatKey(key), string(text))
}

// Delete returns the record that removes an entry.
func (t Table[K, V]) Delete(key K) record.Message {
	return ConfigRecord(t.Resource(), t.formatKey(key), "")
}

// ConfigRecord returns the record that sets a config, or removes it if value is empty.
func ConfigRecord(r image.Resource, name, value string) record.Message {
	c := &record.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: name}
	if value != "" {
		c.Value = &value
	}
	return record.Message{Record: c}
}

// Entry is a decoded entry of a table.
type Entry[K comparable, V any] struct {
	Key   K
	Value V

	name, text string
}

// Invalid is a stored entry that cannot be decoded.
type Invalid struct {
	Resource image.Resource
	Name     string
	Err      error
}

// String describes the entry and its error.
func (i Invalid) String() string {
	return fmt.Sprintf("entry %.100q of %s: %v", i.Name, i.Resource.Name, i.Err)
}

// Contents is a decoded table. The zero value is an empty table. It is immutable.
type Contents[K comparable, V any] struct {
	// Entries are ordered by the text of their keys.
	Entries []Entry[K, V]
	Invalid []Invalid

	source *image.ResourceConfig
}

// Get returns the value of an entry. It takes time proportional to the number of entries.
func (c Contents[K, V]) Get(key K) (value V, ok bool) {
	for i := range c.Entries {
		if c.Entries[i].Key == key {
			return c.Entries[i].Value, true
		}
	}
	return value, false
}

// Read decodes the table. It reuses the entries of previous that have not changed, and reports whether any has.
func (t Table[K, V]) Read(im *image.Image, previous Contents[K, V]) (next Contents[K, V], changed bool) {
	next.source = im.Config(t.Resource())
	if next.source == previous.source {
		return previous, false
	}
	if next.source == nil {
		return next, true
	}
	next.Entries = make([]Entry[K, V], 0, next.source.Len())
	known := previous.Entries
	for _, name := range next.source.Keys() {
		text, _ := next.source.Get(name)
		for len(known) > 0 && known[0].name < name {
			known = known[1:]
		}
		if len(known) > 0 && known[0].name == name && known[0].text == text {
			next.Entries = append(next.Entries, known[0])
			continue
		}
		changed = true
		if e, err := t.decode(name, text); err != nil {
			next.Invalid = append(next.Invalid, Invalid{t.Resource(), name, err})
		} else {
			next.Entries = append(next.Entries, e)
		}
	}
	return next, changed || len(next.Entries) != len(previous.Entries) || len(next.Invalid) != len(previous.Invalid)
}

func (t Table[K, V]) decode(name, text string) (e Entry[K, V], err error) {
	e.name, e.text = name, text
	if e.Key, err = t.parseKey(name); err != nil {
		return e, err
	}
	if t.formatKey(e.Key) != name {
		return e, errors.New("the key is not in canonical form")
	}
	if err := json.Unmarshal([]byte(text), &e.Value); err != nil {
		return e, err
	}
	if m, ok := any(&e.Value).(*Move); ok && (len(m.From) == 0 || len(m.To) != len(m.From)) {
		return e, errors.New("the replica lists are empty or differ in length")
	}
	return e, nil
}

// IsTransient reports whether a config record holds balancer state that refers to the brokers or reassignments of this cluster, and must therefore not
// be copied to another cluster. A pause is not transient.
func IsTransient(r *record.ConfigRecord) bool {
	switch (image.Resource{Type: image.ResourceType(r.ResourceType), Name: r.ResourceName}) {
	case Maintenances.Resource(), Decommissions.Resource(), Moves.Resource():
		return true
	}
	return (r.Name == LeaderRate || r.Name == FollowerRate) && r.Value != nil && OwnsRate(*r.Value)
}
