package cluster

import (
	"context"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/retentionhold"
	"kvorum/protocol"
)

// This file is the shell of retention and the log cleaner. It repeats the steps of broker/storage/logdirs: select, obtain a permit, and delete. Anything can
// happen between two steps, including a config change and a pause.

const (
	retentionCheckMs = 200 // log.retention.check.interval.ms and log.cleaner.backoff.ms
	// deletionSegmentBytes is small enough for a partition to roll several times within the shortest retention.
	deletionSegmentBytes = 1 << 10
	// deletionEpochMs is the start time of a run, in the year 2223. Retention reads the modification time of an empty segment, which the in-memory file
	// system takes from the real clock. That time must have expired in every run.
	deletionEpochMs = 8_000_000_000_000
	// purgeClockRate speeds up the clock by which a purge waits for a replica that is catching up, so that a minute passes in 1.5 s.
	purgeClockRate = 40
)

// deleter is the in-memory state of a broker's retention and log cleaner.
type deleter struct {
	permits deletion.Permits
	dueAt   int64
	// selected holds the deletions that wait for the permit, which is nil until it has been issued.
	selected []func(deletion.Permit)
	permit   *deletion.Permit
	// forced is true if a nearly full disk was the reason for the permit.
	forced bool
	// confirming is the wait for a confirmation, which applies once the broker has published the metadata after confirmedAt.
	confirming   network.Call
	confirmation *deletion.Confirmation
	confirmedAt  kafka.Offset
}

// stepDeleter takes the next step of a retention check.
func (b *Broker) stepDeleter() {
	w, d := b.w, &b.deleter
	switch {
	case len(d.selected) == 0:
		if w.Now >= d.dueAt {
			*d = deleter{permits: d.permits, confirming: d.confirming, dueAt: w.Now + retentionCheckMs}
			b.selectDeletions()
		}
	case d.permit != nil:
		next := d.selected[0]
		d.selected = d.selected[1:]
		next(*d.permit)
	case d.confirmation != nil && b.published > d.confirmedAt:
		d.permit = new(d.permits.Confirmed(*d.confirmation, w.Now))
	case !d.confirming.Busy(w.Now):
		w.Event("deletion not confirmed")
		if permit, ok := d.permits.Unconfirmed(b.nearlyFull > 0, b.WallClock(), w.Now); ok {
			d.permit, d.forced = &permit, b.nearlyFull > 0
		} else {
			d.selected = nil
		}
	}
}

// selectDeletions selects what has expired by the broker's own config and clock, and requests a confirmation.
func (b *Broker) selectDeletions() {
	d := &b.deleter
	for _, p := range b.Replicas {
		l := p.Log
		if p.removeFiles(l.DeleteOldSegments(b.WallClock())); !l.TopicConfirmed() {
			continue
		}
		whileCurrent := func(run func(deletion.Permit)) {
			d.selected = append(d.selected, func(permit deletion.Permit) {
				if b.Replica(p.Name) == p && p.Log == l {
					run(permit)
				}
			})
		}
		x, ok, err := l.SelectExpired(b.WallClock())
		if must(err); ok {
			whileCurrent(func(permit deletion.Permit) { p.expire(x, permit) })
		}
		if r, ok := p.dirtyRange(b.WallClock()); ok {
			whileCurrent(func(permit deletion.Permit) { p.compact(r, permit) })
		}
	}
	d.selected = append(d.selected, b.selectStrays()...)
	if len(d.selected) > 0 {
		b.requestConfirmation()
	}
}

// requestConfirmation sends ConfirmMetadata to a controller. The call stays busy after the response, because its timeout also limits the wait for the
// metadata.
func (b *Broker) requestConfirmation() {
	w, d, c := b.w, &b.deleter, b.pickController()
	call, own, clocks := d.confirming.Begin(w.Now), deletion.Clock{Node: kafka.NodeID(b.ID), NowMs: b.WallClock()}, c.clocks()
	if len(clocks) < 2 { // A controller rejects the request until another node has reported its clock.
		return
	}
	w.callController(b.Node(), c, protocol.ConfirmationQuery{Node: own.Node}.Request(), func(r kmsg.Response) {
		resp, ok := r.(*protocol.DocumentResponse)
		if !ok || d.confirming.Abandoned(call, w.Now) {
			return
		}
		if confirmed, err := protocol.ReadMetadataConfirmation(resp); err == nil {
			d.confirmation, d.confirmedAt = new(deletion.Confirm(own, clocks)), confirmed.Offset
		}
	})
}

// clocks returns the wall clocks of the nodes that a controller is in contact with. As on a combined node, each controller shares the clock of one broker.
func (c *controllerNode) clocks() (clocks []deletion.Clock) {
	for i, other := range c.w.controllers {
		if other == c || other.up && !other.paused && c.w.Net.Connected(c.node(), other.node()) {
			clocks = append(clocks, deletion.Clock{Node: kafka.NodeID(i), NowMs: c.w.Brokers[i].WallClock()})
		}
	}
	return clocks
}

// expire deletes the selected records that the permit covers.
func (p *Replica) expire(x storage.Expiry, permit deletion.Permit) {
	from := p.Log.LogStart()
	if p.removeFiles(p.Log.Expire(x, permit)); p.Log.LogStart() == from {
		return
	}
	p.w.Tracef("broker %d expires %s from offset %d to %d under %+v with %+v", p.Broker.ID, p.Name, from, p.Log.LogStart(), x.Policy(), permit)
	p.w.Event("records expired")
	// The guarantee allows both cases on one replica, which must get the records back.
	if p.Broker.deleter.forced {
		p.w.Event("records expired without a confirmation")
		p.Broker.excuse(p.Name, p.Log.LogStart())
	}
	if x.Policy().Basis.Ms >= 0 {
		p.w.Event("records expired under a broker's own defaults")
		p.Broker.excuse(p.Name, p.Log.LogStart())
	}
	p.audit()
}

// dirtyRange returns the range that is due for compaction.
func (p *Replica) dirtyRange(nowMs int64) (storage.DirtyRange, bool) {
	if !p.Log.Config().Compacts() || p.repair != nil {
		return storage.DirtyRange{}, false
	}
	r, err := p.Log.DirtyRange(p.Broker.checkpoints[p.Name].cleaned, nowMs)
	must(err)
	return r, r.Due(p.Log.Config())
}

// compact compacts the part of a selected range that is still due.
func (p *Replica) compact(selected storage.DirtyRange, permit deletion.Permit) {
	r, due := p.dirtyRange(permit.NowMs)
	if r.End = min(r.End, selected.End); !due || r.End <= r.First || !permit.Confirmed {
		return
	}
	before := p.Log.Deletions().Note().Purge
	p.Log.Deletions().ExpireLaggingFetches(purgeClockRate * p.w.Now)
	options := storage.CleanerOptions{Threads: 1, KeyMemory: 1 << 16, IOMemory: 1 << 14}
	end, replaced, err := p.Log.Compact(context.Background(), r, options, func(context.Context, int) error { return nil }, permit.NowMs)
	p.removeFiles(replaced, err)
	p.updateCheckpoint(func(c *checkpoint) { c.cleaned = end })
	p.w.Event("log compacted")
	if after := p.Log.Deletions().Note().Purge; after.End > 0 && after != before {
		p.w.Tracef("broker %d compacts %s up to offset %d, and purges below offset %d", p.Broker.ID, p.Name, end, after.End)
		p.w.Event("tombstones or markers purged")
	}
	p.audit()
}

// removeFiles deletes the files of removed segments.
func (p *Replica) removeFiles(paths []string, err error) {
	if err != nil {
		p.w.Failf("Recovery", "broker %d failed to remove records from %s: %v", p.Broker.ID, p.Name, err)
	}
	for _, path := range slices.Sorted(slices.Values(paths)) {
		must(p.Broker.fs.RemoveAll(path))
	}
}

func (p *Replica) updateCheckpoint(change func(*checkpoint)) {
	c := p.Broker.checkpoints[p.Name]
	change(&c)
	p.Broker.checkpoints[p.Name] = c
}

// configSource is the part of an image that determines a log's config.
type configSource struct {
	stored *image.ResourceConfig
	held   bool
}

func sourceIn(im *image.Image, topic string) configSource {
	return configSource{im.Config(image.Resource{Type: image.ResourceTopic, Name: topic}), retentionhold.IsHeld(im, topic)}
}

// applyConfig gives the log its topic's config in an image.
func (p *Replica) applyConfig(im *image.Image) {
	if source := sourceIn(im, p.Name.Topic); source != p.source {
		p.configure(source)
	}
}

func (p *Replica) configure(source configSource) {
	p.source = source
	c := p.Broker.logConfigOf(source)
	c.SegmentBytes, c.IndexIntervalBytes = deletionSegmentBytes, 256
	if !p.w.Plan.Flush {
		c.FlushMessages = math.MaxInt64
	}
	p.Log.SetConfig(c)
	p.Log.ConfirmTopic()
}

func (b *Broker) logConfigOf(source configSource) storage.LogConfig {
	c := storage.NewLogConfig(config.Layers{Broker: b.defaults()}, source.stored.Values())
	c.Held = source.held
	return c
}
