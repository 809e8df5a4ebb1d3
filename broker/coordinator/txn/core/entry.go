package core

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// Producer is a producer ID and epoch. Partition leaders use it to distinguish the current producer from fenced ones.
type Producer struct {
	ID    kafka.ProducerID
	Epoch int16
}

const (
	noProducer kafka.ProducerID = -1
	noEpoch    int16            = -1
	// maxEpoch is never assigned to a producer, so that a producer can always be fenced.
	maxEpoch int16 = math.MaxInt16
)

// NoProducer is the Producer value of a client that does not specify a producer ID and epoch.
var NoProducer = Producer{noProducer, noEpoch}

// exhausted reports whether a producer with this epoch needs a new producer ID instead of an epoch bump.
func exhausted(epoch int16) bool { return epoch >= maxEpoch-1 }

// entry is the metadata of one transactional ID. It is immutable once it is stored in a State.
type entry struct {
	id string
	at kafka.Offset // offset of its latest record
	// current is the current producer. While a transaction is completing, it has the epoch of the markers.
	current Producer
	// last is the previous epoch, which a producer may still use if it did not receive the current one (KIP-360). It is not persisted.
	last int16
	// previous is the producer ID before the latest record. next is the producer ID to use, with epoch 0, after a transaction that exhausted the epochs.
	// Otherwise next is noProducer.
	previous, next kafka.ProducerID

	timeoutMs int32
	state     kmsg.TransactionState
	// partitions holds the transaction's partitions, sorted.
	partitions        []kafka.TopicPartition
	startMs, updateMs int64 // startMs is -1 before the first transaction
	// version is the protocol version with which the transaction was started or ended. From version 2, ending a transaction bumps the epoch (KIP-890).
	version int16
	// history has the outcomes of the completed transactions.
	history history
	// verifications covers the partitions that the producer has added to the ongoing transaction at this coordinator. It is not persisted, and is the
	// exception to immutability: all entries of a transaction share it, and Verify updates it.
	verifications map[kafka.TopicPartition]verification
	// starts is set in state PrepareCommit before version 2.
	starts Starts
}

// changed returns a copy of e to modify for the next record.
func (e *entry) changed() *entry {
	c := *e
	c.previous = e.current.ID
	return &c
}

// ending reports whether the transaction is prepared and waiting for its markers.
func (e *entry) ending() bool {
	return e.state == kmsg.TransactionStatePrepareCommit || e.state == kmsg.TransactionStatePrepareAbort
}

func (e *entry) open() bool { return e.state == kmsg.TransactionStateOngoing }

// successor returns the producer ID and epoch that follow the completing transaction.
func (e *entry) successor() Producer {
	if e.next != noProducer {
		return Producer{e.next, 0}
	}
	return e.current
}

func (e *entry) has(p kafka.TopicPartition) bool {
	_, found := slices.BinarySearchFunc(e.partitions, p, kafka.TopicPartition.Compare)
	return found
}

func (e *entry) hasAll(partitions []kafka.TopicPartition) bool {
	return !slices.ContainsFunc(partitions, func(p kafka.TopicPartition) bool { return !e.has(p) })
}

// ordered sorts partitions and removes duplicates.
func ordered(partitions []kafka.TopicPartition) []kafka.TopicPartition {
	slices.SortFunc(partitions, kafka.TopicPartition.Compare)
	return slices.Compact(partitions)
}
