package core

import (
	"fmt"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// Config is what the lifecycle goes by; times are in milliseconds.
type Config struct {
	IntervalMs     int64 // broker.heartbeat.interval.ms
	RegistrationMs int64 // initial.broker.registration.timeout.ms
	// ControlledShutdown asks the controllers for leave before stopping, for at most
	// ShutdownMs.
	ControlledShutdown bool
	ShutdownMs         int64
	// DirectoryMs is how long a failed directory may stay unknown to the controllers
	// (log.dir.failure.timeout.ms); 0: for ever.
	DirectoryMs int64
	// Patient says that the broker waits for a controller as long as it takes; else it
	// gives up after RegistrationMs.
	Patient bool
}

// Lifecycle is the core of a broker's life (BrokerLifecycleManager): it says when
// to register and what to tell in which heartbeat. There is never more than one
// request of it under way. It sends a heartbeat at once when something changed
// that the controllers decide by, and otherwise each interval: nothing waits for
// a tick that could go by an event.
type Lifecycle struct {
	cfg   Config
	state State
	epoch kafka.BrokerEpoch

	startedMs int64
	// registeredBefore says that the broker has served: it does not end for want of a
	// registration any more.
	registeredBefore bool
	// outgrown says that the registration is to be made again, as it is: the broker keeps
	// its epoch and its state.
	outgrown bool
	// wanted is the ID of the last Renewed event, and sent is the ID in the last registration request. Zero stands for the
	// incarnation that the broker started as.
	wanted, sent kafka.UUID
	// published is the offset of the newest image that every publisher has seen.
	published kafka.Offset
	// ready says that the broker can do its work, as far as it is up to itself.
	ready bool
	// unfenced is what the last answer said.
	unfenced bool
	offline  []kafka.DirectoryID // all that failed, in order of failure
	// told is how many of them the controllers know, telling how many the heartbeat
	// under way names; untoldMs is since when one is unknown.
	told, telling int
	untoldMs      int64

	inFlight bool
	// dirty says that the next heartbeat must not wait: something happened since the
	// last one was made.
	dirty    bool
	failures int
	dueMs    int64 // of the next request
	stopMs   int64 // when controlled shutdown began; 0 before
	heard    bool  // a controller has answered since
	// heardMs is when a controller last answered; before the first, when the broker started.
	heardMs int64
}

// New is a broker that has not started.
func New(cfg Config) *Lifecycle {
	return &Lifecycle{cfg: cfg, epoch: kafka.NoBrokerEpoch, published: kafka.NoOffset}
}

// Pauses after failures, in milliseconds.
const (
	minFailurePause = 100
	maxFailurePause = 1000
)

// State is where the broker stands.
func (l *Lifecycle) State() State { return l.state }

// Epoch is that of the broker's registration, kafka.NoBrokerEpoch while it has none.
func (l *Lifecycle) Epoch() kafka.BrokerEpoch { return l.epoch }

// Step takes one event and says what follows from it.
func (l *Lifecycle) Step(nowMs int64, ev Event) Effects {
	var out Effects
	switch ev := ev.(type) {
	case Started:
		l.state, l.startedMs, l.heardMs = Starting, nowMs, nowMs
	case Resumed:
		l.state, l.startedMs, l.heardMs, l.registeredBefore = Recovery, nowMs, nowMs, true
		l.epoch, l.dueMs = ev.Epoch, nowMs+l.cfg.IntervalMs
	case Registered:
		l.stepRegistered(nowMs, ev, &out)
	case Answered:
		l.stepAnswered(nowMs, ev, &out)
	case Published:
		l.stepPublished(ev)
	case Outgrown:
		l.outgrown, l.dirty = true, true
	case Renewed:
		l.wanted, l.dirty = ev.ID, true
	case Ready:
		l.ready, l.dirty = true, l.dirty || l.state == Recovery
		if ev.Alone && l.state == Recovery {
			l.state = Running
		}
	case DirectoryFailed:
		if !slices.Contains(l.offline, ev.ID) {
			if l.told == len(l.offline) {
				l.untoldMs = nowMs
			}
			l.offline, l.dirty = append(l.offline, ev.ID), true
		}
	case StopWanted:
		l.stepStop(nowMs)
	case Tick:
	default:
		panic(fmt.Sprintf("lifecycle: unknown event %T", ev))
	}
	l.act(nowMs, &out)
	return out
}

// stepRegistered takes the answer to a registration. Every error is tried again
// until the time is over: another run of this broker may still have its session.
func (l *Lifecycle) stepRegistered(nowMs int64, ev Registered, out *Effects) {
	l.inFlight = false
	if ev.Err == nil {
		ev.Err = ev.Code.Err()
	}
	if ev.Err != nil {
		l.backOff(nowMs)
		l.outgrown = l.epoch != kafka.NoBrokerEpoch       // the registration that there is still stands
		silent := l.cfg.Patient && ev.Code == errors.None // nobody has refused it
		if !silent && !l.registeredBefore && !l.outgrown && nowMs-l.startedMs >= l.cfg.RegistrationMs {
			out.Failed = fmt.Errorf("register this broker: no success within initial.broker.registration.timeout.ms=%d: %w", l.cfg.RegistrationMs,
				ev.Err)
			return
		}
		if l.failures == 1 {
			out.Note = fmt.Sprintf("registration failed and is tried again: %v", ev.Err)
		}
		return
	}
	// The registration began a session. The next thing to tell is that the broker
	// is ready.
	l.epoch, l.failures, l.dueMs, l.heardMs = ev.Epoch, 0, nowMs+l.cfg.IntervalMs, nowMs
	l.caughtUp()
	l.dirty = l.dirty || l.superseded()
	if len(l.offline) > 0 { // it names all directories that were there at the start
		l.told, l.untoldMs, l.dirty = 0, nowMs, true
	}
}

func (l *Lifecycle) backOff(nowMs int64) {
	l.failures++
	l.dueMs = nowMs + min(maxFailurePause, int64(minFailurePause)<<min(l.failures-1, 4))
}

func (l *Lifecycle) stepPublished(ev Published) {
	l.published = max(l.published, ev.Offset)
	l.caughtUp()
}

// caughtUp moves on when the broker's image holds its own registration, by which
// the controllers decide too (BrokerHeartbeatManager).
func (l *Lifecycle) caughtUp() {
	if l.state == Starting && l.epoch != kafka.NoBrokerEpoch && l.published >= kafka.Offset(l.epoch) {
		l.state, l.dirty = Recovery, l.ready
	}
}

func (l *Lifecycle) stepAnswered(nowMs int64, ev Answered, out *Effects) {
	l.inFlight = false
	if ev.Err == nil {
		ev.Err = ev.Code.Err()
	}
	if (ev.Code == errors.StaleBrokerEpoch || ev.Code == errors.BrokerIDNotRegistered) && l.state != PendingShutdown {
		l.registerAgain(nowMs)
		out.Note = fmt.Sprintf("the controllers do not know this broker's registration any more, so that it registers again: %v", ev.Err)
		return
	}
	if ev.Code != errors.None || ev.Err == nil {
		l.heard, l.heardMs = true, nowMs
	}
	if ev.Err != nil {
		if l.backOff(nowMs); l.failures == 1 {
			out.Note = fmt.Sprintf("a heartbeat failed: %v", ev.Err)
		}
		return
	}
	l.failures, l.dueMs = 0, nowMs+l.cfg.IntervalMs
	if l.told = l.telling; l.told < len(l.offline) {
		l.untoldMs = nowMs // it failed meanwhile, and is told next
	}
	l.unfenced = !ev.Fenced
	switch {
	case l.state == PendingShutdown && ev.ShouldShutDown:
		l.state = ShuttingDown
	case l.superseded() && ev.ShouldShutDown:
		l.registerAgain(nowMs)
		out.Note = "the previous registration has ended; registering as a new incarnation"
	case l.state == PendingShutdown, l.superseded(), l.state == Recovery && l.ready && ev.Fenced:
		l.dueMs = nowMs + min(impatience, l.cfg.IntervalMs)
	case l.state == Recovery && !ev.Fenced:
		l.state = Running
		out.Note = "unfenced"
	}
}

// registerAgain is for a broker whose registration is another's now, or gone: a
// request of an earlier run came late, or somebody unregistered it. Apache's broker
// goes on with heartbeats that nobody takes. If another process really has the id,
// the registration is refused as long as that one lives, and this one stays fenced.
func (l *Lifecycle) registerAgain(nowMs int64) {
	l.epoch, l.state, l.unfenced, l.registeredBefore = kafka.NoBrokerEpoch, Starting, false, true
	l.backOff(nowMs)
}

// superseded reports whether the broker has a registration that it must end, because it belongs to an earlier incarnation.
func (l *Lifecycle) superseded() bool { return l.epoch != kafka.NoBrokerEpoch && l.sent != l.wanted }

// A broker that is to stop stops without leave when no controller has answered it for
// loneShutdown, or where one has since it asked, for movingShutdown, but not before it has
// asked for lastCall (all in milliseconds).
//
// Leave is worth a wait only if somebody comes to give it: its leaderships move before it
// goes. While no controller is active nobody can take them, whether it waits or not, and
// the next active one gives them away as soon as it sees that the process is gone. So the
// wait has to bridge a failover of the controllers, which takes them a second or two, or
// an answer that is slow since many leaderships move, and nothing longer. Silence from
// before the stop counts: who has heard nobody for a minute knows already that this is
// no failover.
const loneShutdown, movingShutdown, lastCall = 5_000, 10_000, 1_000

// goesAlone is when the broker stops if no controller has answered by then; it is to stop.
func (l *Lifecycle) goesAlone() int64 {
	patience := int64(loneShutdown)
	if l.heard {
		patience = movingShutdown
	}
	return max(l.heardMs+patience, l.stopMs+lastCall)
}

// impatience is the time in milliseconds between heartbeats while the broker
// waits for the controllers: to be unfenced, or to have its leaders moved.
const impatience = 50

func (l *Lifecycle) stepStop(nowMs int64) {
	switch {
	case l.stopMs != 0:
	case l.cfg.ControlledShutdown && (l.state == Running || l.state == Recovery):
		l.state, l.stopMs, l.dirty, l.heard = PendingShutdown, nowMs, true, false
	default:
		l.state, l.stopMs = ShuttingDown, nowMs
	}
}

// act says what is to be sent now, or when to look again.
func (l *Lifecycle) act(nowMs int64, out *Effects) {
	if l.state == PendingShutdown && nowMs-l.stopMs >= l.cfg.ShutdownMs {
		l.state = ShuttingDown
		out.Note = "the controllers did not agree to the stop in time: stopping without them"
	}
	if l.state == PendingShutdown && l.cfg.Patient && nowMs >= l.goesAlone() {
		l.state = ShuttingDown
		out.Note = "no controller answers: stopping without them"
	}
	if l.state == NotRunning || l.state == ShuttingDown || out.Failed != nil {
		return
	}
	if l.cfg.DirectoryMs > 0 && l.told < len(l.offline) && nowMs-l.untoldMs >= l.cfg.DirectoryMs {
		out.Failed = fmt.Errorf("a log directory has failed, and the controllers could not be told for log.dir.failure.timeout.ms=%d: "+
			"they cannot find other leaders for its partitions; look at the network between this broker and the controllers", l.cfg.DirectoryMs)
		return
	}
	urgent := l.dirty && l.failures == 0
	switch {
	case l.inFlight:
	case nowMs < l.dueMs && !urgent:
		out.WakeAtMs = l.dueMs
	case l.epoch == kafka.NoBrokerEpoch, l.outgrown && l.failures == 0 && l.state != PendingShutdown && !l.superseded():
		// After a failure comes a heartbeat, so that the session does not end.
		l.inFlight, l.outgrown, out.Register = true, false, true
		l.sent, out.Incarnation = l.wanted, l.wanted
	default:
		l.inFlight, l.dirty, l.telling = true, false, len(l.offline)
		out.Heartbeat = &Heartbeat{
			Epoch: l.epoch, Offset: l.published, WantFence: l.state == Starting || l.state == Recovery && !l.ready,
			WantShutDown: l.state == PendingShutdown || l.superseded(), Offline: slices.Clone(l.offline),
		}
	}
	if l.state == PendingShutdown {
		end := l.stopMs + l.cfg.ShutdownMs
		if l.cfg.Patient {
			end = min(end, l.goesAlone())
		}
		if out.WakeAtMs == 0 || end < out.WakeAtMs {
			out.WakeAtMs = end
		}
	}
}
