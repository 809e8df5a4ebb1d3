package config

import (
	"strconv"
	"strings"
)

// The replication of a new topic if no config specifies it.
const (
	// DefaultReplicas is the replication factor in a cluster with at least that many brokers.
	DefaultReplicas = 3
	// DefaultMinISR is the min.insync.replicas of a topic with at least DefaultReplicas replicas.
	DefaultMinISR = 2
)

const (
	fewerBrokersDoc  = "If it is not set and fewer than three brokers are registered, the topic starts with one replica per broker and grows as brokers join."
	defaultMinISRDoc = "If it is not set at any level, a new topic with three or more replicas gets 2."
)

// MinISRKey is the name of the topic config and of the node config for the minimum ISR size.
const MinISRKey = "min.insync.replicas"

// storedDefaultMark starts a min.insync.replicas that the controller chose. Every Kafka implementation reads the same number with or without the zeros, and
// the mark follows the value through ZooKeeper, backups and topic restores. Any controller removes the mark when it stores an explicit value.
// It is longer than any padding that an operator would type.
const storedDefaultMark = "000000"

// StoredDefault returns the text with which a default min.insync.replicas is stored as a topic config.
func StoredDefault(minISR int) string { return storedDefaultMark + strconv.Itoa(minISR) }

// IsStoredDefault reports whether the min.insync.replicas of a topic is a result of StoredDefault.
func IsStoredDefault(text string) bool { return strings.HasPrefix(text, storedDefaultMark) }

// describeStoredDefault reports a stored default as a default. Tools that compare a topic's overrides with a file would otherwise report it as drift.
func describeStoredDefault(entries []Entry, configs map[string]string) {
	if !IsStoredDefault(configs[MinISRKey]) {
		return
	}
	for i := range entries {
		if e := &entries[i]; e.Name == MinISRKey {
			e.Source = FromDefault
			e.Synonyms = []Synonym{{e.Name, e.Value, FromDefault}}
		}
	}
}
