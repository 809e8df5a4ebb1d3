package tiered

import (
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/integration/sim/internal/sched"
	"kvorum/internal/kafka"
)

// plan holds the settings of a seed. Each seed uses a random subset of the faults, so that one fault cannot always mask a bug that another exposes.
type plan struct {
	faults []func(*world)
	// unclean permits elections of replicas that are not in sync, and fromLastTiered is follower.fetch.last.tiered.offset.enable.
	unclean, fromLastTiered bool
	// lateRecords delays some records of __remote_log_metadata beyond their writer's timeout.
	lateRecords bool
	// One in stallEvery pauses of a task is long, unless stallEvery is 0.
	stallEvery int
	// flakyBucket fails some requests, before or after they take effect.
	flakyBucket bool
}

func newPlan(s *sched.Scheduler) plan {
	p := plan{unclean: s.Chance(2), fromLastTiered: s.Chance(2), lateRecords: s.Chance(2), stallEvery: 20 * s.Rand.IntN(3), flakyBucket: s.Chance(3)}
	p.faults = append(p.faults, (*world).moveLeader)
	for _, f := range []func(*world){
		(*world).kill, (*world).losePower, (*world).replaceReplica, (*world).isolate, (*world).strandLeader, (*world).delayCatalog, (*world).stopBucket,
		(*world).stopMetadataLog, (*world).stopControllers, (*world).deleteRecords, (*world).reconfigure, (*world).toggleTiering, (*world).skipHour,
		(*world).loseObject, (*world).toggleHold, (*world).skewClock, (*world).damageStart,
	} {
		if s.Chance(2) {
			p.faults = append(p.faults, f)
		}
	}
	if p.unclean {
		p.faults = append(p.faults, (*world).strandLeader)
	}
	return p
}

func (w *world) injectFault() {
	if w.Chance(20) {
		pick(w, w.plan.faults...)(w)
	}
}

func pick[T any](w *world, choices ...T) T { return choices[w.Rand.IntN(len(choices))] }

// outage counts the faults that currently make a component unavailable.
type outage int

func (o outage) active() bool { return o > 0 }

// interrupt begins an outage of random length.
func (w *world) interrupt(o *outage, event string) {
	steps := 1 + w.Rand.IntN(pick(w, 20, 80, 160))
	w.Event(event)
	w.Tracef("%s for %d steps", event, steps)
	*o++
	w.After(steps, func() { *o-- })
}

// victim returns a random broker, with a bias toward the leader.
func (w *world) victim() *broker {
	b := pick(w, w.brokers[:]...)
	if leader := w.controller.image.leader; leader != kafka.NoLeader && w.Chance(3) {
		b = w.brokers[leader]
	}
	w.Tracef("the next fault affects broker %d", b.id)
	return b
}

func (w *world) moveLeader() {
	if c, b := &w.controller, pick(w, w.brokers[:]...); !c.outage.active() && c.current().isr[b.id] && c.alive(b) {
		c.elect(b.id, c.current().isr)
	}
}

func (w *world) kill() { w.victim().crash("broker killed") }

func (w *world) losePower() {
	if b := w.victim(); w.controller.unregister(b) {
		b.crash("broker lost power")
		b.disk.losePower(w)
	}
}

func (w *world) replaceReplica() {
	if b := w.victim(); w.controller.unregister(b) {
		b.crash("replica replaced")
		b.disk = newDisk()
	}
}

func (w *world) isolate() {
	w.interrupt(&w.victim().noController, "broker cut off from the controllers")
}

// strandLeader lets the leader commit and copy records alone, and then removes it. An unclean election then starts a second history.
func (w *world) strandLeader() {
	leader := w.controller.image.leader
	if leader == kafka.NoLeader {
		return
	}
	b := w.brokers[leader]
	w.Tracef("broker %d is cut off from its peers", b.id)
	b.noPeers++
	w.After(20+w.Rand.IntN(60), func() {
		w.Tracef("broker %d is stranded", b.id)
		switch b.noPeers--; {
		case w.Healing:
		case w.Chance(2):
			b.crash("broker killed")
		default:
			w.interrupt(&b.noPeers, "broker cut off from its peers")
			w.interrupt(&b.noController, "broker cut off from the controllers")
		}
	})
}

func (w *world) delayCatalog()    { w.interrupt(&w.victim().noCatalog, "catalog delayed") }
func (w *world) stopBucket()      { w.interrupt(&w.bucket.outage, "bucket outage") }
func (w *world) stopMetadataLog() { w.interrupt(&w.metadata.outage, "metadata partition offline") }
func (w *world) stopControllers() { w.interrupt(&w.controller.outage, "controllers lost") }

// skewClock sets the wall clock of one broker ahead, or corrects it.
func (w *world) skewClock() {
	w.Event("clock changed")
	w.victim().skewMs = pick[int64](w, 0, 1000, 7_200_000)
}

// toggleHold suspends or resumes retention, as after a quorum recovery.
func (w *world) toggleHold() {
	if c := &w.controller; !c.outage.active() {
		next := c.image.config
		if next.Held = !next.Held; next.Held {
			w.Event("retention held")
		}
		c.configure(next)
	}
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
func (w *world) deleteRecords() {
	b := w.victim()
	if !b.leads() {
		return
	}
	to := b.log.LogStart() + kafka.Offset(w.Rand.Int64N(int64(b.log.HighWatermark()-b.log.LogStart())+1))
	w.Tracef("broker %d deletes the records below offset %d", b.id, to)
	w.Event("records deleted")
	w.oracle.release(b.image.epoch, to)
	_, err := b.log.DeleteRecordsTo(to)
	w.must(err)
}

func (w *world) reconfigure() {
	if c := &w.controller; !c.outage.active() && c.image.config.Tiered {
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
	if c := &w.controller; !c.outage.active() && (!c.image.config.Tiered || w.Chance(2)) {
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
	defaultConfig = storage.NewLogConfig(config.Layers{}, nil)
	// ownRetentionConfig does not take retention.ms from the broker's defaults, so its leader can apply that limit while no other replica responds.
	ownRetentionConfig = storage.NewLogConfig(config.Layers{}, map[string]string{"retention.ms": "-1"})
	// onceDisabledConfig is the config of a topic on which remote.log.delete.on.disable remains set.
	onceDisabledConfig = storage.NewLogConfig(config.Layers{}, map[string]string{"remote.log.delete.on.disable": "false"})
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
