package broker

import (
	"context"
	"slices"
	"time"

	"kvorum/broker/lifecycle/core"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/metadatalog/brokerdefaults"
)

// resolveInterval is how often the broker retries the dynamic configs that it cannot resolve.
const resolveInterval = 2 * time.Second

// retryUnresolvedConfigs applies dynamic configs whose files have returned, until ctx is done.
func (b *Broker) retryUnresolvedConfigs(ctx context.Context) {
	for clock.Sleep(ctx, resolveInterval) {
		current := b.layers.Load()
		if len(current.Unresolved()) == 0 {
			continue
		}
		im := b.visible.Load()
		next, _ := brokerdefaults.Layers(im, b.cfg.Node.ID, b.cfg.Node.Static, b.cfg.Node.Resolver) // layersOf has logged the ignored configs.
		if !improves(current.Unresolved(), next.Unresolved()) {
			continue
		}
		b.publisher.applyMu.Lock()
		if b.State() == core.Running && b.visible.Load() == im && b.layers.Load() == current {
			b.replicas.ReplaceLayers(next)
			b.publisher.configs(&next)
		}
		b.publisher.applyMu.Unlock()
	}
}

// improves reports whether a config has become resolvable, and no value that is in use would be lost.
func improves(before, after []config.Unresolved) bool {
	return len(after) < len(before) && !slices.ContainsFunc(after, func(a config.Unresolved) bool {
		return !slices.ContainsFunc(before, func(b config.Unresolved) bool { return a.Name == b.Name })
	})
}

// UnavailableConfigs returns the dynamic configs that the broker has resolved, but could not resolve again. It reads their files.
func (b *Broker) UnavailableConfigs() []config.Unresolved { return b.layers.Load().Unavailable() }
