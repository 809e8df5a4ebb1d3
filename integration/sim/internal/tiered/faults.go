package tiered

import (
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/integration/sim/internal/fault"
	"kvorum/internal/kafka"
)

// inject starts a fault.
func (w *world) inject(f fault.Fault) {
	b := w.victim(f)
	w.Tracef("fault: %s, with broker %d", f.Kind, b.id)
	switch f.Kind {
	case fault.KillBroker:
		b.crash("broker killed", f.Lasts)
	case fault.LosePower:
		if w.controller.unregister(b) {
			b.crash("broker lost power", f.Lasts)
			b.disk.losePower(w)
		}
	case fault.LoseDisk:
		if w.controller.unregister(b) {
			b.crash("replica replaced", f.Lasts)
			b.disk = newDisk()
		}
	case fault.DamageStart:
		w.damageStart(b, f.Lasts)
	case fault.Isolate:
		w.interrupt(&b.noController, "broker cut off from the controllers", f.Lasts)
	case fault.StrandLeader:
		w.strandLeader(f)
	case fault.DelayCatalog:
		w.interrupt(&b.noCatalog, "catalog delayed", f.Lasts)
	case fault.StopCatalog:
		w.interrupt(&w.metadata.outage, "metadata partition offline", f.Lasts)
	case fault.StopBucket:
		w.interrupt(&w.bucket.outage, "bucket outage", f.Lasts)
	case fault.KillControllers:
		w.interrupt(&w.controller.outage, "controllers lost", f.Lasts)
	case fault.LoseObject:
		w.loseObject()
	case fault.SkewClock: // The clock is set ahead or corrected.
		w.Event("clock changed")
		b.skewMs = pick[int64](w, 0, 1000, 7_200_000)
	case fault.SkipHour:
		w.skipHour()
	case fault.DeleteRecords:
		w.deleteRecords(b)
	default:
		if !w.controller.outage.active() {
			w.administer(f)
		}
	}
}

// administer sends an operator's request to the active controller.
func (w *world) administer(f fault.Fault) {
	switch c := &w.controller; f.Kind {
	case fault.MoveLeader:
		if b := w.brokers[f.A%brokerCount]; c.current().isr[b.id] && c.alive(b) {
			c.elect(b.id, c.current().isr)
		}
	case fault.ChangeRetention:
		w.reconfigure()
	case fault.ToggleTiering:
		w.toggleTiering()
	case fault.HoldRetention:
		w.toggleHold()
	default:
		panic("a tiered partition has no fault to " + f.Kind.String())
	}
}

func pick[T any](w *world, choices ...T) T { return choices[w.Rand.IntN(len(choices))] }

// outage counts the faults that currently make a component unavailable.
type outage int

func (o outage) active() bool { return o > 0 }

// interrupt begins an outage.
func (w *world) interrupt(o *outage, event string, steps int) {
	w.Event(event)
	w.Tracef("%s for %d steps", event, steps)
	*o++
	w.After(steps, func() { *o-- })
}

// victim returns the broker that a fault affects, with a bias toward the leader.
func (w *world) victim(f fault.Fault) *broker {
	if w.controller.image.leader != kafka.NoLeader && f.B%3 == 0 {
		return w.leader()
	}
	return w.brokers[f.A%brokerCount]
}

// strandLeader lets the leader commit and copy records alone, and then removes it. An unclean election then starts a second history.
func (w *world) strandLeader(f fault.Fault) {
	leader := w.controller.image.leader
	if leader == kafka.NoLeader {
		return
	}
	b := w.brokers[leader]
	w.Tracef("broker %d is cut off from its peers", b.id)
	b.noPeers++
	w.After(20+f.A%60, func() {
		w.Tracef("broker %d is stranded", b.id)
		switch b.noPeers--; {
		case w.Healing:
		case f.B%2 == 0:
			b.crash("broker killed", f.Lasts)
		default:
			w.interrupt(&b.noPeers, "broker cut off from its peers", f.Lasts)
			w.interrupt(&b.noController, "broker cut off from the controllers", 1+w.Rand.IntN(2*f.Lasts))
		}
	})
}

// toggleHold suspends or resumes retention, as after a quorum recovery.
func (w *world) toggleHold() {
	next := w.controller.image.config
	if next.Held = !next.Held; next.Held {
		w.Event("retention held")
	}
	w.controller.configure(next)
}

// skipHour lets a long time pass, also during uploads.
func (w *world) skipHour() {
	const hourMs = 3_600_000
	w.Tracef("an hour passes")
	w.Now += hourMs
	for _, b := range w.brokers {
		if b.confirmedMs != 0 {
			b.confirmedMs += hourMs
		}
	}
}

// deleteRecords sends DeleteRecords to a broker that acts as the leader, even if it has been deposed.
func (w *world) deleteRecords(b *broker) {
	if !b.leads() {
		return
	}
	to := b.log.LogStart() + kafka.Offset(w.Rand.Int64N(int64(b.log.HighWatermark()-b.log.LogStart())+1))
	w.Tracef("broker %d deletes the records below offset %d", b.id, to)
	w.Event("records deleted")
	w.oracle.release(b.image.epoch, to)
	_, err := b.log.Deletions().DeleteRecordsTo(to)
	w.must(err)
}

func (w *world) reconfigure() {
	if c := &w.controller; c.image.config.Tiered {
		next := w.randomConfig()
		if w.Count("tiering disabled") > 0 {
			next = withTiering(next, true)
		}
		next.Held = c.image.config.Held
		if next.CopyDisabled = w.Chance(4); next.CopyDisabled {
			w.Event("copying disabled")
		}
		c.configure(next)
	}
}

// toggleTiering disables tiered storage with remote.log.delete.on.disable, or enables it again.
func (w *world) toggleTiering() {
	if c := &w.controller; !c.image.config.Tiered || w.Chance(2) {
		next := withTiering(c.image.config, !c.image.config.Tiered)
		if !next.Tiered {
			w.Event("tiering disabled")
		} else {
			w.Event("tiering enabled")
		}
		c.configure(next)
	}
}

var (
	// unflushed opts out of flushing, so that a power loss can remove records.
	unflushed     = config.Layers{Cluster: map[string]string{config.LogFlushBeforeAck: "false"}}
	defaultConfig = storage.NewLogConfig(unflushed, nil)
	// ownRetentionConfig does not take retention.ms from the broker's defaults, so its leader can apply that limit while no other replica responds.
	ownRetentionConfig = storage.NewLogConfig(unflushed, map[string]string{"retention.ms": "-1"})
	// onceDisabledConfig is the config of a topic on which remote.log.delete.on.disable remains set.
	onceDisabledConfig = storage.NewLogConfig(unflushed, map[string]string{"remote.log.delete.on.disable": "false"})
)

// withTiering returns the same limits for a topic whose tiered storage has been disabled at least once.
func withTiering(c storage.LogConfig, tiered bool) storage.LogConfig {
	next := onceDisabledConfig
	next.Tiered, next.DeleteOnDisable, next.CopyDisabled, next.Held = tiered, !tiered, c.CopyDisabled, c.Held
	next.SegmentBytes, next.IndexIntervalBytes, next.RetentionMs, next.RetentionBytes = c.SegmentBytes, c.IndexIntervalBytes, c.RetentionMs, c.RetentionBytes
	next.LocalRetentionMs, next.LocalRetentionBytes, next.CopyLagMs, next.CopyLagBytes = c.LocalRetentionMs, c.LocalRetentionBytes, c.CopyLagMs, c.CopyLagBytes
	return next
}

// randomConfig returns a tiered topic's config. A segment holds about eight records of about 85 bytes.
func (w *world) randomConfig() storage.LogConfig {
	c := pick(w, defaultConfig, ownRetentionConfig)
	c.Tiered, c.SegmentBytes, c.IndexIntervalBytes = true, pick[int64](w, 500, 700, 1000), 256
	c.RetentionMs, c.RetentionBytes = pick[int64](w, -1, -1, 800, 2000), pick[int64](w, -1, -1, 1500, 4000)
	c.LocalRetentionMs, c.LocalRetentionBytes = pick[int64](w, 150, 300, 700), pick[int64](w, -1, 600, 1200)
	c.CopyLagMs, c.CopyLagBytes = pick[int64](w, 0, 0, 100), pick[int64](w, -1, 500)
	return c
}
