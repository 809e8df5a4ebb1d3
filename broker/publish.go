package broker

import (
	"context"
	"maps"
	"sync"
	"time"

	"kvorum/broker/lifecycle"
	"kvorum/broker/lifecycle/core"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/listener/quota"
	"kvorum/metadatalog/brokerdefaults"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replay"
	"kvorum/snapshot/loader"
)

// publisher applies each image to the broker's components in the same order as Apache Kafka (BrokerMetadataPublisher.onMetadataUpdate): first the
// replicas, then the coordinators that write to them, then configs and quotas.
//
// An image becomes visible to clients only after every component has applied it. The broker can therefore already serve everything that its Metadata
// responses describe.
type publisher struct {
	broker     *Broker
	applyMu    sync.Mutex     // held while an image is applied
	cordonedBy *config.Layers // the configs that cordon applied last
	history    historyGuard
}

var _ loader.Publisher = (*publisher)(nil)

// Name implements loader.Publisher.
func (p *publisher) Name() string { return "broker" }

// Publish implements loader.Publisher.
func (p *publisher) Publish(c *image.Changes, im *image.Image, m replay.Manifest) {
	p.applyMu.Lock()
	defer p.applyMu.Unlock()
	b := p.broker
	if err := p.history.admit(c, im); err != nil {
		b.fail(err)
		return
	}
	b.faults.Publish(c)
	layers := p.layers(c, im)
	p.cordon(layers)
	b.mirroring.Prepare(c, im)
	if m.Kind == replay.FromSnapshot {
		b.replicas.PublishSnapshot(c, im)
	} else {
		b.replicas.Publish(c, im)
	}
	b.mirroring.Apply()
	if b.remote != nil {
		b.remote.Publish(c, m.Kind != replay.FromSnapshot)
	}
	if b.backup != nil {
		b.backup.Publish(c, m.Kind != replay.FromSnapshot)
	}
	b.autoCreate.deleted(c, time.Now())
	b.transactions.Configure(b.transactionWorld(layers, im))
	b.electCoordinators(c, im, m.Kind == replay.FromSnapshot)
	b.shares.Follow(c)
	p.configs(layers)
	p.quotas(c, im)
	b.telemetry.Publish(c, im)
	b.visible.Publish(im)
	if changesCredentials(c) {
		b.reviewSessions()
	}
	if lifecycle.RegistrationOutdated(c, b.registration) {
		b.registrar.Notify(core.RegistrationOutdated{})
	}
	b.registrar.Notify(core.Published{Offset: im.At().Offset, Cordoned: b.cordonedReport(im)})
}

// refusal returns the reason why the publisher applies no images, or nil.
func (p *publisher) refusal() error {
	p.applyMu.Lock()
	defer p.applyMu.Unlock()
	return p.history.refusal
}

// confirm is called when the controllers have confirmed the latest image. It completes the work that was deferred until then.
func (p *publisher) confirm() {
	p.applyMu.Lock()
	defer p.applyMu.Unlock()
	if p.history.refusal != nil {
		return
	}
	p.broker.replicas.Confirm()
	p.broker.electRemaining(p.broker.visible.Load())
}

// layers returns this broker's configs as of the image. If they have not changed, it returns the same pointer as before.
func (p *publisher) layers(c *image.Changes, im *image.Image) *config.Layers {
	self, current := p.broker.cfg.Node.ID, p.broker.layers.Load()
	before, after := brokerdefaults.SourcesOf(c.Old, self), brokerdefaults.SourcesOf(im, self)
	if before == after {
		return current
	}
	if next := p.broker.layersOf(im); !before.SameDynamicConfigs(after) || !maps.Equal(next.Static, current.Static) {
		return next
	}
	return current
}

// configs applies this broker's dynamic configs if they changed.
func (p *publisher) configs(layers *config.Layers) {
	if before := p.broker.layers.Swap(layers); before != layers && !onlyThrottleChanged(before, layers) {
		p.broker.applyDynamicConfigs(layers)
		p.broker.logConfigNotices(before, layers)
	}
}

// quotas applies the image's client quotas if they changed.
func (p *publisher) quotas(c *image.Changes, im *image.Image) {
	for range c.ClientQuotas() {
		p.broker.quotas.Publish(quota.FromImage(im))
		return
	}
}

// waitUnfenced waits until the image shows the current broker epoch as unfenced, so that the first client finds this broker in the metadata.
func (p *publisher) waitUnfenced(ctx context.Context) error {
	self := kafka.BrokerID(p.broker.cfg.Node.ID)
	return p.broker.visible.Wait(ctx, func(im *image.Image) bool {
		r := im.Broker(self)
		return r != nil && r.Epoch == p.broker.registrar.Epoch() && !r.Fenced
	})
}
