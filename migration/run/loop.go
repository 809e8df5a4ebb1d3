package run

import (
	"context"
	"fmt"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration/driver"
)

// loop holds the state owned by the runner's event loop.
type loop struct {
	runner *Runner
	driver driver.Driver
	leads  bool
	epoch  kafka.LeaderEpoch
	term   *term           // nil unless this controller is the leader and has work to do
	ended  <-chan struct{} // closed when the last canceled term has ended
	timer  clock.Timer     // nil unless a retry is scheduled
	retry  driver.Retry
}

// run runs the event loop.
func (r *Runner) run(ctx context.Context) {
	defer close(r.done)
	none := make(chan struct{})
	close(none)
	l := &loop{runner: r, ended: none}
	defer func() {
		l.cancel()
		<-l.ended
	}()
	for {
		var results <-chan driver.Done
		if l.term != nil {
			results = l.term.results
		}
		var retry <-chan time.Time
		if l.timer != nil {
			retry = l.timer.C()
		}
		select {
		case <-r.wake:
			l.drainInbox(ctx)
		case d := <-results:
			l.step(d)
		case <-retry:
			l.timer = nil
			l.step(l.retry)
		case <-ctx.Done():
			return
		}
		r.publish(l.driver.Status(), l.leads, l.epoch)
	}
}

// drainInbox processes the pending events in the inbox.
func (l *loop) drainInbox(ctx context.Context) {
	r := l.runner
	r.mu.Lock()
	change, resume, start, rollback, latest := r.role, r.resume, r.start, r.rollback, r.latest
	r.role, r.resume, r.start, r.rollback = nil, false, false, false
	r.mu.Unlock()
	if change != nil && l.leads {
		l.leads = false
		l.cancel()
		r.forget()
		l.step(driver.Deposed{})
	}
	if latest.Image != nil {
		l.step(driver.Committed{Log: latest.log()})
	}
	if start && change == nil {
		l.step(driver.Start{Epoch: l.epoch})
	}
	stopped := l.driver.Status().State == driver.Stopped
	if rollback && change == nil {
		if stopped {
			l.cancel()
			l.term = startTerm(ctx, r, l.epoch, l.ended)
		}
		l.step(driver.RollBack{Epoch: l.epoch})
		return
	}
	switch {
	case change != nil && change.leads:
		l.leads, l.epoch = true, change.epoch
	case change == nil && resume && stopped:
	default:
		return
	}
	l.cancel()
	l.term = startTerm(ctx, r, l.epoch, l.ended)
	l.step(driver.Elected{Epoch: l.epoch, OnCommand: r.config.OnCommand})
}

// log returns the driver's view of the log.
func (c Committed) log() driver.Log {
	l := driver.Log{Offset: c.Offset, State: driver.LogState(c.Image.ZkMigrationState()), Open: c.Open, Unready: c.Unready}
	for b := range c.Image.Brokers() {
		if b.IsMigratingZkBroker {
			l.ZooKeeperMode = append(l.ZooKeeperMode, b.ID)
		}
	}
	return l
}

// step passes an event to the driver and starts the resulting effects.
func (l *loop) step(e driver.Event) {
	before := l.driver.Status()
	for _, effect := range l.driver.Step(e) {
		if r, ok := effect.(driver.RetryIn); ok {
			l.scheduleRetry(r)
			continue
		}
		select {
		case l.term.commands <- effect:
		default:
			panic(fmt.Sprintf("run: %+v in state %v while the term has %d commands", effect, l.driver.Status().State, len(l.term.commands)))
		}
	}
	after := l.driver.Status()
	if after.State == before.State {
		return
	}
	log := l.runner.config.Log.With("from", before.State.String(), "to", after.State.String(), "epoch", l.epoch)
	if after.State == driver.Stopped {
		log.Error("migration from ZooKeeper stopped", "reason", after.Reason)
	} else {
		log.Info("migration state changed")
	}
	switch after.State {
	case driver.Stopped, driver.KRaft, driver.RolledBack:
		l.cancel()
	}
}

// scheduleRetry starts the retry timer, replacing any previous one.
func (l *loop) scheduleRetry(r driver.RetryIn) {
	if l.timer != nil {
		l.timer.Stop()
	}
	l.timer, l.retry = l.runner.config.Clock.NewTimer(r.After), driver.Retry{Epoch: r.Epoch}
}

// cancel cancels the current term without waiting for it. The next term waits for it to end.
func (l *loop) cancel() {
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
	if l.term != nil {
		l.term.cancel()
		l.ended, l.term = l.term.done, nil
	}
}

// latestImage returns the latest committed image. A term calls it only after an image has been committed.
func (r *Runner) latestImage() *image.Image {
	c, _ := r.committed()
	return c.Image
}
