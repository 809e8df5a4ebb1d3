// Package moves is the simulator's oracle for the balancer. It reads the committed metadata log record by record, and treats every change of replicas or
// throttles that the simulated operator did not request as the balancer's. It uses none of the balancer's code and does not decode the balancer's state.
//
// It checks these invariants:
//
//	LastInSyncReplicaStays      a move or its cancellation keeps a replica that was in sync
//	MovesKeepMinISR             a move or its cancellation does not take the ISR below min.insync.replicas
//	MovesKeepReplicationFactor  a move ends with as many replicas as it began with
//	MovesKeepRackSpread         a move off brokers that are up increases the largest share of a rack only if no other placement exists
//	MovesTargetActiveBrokers    a move adds no replica to a broker that is fenced, shutting down or being decommissioned
//	NoMoveToFullDisk            a move adds no replica to a broker whose disk has always been above the threshold, unless no broker reports
//	OperatorReassignmentsStay   the balancer neither replaces nor cancels an operator's reassignment
//	OperatorThrottlesStay       the balancer neither changes nor removes an operator's throttle
//	MovesWithinLimits           concurrent moves stay within the limits for the cluster and for each receiving broker; an urgent move may ignore stalled ones
//	NoMoveWhilePaused           no move starts during a pause or maintenance, and only decommissions move replicas outside auto mode
//	ExcludedTopicsStay          replicas of an excluded topic move only off failed directories, and brokers that are down or being decommissioned
//	DecommissionedBrokerIsEmpty only a broker that is being decommissioned and has no replicas is unregistered
//	NoLeakedThrottles           when the balancer is done, only the operator's throttles remain, and no entry for a move
//	NoOscillation               a stable cluster moves each partition only a few times, and then no more
package moves

import (
	"maps"

	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/sched"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

// Operator is the principal of the simulated operator. The client ID of the operator's AlterBalancer requests is the result of ClientID.
const Operator = "User:operator"

// Audit follows the metadata log of one run. It must be created with New.
type Audit struct {
	*sched.Scheduler
	plan fault.Balancer

	image *image.Image
	next  kafka.Offset
	// author is the author of the next records, or has no records left.
	author record.Author
	// transaction holds the records of the open metadata transaction. It is nil if none is open.
	transaction []entry

	ledger
	// history holds every earlier ledger, because a quorum recovery can move the metadata back.
	history []ledger

	changedAt   int64 // when replicas or throttles last changed
	noReportsAt int64 // when a controller last received no load report at all
	// stableMoves counts the moves of each partition since the cluster became stable, or is nil before then. converged is true once no move may start.
	stableMoves           map[kafka.TopicPartition]int
	stableAt, convergedAt int64
	converged             bool
}

// entry is a record of the metadata log.
type entry struct {
	at     image.Position
	record record.Record
}

// owner is the party that started a reassignment.
type owner int

const (
	noOwner owner = iota
	operator
	balancer
)

// ledger is what the log has shown about ownership and the operator's intentions.
type ledger struct {
	offset                       kafka.Offset // the last record that it reflects
	owners                       map[kafka.TopicPartition]owner
	startedMs                    map[kafka.TopicPartition]int64 // when the balancer last changed the target
	throttles                    map[throttle]bool              // the operator's
	paused                       bool
	maintenance, decommissioning [fault.MaxBrokers]bool
}

func (l ledger) clone() ledger {
	l.owners, l.startedMs, l.throttles = maps.Clone(l.owners), maps.Clone(l.startedMs), maps.Clone(l.throttles)
	return l
}

// New returns an audit at the start of the log.
func New(run *sched.Scheduler, plan fault.Balancer) *Audit {
	a := &Audit{Scheduler: run, plan: plan, image: image.Empty()}
	a.owners, a.startedMs, a.throttles = map[kafka.TopicPartition]owner{}, map[kafka.TopicPartition]int64{}, map[throttle]bool{}
	a.history = []ledger{a.clone()}
	return a
}

// NextOffset returns the offset of the batch that Read expects next.
func (a *Audit) NextOffset() kafka.Offset { return a.next }

// Read checks committed batches, starting at NextOffset.
func (a *Audit) Read(batches []byte) {
	for v, err := range batch.All(batches) {
		must(err)
		if a.next = v.EndOffset(); v.Control() {
			a.author = record.Author{} // a new controller does not continue the decision of its predecessor
			continue
		}
		for it := v.MetadataRecords(); it.Next(); {
			m, err := record.Decode(it.Value())
			must(err)
			a.read(entry{image.Position{Offset: it.Offset(), Epoch: v.Epoch(), TimestampMs: v.MaxTimestamp()}, m.Record})
		}
	}
}

// read holds back the records of a metadata transaction until the transaction ends.
func (a *Audit) read(e entry) {
	switch e.record.(type) {
	case *record.BeginTransactionRecord:
		a.transaction = []entry{}
	case *record.AbortTransactionRecord:
		a.transaction = nil
	case *record.EndTransactionRecord:
		for _, held := range a.transaction {
			held.at = e.at
			a.apply(held)
		}
		a.transaction = nil
	default:
		if a.transaction != nil {
			a.transaction = append(a.transaction, e)
		} else {
			a.apply(e)
		}
	}
}

// apply checks one record against the metadata before and after it.
func (a *Audit) apply(e entry) {
	author := a.author
	if a.author.Records--; author.Records <= 0 {
		author = record.Author{}
	}
	if noOp, ok := e.record.(*record.NoOpRecord); ok {
		if next := noOp.Author(); next != nil {
			a.author = *next
		}
		return
	}
	was, delta := a.image, image.NewDelta(a.image)
	must(delta.ReplayAt(e.at.Offset, e.record))
	a.image = delta.Apply(e.at)
	// An AlterBalancer request only states an intention. The balancer is responsible for the changes that it makes in response.
	byOperator := author.Principal == Operator && !a.noteIntention(author.ClientID)
	switch r := e.record.(type) {
	case *record.PartitionChangeRecord:
		name := kafka.TopicPartition{Topic: was.Topic(r.TopicID).Name, Partition: r.PartitionID}
		a.checkPartition(change{name, was.Partition(r.TopicID, r.PartitionID), a.image.Partition(r.TopicID, r.PartitionID)}, byOperator)
	case *record.ConfigRecord:
		a.checkThrottles(was, image.Resource{Type: image.ResourceType(r.ResourceType), Name: r.ResourceName}, r.Name, byOperator)
	case *record.UnregisterBrokerRecord:
		a.checkUnregistered(r.BrokerID)
	case *record.RegisterBrokerRecord:
		if was.Broker(r.BrokerID) == nil { // a new disk can reuse the ID of a decommissioned broker
			a.decommissioning[r.BrokerID] = false
		}
	default:
		return
	}
	a.offset = e.at.Offset
	a.history = append(a.history, a.clone())
}

// Recover continues with the log of a recovered quorum, whose first image was built from the old log up to end.
func (a *Audit) Recover(end kafka.Offset, first *image.Image) {
	for a.history[len(a.history)-1].offset >= end {
		a.history = a.history[:len(a.history)-1]
	}
	a.ledger = a.history[len(a.history)-1].clone()
	a.image, a.next, a.author, a.transaction = first, first.At().Offset+1, record.Author{}, nil
	maps.DeleteFunc(a.owners, func(name kafka.TopicPartition, _ owner) bool {
		return !first.TopicByName(name.Topic).Partition(name.Partition).Reassigning()
	})
	if a.Moving() > 0 {
		a.Event("quorum recovered during a move")
	}
}

// must panics on an error in the committed log, which the controllers would report as MetadataLogMatching.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
