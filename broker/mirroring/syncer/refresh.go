package syncer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

// refreshAge is the age at which an offset is committed again. An offset thus has most of its retention left when its topic is promoted.
func (c *Config) refreshAge() time.Duration { return c.OffsetsRetention / 20 }

// refreshStaleTopics keeps offsets from expiring while they cannot be copied, because the mirror is paused, the source is unreachable, or the source topic
// is gone. This cluster may then hold the only copy of them. The offsets of other topics must be able to expire after the source has dropped them.
func (w *worker) refreshStaleTopics(ctx context.Context, def *definition) {
	p := &pass{worker: w, cfg: &w.syncer.cfg, def: def, started: time.Now()}
	if def.Groups == "" || p.cfg.ControllerSilence() > maxControllerSilence {
		return
	}
	stale := p.staleTopics()
	if len(stale) == 0 {
		return
	}
	defer w.local.endPass()
	limited, cancel := context.WithTimeoutCause(ctx, passTimeout, errPassTimeout)
	defer cancel()
	err := p.refreshOffsets(limited, stale)
	if ctx.Err() != nil {
		return
	}
	if p.markRefreshed(stale); err != nil { // Many more attempts follow before an offset expires.
		w.log.Warn("failed to restart the retention of mirrored group offsets", "error", err)
	}
}

// staleTopics returns the topics whose offsets have been neither copied nor refreshed recently.
func (p *pass) staleTopics() (stale []string) {
	v, before := p.syncer.view(), p.started.Add(-p.cfg.refreshAge())
	maps.DeleteFunc(p.refreshed, func(_ string, at time.Time) bool { return at.Before(before) })
	for id, entry := range v.state.Topics {
		t := v.image.Topic(id)
		if t != nil && entry.Mirror == p.name && entry.Phase == mirror.Mirroring && entry.SinceMs < before.UnixMilli() && p.refreshed[t.Name].IsZero() {
			stale = append(stale, t.Name)
		}
	}
	return stale
}

func (p *pass) markRefreshed(topics []string) {
	for _, name := range topics {
		p.refreshed[name] = p.started
	}
}

// refreshOffsets commits the destination's offsets in the topics again. It skips groups with members, and offsets with a leader epoch, because those
// belong to the destination's consumers.
func (p *pass) refreshOffsets(ctx context.Context, topics []string) error {
	brokers := p.cfg.localBrokers(p.syncer.view())
	groups, listErr := p.local.listGroups(ctx, brokers, mirrorstate.Selector(p.def.Groups, p.def.ExcludeGroups))
	groups = slices.DeleteFunc(groups, func(g *group) bool { return g.hasMembers || g.share }) // Start offsets do not expire.
	reader := &offsetReader{client: p.local, brokers: brokers, topics: setOf(topics), requireStable: true, budget: p.retryBudget()}
	reader.read(ctx, groups)
	return cmp.Or(listErr, forEach(slices.Values(groups), func(g *group) error {
		maps.DeleteFunc(g.offsets, func(_ kafka.TopicPartition, o core.Offset) bool { return o.HasEpoch })
		_, err := p.commit(ctx, g, g.offsets)
		return explainLocal(cmp.Or(g.err, err))
	}))
}
