package cluster

import (
	"encoding/json"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/ledger"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/losses"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	"kvorum/protocol/loss"
)

// This file connects the brokers' ledgers to their logs, as package replica does, and simulates the operator who accepts a lost tail.

// ledgerOf returns the ledger that a starting broker reads from stored lines.
func ledgerOf(lines []string) *ledger.Ledger {
	l := ledger.New(func() error { return nil }, slog.New(slog.DiscardHandler))
	must(l.Load(lines))
	return l
}

func (p *Replica) ledgerKey() statetable.Partition {
	return statetable.Partition{Topic: p.TopicID, Partition: p.Name.Partition}
}

// noteLostTail retains the evidence of a log that was just opened with the given checkpoints.
func (p *Replica) noteLostTail(c checkpoint) {
	if p.Log.Loss() == nil {
		return
	}
	p.Broker.ledger.NoteTail(p.ledgerKey(), loss.Tail{Committed: c.highWatermark, Flushed: c.recovery})
}

// reportGap returns the evidence that the log is incomplete, or nil.
func (p *Replica) reportGap() *loss.Gap {
	if from, ok := p.Log.Gap(); ok {
		return &loss.Gap{From: from, End: p.Log.LogEnd(), Committed: p.Log.HighWatermark()}
	}
	return nil
}

// noteLostDirectory retains the evidence that a replica is assigned to a disk which the broker no longer has.
func (b *Broker) noteLostDirectory(name kafka.TopicPartition, id kafka.TopicID, state *image.Partition) {
	if assigned := state.Directory(b.ID); !b.has(name) && !assigned.Reserved() && assigned != b.directory() {
		b.ledger.NoteTail(statetable.Partition{Topic: id, Partition: name.Partition}, loss.UnknownTail)
	}
}

func (p *Replica) observeTail(state *image.Partition) {
	_, incomplete := p.Log.Gap()
	elected := loss.OfRecords(loss.LostTail, p.TopicID, p.Name, p.Log.LogEnd(), kafka.NoOffset, p.Broker.WallClock())
	p.Broker.ledger.Observe(p.Broker.ID, state, elected, loss.ManifestEdit{}, incomplete)
}

// AcceptLosses simulates an operator who runs `kvorum cluster losses accept --all`. That gives up no replica, so it excuses the loss of no record that a
// disk still has. Only plans with full stops destroy more than the durability guarantee covers, so no other plan may need the operator.
func (w *World) AcceptLosses() {
	c := w.activeController()
	if c == nil {
		return
	}
	unaccepted := slices.DeleteFunc(losses.All(c.state.Image), func(l loss.Loss) bool { return !l.Cause.Unaccepted() || l.Overtaken || l.Accepted })
	if len(unaccepted) == 0 {
		return
	}
	if !w.Plan.FullStops {
		w.Failf("NoFalseAlarm", "controller %d keeps %s offline, because it lacks the offsets %s", c.id, unaccepted[0].Subject(), unaccepted[0].Offsets())
	}
	w.Event("lost tail accepted")
	document, err := json.Marshal(loss.Change{Losses: unaccepted})
	must(err)
	w.callController(network.Client, c, protocol.NewDocumentRequest(protocol.KeyAlterLosses, loss.AcceptSubject, document), func(kmsg.Response) {})
}

// checkLossRecorded checks an election whose leader ends at an offset that a replica has reported as committed.
func (c *controllerNode) checkLossRecorded(topic kafka.TopicID, id kafka.PartitionID, end kafka.Offset, is *image.Image) {
	c.w.Event("lost tail recorded")
	if !slices.ContainsFunc(losses.All(is), func(l loss.Loss) bool {
		return l.TopicID == topic && l.Partition == id && !l.Cause.Unaccepted() && l.From <= end
	}) {
		c.w.Failf("KnownLossesAreRecorded", "controller %d elected a leader for partition %d that lacks committed offset %d, and recorded no loss", c.id, id, end)
	}
}
