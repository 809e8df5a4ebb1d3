package replica

import (
	"maps"
	"slices"

	"kvorum/broker/storage"
	"kvorum/metadatalog/image"
)

// recordUnflushed records the hosted topics that acknowledge records before a flush, as far as c can have changed them. It must precede the use of their
// configs, because a restarted broker tells the controllers that its replicas of all other topics have lost nothing.
func (ps *Partitions) recordUnflushed(c *image.Changes, set *settings) {
	if ps.incarnations == nil {
		return
	}
	topics := map[string]bool{}
	check := func(topic string) {
		if set.of(topic).log.FlushMessages != 1 {
			topics[topic] = true
		}
	}
	for t := range c.Topics() {
		for p := range t.Partitions() {
			if t.New != nil && hosts(p.New, ps.self) {
				check(t.New.Name)
				break
			}
		}
	}
	for range c.Configs() {
		for _, p := range ps.Hosted() {
			check(p.name.Topic)
		}
		break
	}
	if len(topics) > 0 {
		ps.incarnations.Unflushed(slices.Collect(maps.Keys(topics)))
	}
}

// interim reports whether the broker serves under the registration of a previous process, whose unflushed records may be lost.
func (ps *Partitions) interim(im *image.Image) bool {
	return ps.incarnations != nil && ps.incarnations.Interim(im)
}

// lossOf returns the evidence that a log which was just opened has lost records, or nil.
func (p *Partition) lossOf(l *storage.Log, im *image.Image) *storage.Loss {
	if ps := p.owner; l.Loss() == nil && ps.interim(im) && ps.incarnations.MayHaveLost(p.name.Topic) {
		return &storage.Loss{Reason: "the topic is not flushed, and the broker did not shut down cleanly", Suspected: true}
	}
	return l.Loss()
}
