package core

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// ErrDecommissioned stops a broker that was decommissioned before it began to serve.
var ErrDecommissioned = errors.New("this broker was decommissioned and cannot register again")

// Config holds the lifecycle settings. All times are in milliseconds.
type Config struct {
	IntervalMs     int64 // broker.heartbeat.interval.ms
	RegistrationMs int64 // initial.broker.registration.timeout.ms
	// ControlledShutdown makes the broker request a controlled shutdown before it stops, and wait at most ShutdownMs for approval.
	ControlledShutdown bool
	ShutdownMs         int64
	// DirectoryMs is how long a directory failure may remain unreported to the controllers (log.dir.failure.timeout.ms). Zero means no limit.
	DirectoryMs int64
	// ServeWithoutQuorum makes the broker wait indefinitely for a controller to respond to its registration, instead of failing after RegistrationMs. It also lets
	// the broker shut down early if no controller responds (see noControllerDeadline).
	ServeWithoutQuorum bool
}

// Lifecycle is the broker lifecycle state machine (BrokerLifecycleManager in Apache Kafka). It decides when to register and what each heartbeat
// reports. At most one request is in flight. Heartbeats are sent once per interval, and immediately after any change that affects the controllers'
// decisions, so that progress never waits for a timer.
type Lifecycle struct {
	cfg   Config
	state State
	epoch kafka.BrokerEpoch

	startedMs int64
	// registeredBefore is true if the broker has served before. Such a broker no longer fails when a registration times out.
	registeredBefore bool
	// hasRun is true once this process has reached the Running state. decommissioned is true if the last registration response said so.
	hasRun, decommissioned bool
	// outdated is true if the broker must resend its registration as the same incarnation. The broker keeps its epoch and its state.
	outdated bool
	// interim is true while epoch belongs to the previous incarnation. The broker then only registers, because a heartbeat would keep that one alive.
	interim bool
	// wanted is the ID of the last Renewed event, and sent is the ID in the last registration request. Zero stands for the
	// incarnation that the broker started as.
	wanted, sent kafka.UUID
	// published is the offset of the latest image that every publisher has applied.
	published kafka.Offset
	cordoned  []kafka.DirectoryID // see Published
	// ready is true once the broker has completed its local startup work.
	ready bool
	// unfenced is the state reported by the last heartbeat response.
	unfenced bool
	offline  []kafka.DirectoryID // failed directories, in order of failure
	// reported is the number of offline directories that the controllers have acknowledged, and reporting is the number listed in the in-flight
	// heartbeat. unreportedSinceMs is the time since which a failure has been unacknowledged.
	reported, reporting int
	unreportedSinceMs   int64

	inFlight bool
	// dirty is true if something has changed since the last heartbeat was built, so the next one must be sent immediately.
	dirty     bool
	failures  int
	dueMs     int64 // when the next request is due
	stopMs    int64 // when shutdown started; 0 until then
	responded bool  // a controller has responded since shutdown started
	// lastResponseMs is the time of the last response from a controller, or the broker's start time if there was none.
	lastResponseMs int64
}

// New returns the lifecycle of a broker that has not started yet.
func New(cfg Config) *Lifecycle {
	return &Lifecycle{cfg: cfg, epoch: kafka.NoBrokerEpoch, published: kafka.NoOffset}
}

var retryBackoff = backoff.Schedule{Initial: 100 * time.Millisecond, Max: time.Second}

// State returns the current lifecycle state.
func (l *Lifecycle) State() State { return l.state }

// Epoch returns the broker epoch, or kafka.NoBrokerEpoch if the broker is not registered.
func (l *Lifecycle) Epoch() kafka.BrokerEpoch { return l.epoch }

// Decommissioned reports whether the controllers reject the broker's registration because it was decommissioned.
func (l *Lifecycle) Decommissioned() bool { return l.decommissioned }

// Step applies one event and returns the resulting effects.
func (l *Lifecycle) Step(nowMs int64, ev Event) Effects {
	var out Effects
	switch ev := ev.(type) {
	case Started:
		l.state, l.startedMs, l.lastResponseMs = Starting, nowMs, nowMs
	case Resumed:
		l.state, l.startedMs, l.lastResponseMs, l.registeredBefore = Recovery, nowMs, nowMs, true
		l.epoch, l.dueMs = ev.Epoch, nowMs+l.cfg.IntervalMs
	case Interim:
		l.state, l.startedMs, l.lastResponseMs, l.registeredBefore = Recovery, nowMs, nowMs, true
		l.epoch, l.interim = ev.Epoch, true
	case Registered:
		l.stepRegistered(nowMs, ev, &out)
	case HeartbeatResult:
		l.stepHeartbeatResult(nowMs, ev, &out)
	case Published:
		l.stepPublished(ev)
	case RegistrationOutdated:
		l.outdated, l.dirty = true, true
	case Renewed:
		l.wanted, l.dirty = ev.ID, true
	case Ready:
		l.ready, l.dirty = true, l.dirty || l.state == Recovery
		if ev.WithoutQuorum && l.state == Recovery {
			l.state = Running
		}
	case DirectoryFailed:
		if !slices.Contains(l.offline, ev.ID) {
			if l.reported == len(l.offline) {
				l.unreportedSinceMs = nowMs
			}
			l.offline, l.dirty = append(l.offline, ev.ID), true
		}
	case ShutdownRequested:
		l.stepStop(nowMs)
	case Tick:
	default:
		panic(fmt.Sprintf("lifecycle: unknown event %T", ev))
	}
	l.hasRun = l.hasRun || l.state == Running
	l.act(nowMs, &out)
	return out
}

// stepRegistered handles the result of a registration request. Errors are retried until the registration timeout, because an earlier process of this
// broker may still hold its session.
func (l *Lifecycle) stepRegistered(nowMs int64, ev Registered, out *Effects) {
	l.inFlight = false
	if ev.Decommissioned {
		l.stepDecommissioned(nowMs, out)
		return
	}
	if ev.Err == nil {
		l.decommissioned, ev.Err = false, ev.Code.Err()
	}
	if ev.Err != nil {
		l.backOff(nowMs)
		l.outdated = l.epoch != kafka.NoBrokerEpoch && !l.interim         // the existing registration remains valid
		noResponse := l.cfg.ServeWithoutQuorum && ev.Code == errcode.None // no controller has rejected the registration
		if !noResponse && !l.registeredBefore && !l.outdated && nowMs-l.startedMs >= l.cfg.RegistrationMs {
			out.Failed = fmt.Errorf("broker registration did not succeed within initial.broker.registration.timeout.ms=%d: %w", l.cfg.RegistrationMs,
				ev.Err)
			return
		}
		if l.failures == 1 {
			out.Note = fmt.Sprintf("registration failed, retrying: %v", ev.Err)
		}
		return
	}
	if l.interim {
		l.state, l.interim = Starting, false
	}
	// The registration started a session. The next thing to report is that the broker is ready.
	l.epoch, l.failures, l.dueMs, l.lastResponseMs = ev.Epoch, 0, nowMs+l.cfg.IntervalMs, nowMs
	l.caughtUp()
	l.dirty = l.dirty || l.superseded()
	if len(l.offline) > 0 { // the registration lists every directory that was online at startup
		l.reported, l.unreportedSinceMs, l.dirty = 0, nowMs, true
	}
}

// stepDecommissioned stops a broker that is starting. A broker that has been running still responds to the clients that bootstrap from it, and registers
// again if the operator cancels the decommission.
func (l *Lifecycle) stepDecommissioned(nowMs int64, out *Effects) {
	switch {
	case !l.hasRun:
		out.Failed = ErrDecommissioned
	case !l.decommissioned:
		out.Note = "this broker was decommissioned; it has no replicas and stays unregistered unless the decommission is canceled"
	}
	l.decommissioned = true
	l.backOff(nowMs)
}

func (l *Lifecycle) backOff(nowMs int64) {
	l.failures++
	l.dueMs = nowMs + retryBackoff.Delay(l.failures).Milliseconds()
}

func (l *Lifecycle) stepPublished(ev Published) {
	l.published = max(l.published, ev.Offset)
	if l.state != Starting && ev.Cordoned != nil && (l.cordoned == nil || !slices.Equal(l.cordoned, ev.Cordoned)) {
		l.dirty = true
	}
	l.cordoned = ev.Cordoned
	l.caughtUp()
}

// caughtUp moves from Starting to Recovery once the broker's image contains its own registration. The controllers use the same condition
// (BrokerHeartbeatManager in Apache Kafka).
func (l *Lifecycle) caughtUp() {
	if l.state == Starting && l.epoch != kafka.NoBrokerEpoch && l.published >= kafka.Offset(l.epoch) {
		l.state, l.dirty = Recovery, l.ready
	}
}

func (l *Lifecycle) stepHeartbeatResult(nowMs int64, ev HeartbeatResult, out *Effects) {
	l.inFlight = false
	if ev.Err == nil {
		ev.Err = ev.Code.Err()
	}
	if ev.Code == errcode.StaleBrokerEpoch || ev.Code == errcode.BrokerIDNotRegistered {
		l.stepUnrecognized(nowMs, ev.Err, out)
		return
	}
	if ev.Code != errcode.None || ev.Err == nil {
		l.responded, l.lastResponseMs = true, nowMs
	}
	if ev.Err != nil {
		if l.backOff(nowMs); l.failures == 1 {
			out.Note = fmt.Sprintf("heartbeat failed: %v", ev.Err)
		}
		return
	}
	l.failures, l.dueMs = 0, nowMs+l.cfg.IntervalMs
	if l.reported = l.reporting; l.reported < len(l.offline) {
		l.unreportedSinceMs = nowMs // another directory has failed since; the next heartbeat reports it
	}
	l.unfenced = !ev.Fenced
	switch {
	case l.state == PendingShutdown && ev.ShouldShutDown:
		l.state = ShuttingDown
	case l.superseded() && ev.ShouldShutDown:
		l.registerAgain(nowMs)
		out.Note = "the previous registration has ended; registering as a new incarnation"
	case l.state == PendingShutdown, l.superseded(), l.state == Recovery && l.ready && ev.Fenced:
		l.dueMs = nowMs + min(fastHeartbeatMs, l.cfg.IntervalMs)
	case l.state == Recovery && !ev.Fenced:
		l.state = Running
		out.Note = "unfenced"
	}
}

// stepUnrecognized handles a heartbeat that was rejected because the registration no longer exists. No controller will approve the shutdown of such a broker,
// and none has leaderships to move for it.
func (l *Lifecycle) stepUnrecognized(nowMs int64, cause error, out *Effects) {
	next := "registering again"
	if l.stopMs != 0 {
		l.state, next = ShuttingDown, "shutting down"
	} else {
		l.registerAgain(nowMs)
	}
	out.Note = fmt.Sprintf("the controllers no longer recognize this broker's registration, %s: %v", next, cause)
}

// registerAgain restarts registration after the broker's registration was replaced or removed, either by a delayed request from an earlier process or
// by an operator who unregistered the broker. An Apache Kafka broker keeps sending heartbeats that the controller rejects. If another process really
// uses the same broker ID, registration is rejected while that process is alive, and this broker stays fenced.
func (l *Lifecycle) registerAgain(nowMs int64) {
	l.epoch, l.state, l.unfenced, l.registeredBefore = kafka.NoBrokerEpoch, Starting, false, true
	l.backOff(nowMs)
}

// superseded reports whether the broker has a registration that it must end, because it belongs to an earlier incarnation.
func (l *Lifecycle) superseded() bool { return l.epoch != kafka.NoBrokerEpoch && l.sent != l.wanted }

// A broker abandons controlled shutdown if no controller has responded for noControllerWaitMs, or for slowControllerWaitMs if a controller has
// responded since the shutdown started. It always tries for at least minShutdownWaitMs.
//
// Controlled shutdown is worth waiting for only if a controller can move the broker's leaderships before the broker exits. While no controller is
// active, leaderships cannot move whether or not the broker waits, and the next active controller moves them as soon as it detects that the process
// is gone. The wait therefore only needs to cover a controller failover, which takes a second or two, or a response that is slow because many
// leaderships are moving. Time without a response before the shutdown counts too, because a broker that has had no response for a minute already
// knows that this is not a failover.
const noControllerWaitMs, slowControllerWaitMs, minShutdownWaitMs = 5_000, 10_000, 1_000

// noControllerDeadline returns the time at which a broker in controlled shutdown stops waiting for a controller to respond.
func (l *Lifecycle) noControllerDeadline() int64 {
	wait := int64(noControllerWaitMs)
	if l.responded {
		wait = slowControllerWaitMs
	}
	return max(l.lastResponseMs+wait, l.stopMs+minShutdownWaitMs)
}

// fastHeartbeatMs is the heartbeat interval while the broker waits for the controllers to unfence it or to move its leaderships.
const fastHeartbeatMs = 50

func (l *Lifecycle) stepStop(nowMs int64) {
	switch {
	case l.stopMs != 0:
	case l.cfg.ControlledShutdown && !l.interim && (l.state == Running || l.state == Recovery):
		l.state, l.stopMs, l.dirty, l.responded = PendingShutdown, nowMs, true, false
	default:
		l.state, l.stopMs = ShuttingDown, nowMs
	}
}

// act decides which request to send now, or when to wake up next.
func (l *Lifecycle) act(nowMs int64, out *Effects) {
	if l.state == PendingShutdown && nowMs-l.stopMs >= l.cfg.ShutdownMs {
		l.state = ShuttingDown
		out.Note = "timed out waiting for controlled shutdown, shutting down without approval"
	}
	if l.state == PendingShutdown && l.cfg.ServeWithoutQuorum && nowMs >= l.noControllerDeadline() {
		l.state = ShuttingDown
		out.Note = "controlled shutdown failed: no controller is responding; shutting down"
	}
	if l.state == NotRunning || l.state == ShuttingDown || out.Failed != nil {
		return
	}
	if l.cfg.DirectoryMs > 0 && l.reported < len(l.offline) && nowMs-l.unreportedSinceMs >= l.cfg.DirectoryMs {
		out.Failed = fmt.Errorf("cannot report a failed log directory to the controllers within log.dir.failure.timeout.ms=%d, so they cannot elect new leaders "+
			"for its partitions; check the network between this broker and the controllers", l.cfg.DirectoryMs)
		return
	}
	urgent := l.dirty && l.failures == 0
	switch {
	case l.inFlight:
	case nowMs < l.dueMs && !urgent:
		out.WakeAtMs = l.dueMs
	case l.epoch == kafka.NoBrokerEpoch, l.interim, l.outdated && l.failures == 0 && l.state != PendingShutdown && !l.superseded():
		// If re-registration fails, a heartbeat is sent before the next attempt, so that the session does not expire.
		l.inFlight, l.outdated, out.Register = true, false, true
		l.sent, out.Incarnation = l.wanted, l.wanted
	default:
		l.inFlight, l.dirty, l.reporting = true, false, len(l.offline)
		out.Heartbeat = &Heartbeat{
			Epoch: l.epoch, Offset: l.published, WantFence: l.state == Starting || l.state == Recovery && !l.ready,
			WantShutDown: l.state == PendingShutdown || l.superseded(), Offline: slices.Clone(l.offline),
		}
		if l.state != Starting { // until the broker has caught up, its image may hold an outdated cordoned.log.dirs
			out.Heartbeat.Cordoned = l.cordoned
		}
	}
	if l.state == PendingShutdown {
		end := l.stopMs + l.cfg.ShutdownMs
		if l.cfg.ServeWithoutQuorum {
			end = min(end, l.noControllerDeadline())
		}
		if out.WakeAtMs == 0 || end < out.WakeAtMs {
			out.WakeAtMs = end
		}
	}
}
