package controller

import (
	"cmp"
	"math"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

// Sessions is the soft state that the active controller keeps about brokers and does not write to the log (Kafka's BrokerHeartbeatManager and
// BrokerHeartbeatTracker). For each broker it holds the time of the last contact, the metadata offset that the broker has applied, and the offset
// that the other brokers must apply before its controlled shutdown can complete.
//
// Sessions has no clock and no lock. Times are passed in as milliseconds from a single monotonic clock, and only the quorum's event loop uses it. A
// broker has at most one session, for its latest broker epoch. Only Reset, Registered and Touch create a session, and Touch is called only for a
// broker that a decision found to be registered. After Prune, there are therefore never more sessions than registered brokers.
//
// Decisions only read it. The event loop calls Reset on activation and Touch when a heartbeat arrives. After folding the records of a decision, it
// calls Registered for RegisterBroker, Heartbeat for Heartbeat, and Prune for any decision that fences or removes a broker.
type Sessions struct {
	brokers map[kafka.BrokerID]*session
	// presumed maps each broker that was fenced or replaced because it was proven to have crashed to the time at which its session would have expired. A
	// broker is registered when its entry is added, and Sessions.ClearPresumedDead removes the entry shortly after that time.
	presumed map[kafka.BrokerID]int64
}

type session struct {
	epoch          kafka.BrokerEpoch
	lastContactMs  int64
	metadataOffset kafka.Offset // the latest offset that the broker reported as applied, or NoOffset
	// shutdownOffset is the offset of the last record that moved leadership off a broker in controlled shutdown, or NoOffset if the broker is not in
	// controlled shutdown.
	shutdownOffset          kafka.Offset
	wantFence, wantShutdown bool
	suspect                 protocol.SuspectLogs
	// disconnected is true if the broker closed its heartbeat connection and has not contacted the controller since.
	disconnected bool
	// exited is true if the broker closed that connection while it was fenced, or was fenced because it was proven to have crashed.
	exited bool
	// heartbeatMs is when the last heartbeat arrived, or 0. Unlike lastContactMs, a pause or an election of the controller does not advance it.
	heartbeatMs int64
	// noContact is true if the broker is known only from the log, because it has not contacted this controller since the controller became active.
	noContact bool
}

// BrokerSession is a snapshot of one session.
type BrokerSession struct {
	ID             kafka.BrokerID
	Epoch          kafka.BrokerEpoch
	LastContactMs  int64
	MetadataOffset kafka.Offset // kafka.NoOffset if unknown
	// WantFence and WantShutdown are the values from the last heartbeat.
	WantFence, WantShutdown bool
	// Suspect lists the logs that the last heartbeat does not confirm.
	Suspect protocol.SuspectLogs
}

// NewSessions returns an empty set of sessions, which is the state of a standby controller.
func NewSessions() *Sessions {
	return &Sessions{brokers: map[kafka.BrokerID]*session{}, presumed: map[kafka.BrokerID]int64{}}
}

// Reset discards all state when the controller becomes active. Every unfenced broker gets a new session that starts at nowMs, so that no broker is
// fenced because of the time spent in the controller election. A broker in controlled shutdown waits until the other brokers have applied all of img.
func (s *Sessions) Reset(img *image.Image, nowMs int64) {
	clear(s.brokers)
	clear(s.presumed)
	for b := range img.Brokers() {
		if b.Fenced {
			continue
		}
		fresh := newSession(b.Epoch, nowMs)
		fresh.noContact = true
		if b.InControlledShutdown {
			fresh.shutdownOffset = img.At().Offset
		}
		s.brokers[b.ID] = fresh
	}
}

func newSession(epoch kafka.BrokerEpoch, nowMs int64) *session {
	return &session{epoch: epoch, lastContactMs: nowMs, metadataOffset: kafka.NoOffset, shutdownOffset: kafka.NoOffset}
}

// Touch records that a broker contacted the controller at nowMs and has applied the metadata up to metadataOffset. Call it only with the broker's
// registered epoch, because a heartbeat with any other epoch does not show that the registered broker is alive.
func (s *Sessions) Touch(id kafka.BrokerID, epoch kafka.BrokerEpoch, nowMs int64, metadataOffset kafka.Offset) {
	b := s.brokers[id]
	if b == nil || b.epoch != epoch {
		b = newSession(epoch, nowMs)
		s.brokers[id] = b
	}
	b.lastContactMs = max(b.lastContactMs, nowMs)
	b.metadataOffset = metadataOffset
	b.disconnected, b.exited, b.noContact = false, false, false
}

// ExtendAfterPause extends every session, and every presumed-dead deadline, by pauseMs. The controller was paused for that long and could not receive
// heartbeats.
func (s *Sessions) ExtendAfterPause(pauseMs, nowMs int64) {
	for _, b := range s.brokers {
		b.lastContactMs = min(nowMs, b.lastContactMs+pauseMs)
	}
	for id := range s.presumed {
		s.presumed[id] += pauseMs
	}
}

// MarkDisconnected records that an unfenced broker closed the connection that carried its last heartbeat.
func (s *Sessions) MarkDisconnected(id kafka.BrokerID, epoch kafka.BrokerEpoch) {
	if b := s.brokers[id]; b != nil && b.epoch == epoch {
		b.disconnected = true
	}
}

// MarkExited is like MarkDisconnected, but for a fenced broker.
func (s *Sessions) MarkExited(id kafka.BrokerID, epoch kafka.BrokerEpoch) {
	if b := s.brokers[id]; b != nil && b.epoch == epoch {
		b.exited = true
	}
}

// Exited reports whether a fenced broker that had recent contact with the controller has exited: it was instructed to shut down or its connection
// closed, and it has made no contact since. Otherwise the broker may still be starting up.
func (s *Sessions) Exited(id kafka.BrokerID, epoch kafka.BrokerEpoch) bool {
	b := s.brokers[id]
	return b == nil || b.epoch != epoch || b.exited || b.disconnected || b.wantShutdown
}

// LostContact reports whether there is no longer any evidence that a broker is alive, even though its session may still be valid. That is the case if it
// closed its heartbeat connection and has made no contact since, or if this controller has been active for a third of the session timeout without any
// contact from it. A live broker sends a heartbeat every broker.heartbeat.interval.ms, which with Kafka's defaults is less than a quarter of the
// session timeout.
func (s *Sessions) LostContact(id kafka.BrokerID, epoch kafka.BrokerEpoch, nowMs, timeoutMs int64) bool {
	b := s.brokers[id]
	return b != nil && b.epoch == epoch && b.lostContact(nowMs, timeoutMs)
}

func (b *session) lostContact(nowMs, timeoutMs int64) bool {
	return b.disconnected || b.noContact && b.lastContactMs+timeoutMs/3 <= nowMs
}

// intactSince reports whether a heartbeat of the broker has confirmed its log of a partition at or after sinceMs, on a connection that is still open.
func (s *Sessions) intactSince(id kafka.BrokerID, key PartitionKey, sinceMs int64) bool {
	b := s.brokers[id]
	return b != nil && !b.disconnected && b.heartbeatMs >= sinceMs && !b.suspect.Contains(key.Topic, key.Partition)
}

// PresumeDead records that a broker was fenced or replaced because it was proven to have crashed. It returns the time at which the broker's session
// would have expired.
func (s *Sessions) PresumeDead(id kafka.BrokerID, nowMs, timeoutMs int64) (untilMs int64) {
	if b := s.brokers[id]; b != nil {
		b.exited = true
	}
	return s.PresumeHanging(id, nowMs, timeoutMs)
}

// PresumeHanging is like PresumeDead, but for a hung broker that may resume. The same elections are deferred, but the broker is not marked as exited.
func (s *Sessions) PresumeHanging(id kafka.BrokerID, nowMs, timeoutMs int64) (untilMs int64) {
	untilMs = nowMs + timeoutMs
	if b := s.brokers[id]; b != nil {
		untilMs = b.lastContactMs + timeoutMs
	}
	s.presumed[id] = untilMs
	return untilMs
}

// PresumeFenced presumes every fenced broker in img dead until untilMs, because a new active controller does not know which of them its predecessor
// fenced on proof of a crash. The copy from ZooKeeper also uses it, to defer unclean elections until a new broker has had time to unfence.
func (s *Sessions) PresumeFenced(img *image.Image, untilMs int64) {
	for b := range img.Brokers() {
		if b.Fenced {
			s.presumed[b.ID] = untilMs
		}
	}
}

// NextPresumedExpired returns the broker with the lowest ID whose presumed-dead period ended before nowMs. The elections that were deferred for that
// broker are now due. Sessions.ClearPresumedDead removes it.
func (s *Sessions) NextPresumedExpired(nowMs int64) (broker kafka.BrokerID, due bool) {
	for id, until := range s.presumed {
		if until < nowMs && (!due || id < broker) {
			broker, due = id, true
		}
	}
	return broker, due
}

// ClearPresumedDead clears the presumed-dead state of a broker.
func (s *Sessions) ClearPresumedDead(id kafka.BrokerID) { delete(s.presumed, id) }

// presumedDead reports whether a broker was fenced or replaced because it was proven to have crashed, and its session would not have expired yet.
func (s *Sessions) presumedDead(id kafka.BrokerID, nowMs int64) bool {
	until, ok := s.presumed[id]
	return ok && nowMs <= until
}

// Heartbeat records the outcome of a heartbeat. It touches the session and stores what the broker has reported. If the broker entered controlled
// shutdown, the last offset of img becomes the offset that the other brokers must apply before the shutdown can complete. The image must include the
// records of the heartbeat's decision.
func (s *Sessions) Heartbeat(img *image.Image, c BrokerSession) {
	s.Touch(c.ID, c.Epoch, c.LastContactMs, c.MetadataOffset)
	b := s.brokers[c.ID]
	b.heartbeatMs = c.LastContactMs
	b.wantFence, b.wantShutdown, b.suspect = c.WantFence, c.WantShutdown, c.Suspect
	switch reg := img.Broker(c.ID); {
	case reg == nil || reg.Fenced || !reg.InControlledShutdown:
		b.shutdownOffset = kafka.NoOffset
	case b.shutdownOffset == kafka.NoOffset:
		b.shutdownOffset = img.At().Offset
	}
}

// Registered starts the session for a registration that was just accepted. An amended registration (with the same epoch) keeps the existing session.
// If the previous incarnation has lost contact and is replaced before its session expires, it is presumed dead.
func (s *Sessions) Registered(id kafka.BrokerID, epoch kafka.BrokerEpoch, nowMs, timeoutMs int64) {
	b := s.brokers[id]
	if b != nil && b.epoch == epoch {
		b.lastContactMs = max(b.lastContactMs, nowMs)
		b.disconnected, b.exited, b.noContact = false, false, false
		return
	}
	if b != nil && b.lostContact(nowMs, timeoutMs) && !b.expired(nowMs, timeoutMs) {
		s.PresumeDead(id, nowMs, timeoutMs)
	}
	s.brokers[id] = newSession(epoch, nowMs)
}

// Remove deletes a broker's session.
func (s *Sessions) Remove(id kafka.BrokerID) { delete(s.brokers, id) }

// Prune deletes the sessions of brokers that are not registered with the session's epoch. It also deletes the sessions of fenced brokers that have
// made no contact for timeoutMs, since there is nothing left to fence.
func (s *Sessions) Prune(img *image.Image, nowMs, timeoutMs int64) {
	for id, b := range s.brokers {
		reg := img.Broker(id)
		if reg == nil || reg.Epoch != b.epoch || reg.Fenced && b.expired(nowMs, timeoutMs) {
			delete(s.brokers, id)
		}
	}
}

func (b *session) expired(nowMs, timeoutMs int64) bool { return b.lastContactMs+timeoutMs < nowMs }

// Valid reports whether the broker contacted the controller with this epoch within the last timeoutMs.
func (s *Sessions) Valid(id kafka.BrokerID, epoch kafka.BrokerEpoch, nowMs, timeoutMs int64) bool {
	b := s.brokers[id]
	return b != nil && b.epoch == epoch && !b.expired(nowMs, timeoutMs)
}

// Expired returns the sessions whose last contact was before nowMs-timeoutMs, oldest first, with ties ordered by broker ID.
func (s *Sessions) Expired(nowMs, timeoutMs int64) []BrokerSession {
	var out []BrokerSession
	for id, b := range s.brokers {
		if b.expired(nowMs, timeoutMs) {
			out = append(out, b.view(id))
		}
	}
	slices.SortFunc(out, func(a, b BrokerSession) int {
		return cmp.Or(cmp.Compare(a.LastContactMs, b.LastContactMs), cmp.Compare(a.ID, b.ID))
	})
	return out
}

func (b *session) view(id kafka.BrokerID) BrokerSession {
	return BrokerSession{
		ID: id, Epoch: b.epoch, LastContactMs: b.lastContactMs, MetadataOffset: b.metadataOffset,
		WantFence: b.wantFence, WantShutdown: b.wantShutdown, Suspect: b.suspect,
	}
}

// Len returns the number of sessions.
func (s *Sessions) Len() int { return len(s.brokers) }

// LowestActiveOffset returns the lowest metadata offset that an active broker (unfenced and not in controlled shutdown) is known to have applied. It
// returns NoOffset if an active broker has not reported an offset yet, and math.MaxInt64 if there are no active brokers.
func (s *Sessions) LowestActiveOffset(img *image.Image) kafka.Offset {
	lowest := kafka.Offset(math.MaxInt64)
	for reg := range img.Brokers() {
		if !reg.Active() {
			continue
		}
		if b := s.brokers[reg.ID]; b == nil || b.epoch != reg.Epoch {
			lowest = kafka.NoOffset
		} else {
			lowest = min(lowest, b.metadataOffset)
		}
	}
	return lowest
}

// ShutdownOffset returns the offset that every active broker must have applied before the broker's controlled shutdown can complete, or false if it
// is unknown.
func (s *Sessions) ShutdownOffset(id kafka.BrokerID, epoch kafka.BrokerEpoch) (kafka.Offset, bool) {
	b := s.brokers[id]
	if b == nil || b.epoch != epoch || b.shutdownOffset == kafka.NoOffset {
		return kafka.NoOffset, false
	}
	return b.shutdownOffset, true
}
