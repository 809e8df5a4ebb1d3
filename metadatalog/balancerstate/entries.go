// Package balancerstate encodes and decodes what the balancer stores in the metadata log: its entries in the controller's config resources, and the
// marks on its replication throttles. The format is described in docs/internals/formats/balancer.md.
//
//kvorum:pure
package balancerstate

import (
	"errors"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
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
	// Inferred is true if a controller of release 0.10.0 or earlier wrote the mark because of the order of replicas.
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

// Validate returns an error if the move cannot have been written by the balancer.
func (m Move) Validate() error {
	if len(m.From) == 0 || len(m.To) != len(m.From) {
		return errors.New("the replica lists are empty or differ in length")
	}
	return nil
}

// Added returns the replicas that the move creates.
func (m Move) Added() []kafka.BrokerID { return without(m.To, m.From) }

// Removed returns the replicas that the move deletes.
func (m Move) Removed() []kafka.BrokerID { return without(m.From, m.To) }

func without(ids, removed []kafka.BrokerID) []kafka.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id kafka.BrokerID) bool { return slices.Contains(removed, id) })
}

// PauseKey is the only key of Pauses.
const PauseKey = "paused"

// The tables.
var (
	Pauses        = statetable.New[string, Pause]("balancer", func(k string) string { return k }, parsePauseKey)
	Maintenances  = statetable.New[kafka.BrokerID, Maintenance]("balancer.maintenance", statetable.FormatBroker, statetable.ParseBroker)
	Decommissions = statetable.New[kafka.BrokerID, Decommission]("balancer.decommissions", statetable.FormatBroker, statetable.ParseBroker)
	Moves         = statetable.New[statetable.Partition, Move]("balancer.moves", statetable.FormatPartition, statetable.ParsePartition)
)

func parsePauseKey(key string) (string, error) {
	if key != PauseKey {
		return "", errors.New("unknown key")
	}
	return key, nil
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
