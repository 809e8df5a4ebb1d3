package broker

import (
	"context"
	"crypto/rand"
	"fmt"

	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/broker/internal/loop"
	"kvorum/broker/ledger"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/losses"
	"kvorum/metadatalog/replay"
)

// incarnations implements replica.Incarnations.
type incarnations struct{ broker *Broker }

// Lost implements replica.Incarnations.
func (i incarnations) Lost(p kafka.TopicPartition, found storage.Loss) {
	b := i.broker
	switch {
	case b.renewIncarnation(p.Topic, found.Running || found.Restored && !b.replicas.RegistersAfterHosting(p)):
		b.logger.Error("a replica may have lost records; registering again as after an unclean shutdown", "partition", p, "reason", found.Reason)
	case !found.Suspected:
		b.logger.Warn("a replica has lost records", "partition", p, "reason", found.Reason)
	}
	b.replicas.NoteLoss(p, found)
}

// Ledger returns the losses that this broker knows and the metadata log lacks.
func (b *Broker) Ledger() *ledger.Ledger { return b.replicas.Ledger() }

// followLostTails shows the group coordinator the recorded losses after which offsets may be reused. It omits the topics that have opted out of flushing,
// whose commits have their own evidence.
func (b *Broker) followLostTails(c *image.Changes) {
	if table := losses.Table.Resource(); c.Old.Config(table) == c.New.Config(table) {
		return
	}
	tails := groupcore.LostTails{}
	for _, l := range losses.OfElections(c.New) {
		if t := c.New.Topic(l.TopicID); t != nil && b.replicas.TopicConfig(t.Name).FlushMessages == 1 {
			tp := kafka.TopicPartition{Topic: t.Name, Partition: l.Partition}
			tails[tp] = append(tails[tp], l)
		}
	}
	b.groups.SetLostTails(tails)
}

// renewIncarnation makes the broker register as after an unclean shutdown, and reports whether that needed a new incarnation. topic is the
// topic that has lost records, or empty if that is unknown.
func (b *Broker) renewIncarnation(topic string, served bool) bool {
	fresh, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		b.fail(fmt.Errorf("generate an incarnation ID: %w", err))
		return false
	}
	return b.registrar.RenewAfterLoss(b.incarnationFiles, fresh, topic, served)
}

// Registered implements replica.Incarnations.
func (i incarnations) Registered(im *image.Image) bool {
	own := im.Broker(kafka.BrokerID(i.broker.cfg.Node.ID))
	return own != nil && own.IncarnationID == i.broker.incarnationFiles.ID()
}

// Interim implements replica.Incarnations.
func (i incarnations) Interim(im *image.Image) bool {
	own := im.Broker(kafka.BrokerID(i.broker.cfg.Node.ID))
	return i.broker.identity.Interim() && own != nil && own.Epoch == i.broker.identity.Previous
}

// MayHaveLost implements replica.Incarnations.
func (i incarnations) MayHaveLost(topic string) bool { return i.broker.identity.MayHaveLost(topic) }

// Unflushed implements replica.Incarnations.
func (i incarnations) Unflushed(topics []string) { i.broker.incarnationFiles.RecordUnflushed(topics) }

// imageWatch is a publisher that passes each image to a function, for the steps of the startup that precede the broker's own publisher.
type imageWatch struct{ seen func(*image.Image) }

// Name implements loader.Publisher.
func (*imageWatch) Name() string { return "startup" }

// Publish implements loader.Publisher.
func (w *imageWatch) Publish(_ *image.Changes, im *image.Image, _ replay.Manifest) { w.seen(im) }

// waitRegistered waits until the metadata contains the registration of this incarnation. An earlier image can name the
// broker as leader of a log that has lost its tail. The broker would then start that leader epoch in the short log, which
// would outrank the complete logs of other replicas in an election.
func (b *Broker) waitRegistered(ctx context.Context) error {
	registered := make(chan struct{}, 1)
	w := &imageWatch{func(im *image.Image) {
		if (incarnations{b}).Registered(im) {
			loop.Wake(registered)
		}
	}}
	if err := b.source.AddPublisher(ctx, w); err != nil {
		return err
	}
	select {
	case <-registered:
	case <-ctx.Done():
	}
	if err := b.source.RemovePublisher(context.WithoutCancel(ctx), w); err != nil {
		return err
	}
	return ctx.Err()
}
