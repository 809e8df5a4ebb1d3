// Package statetable stores kvorum's own state in the metadata log, as tables of JSON entries. A table is a config resource of the controller, and an
// entry is one of its configs. Apache Kafka brokers ignore such records, and no config API can read or change them.
//
//kvorum:pure
package statetable

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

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

// New returns the table that is stored in the named resource. If V has a method Validate() error, Read treats an entry that fails it as invalid.
func New[K comparable, V any](name string, formatKey func(K) string, parseKey func(string) (K, error)) Table[K, V] {
	return Table[K, V]{name, formatKey, parseKey}
}

// FormatPartition returns the key of a partition's entry.
func FormatPartition(p Partition) string {
	return p.Topic.String() + ":" + strconv.Itoa(int(p.Partition))
}

// ParsePartition is the inverse of FormatPartition.
func ParsePartition(key string) (Partition, error) {
	topic, partition, _ := strings.Cut(key, ":")
	id, topicErr := kafka.ParseUUID(topic)
	n, partitionErr := strconv.ParseInt(partition, 10, 32)
	return Partition{id, kafka.PartitionID(n)}, cmp.Or(topicErr, partitionErr)
}

// FormatBroker returns the key of a broker's entry.
func FormatBroker(id kafka.BrokerID) string { return strconv.Itoa(int(id)) }

// ParseBroker is the inverse of FormatBroker.
func ParseBroker(key string) (kafka.BrokerID, error) {
	id, err := strconv.ParseInt(key, 10, 32)
	return kafka.BrokerID(id), err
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
	return value, found && jsondoc.Decode([]byte(text), &value) == nil
}

// Put returns the record that stores an entry.
func (t Table[K, V]) Put(key K, value V) record.Message {
	text, err := json.Marshal(value)
	if err != nil {
		panic("statetable: " + err.Error()) // the entry types always encode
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

// Map returns the entries by key.
func (c Contents[K, V]) Map() map[K]V {
	all := make(map[K]V, len(c.Entries))
	for _, e := range c.Entries {
		all[e.Key] = e.Value
	}
	return all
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
	if err := jsondoc.Decode([]byte(text), &e.Value); err != nil {
		return e, err
	}
	if v, ok := any(e.Value).(interface{ Validate() error }); ok {
		return e, v.Validate()
	}
	return e, nil
}
