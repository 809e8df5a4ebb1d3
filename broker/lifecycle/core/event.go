package core

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// Event is what can happen in a broker's life.
type Event interface{ lifecycleEvent() }

// Started begins the life of a broker that has to register.
type Started struct{}

// Resumed begins the life of a broker that goes on as who it was, with the epoch of
// its registration.
type Resumed struct{ Epoch kafka.BrokerEpoch }

// Registered is the answer to a registration. Err is nil where Code says it.
type Registered struct {
	Epoch kafka.BrokerEpoch
	Code  errors.Code
	Err   error
}

// Answered is the answer to a heartbeat. Err is nil where Code says it.
type Answered struct {
	Fenced, ShouldShutDown bool
	Code                   errors.Code
	Err                    error
}

// Published says that every publisher has acted on the image of an offset.
type Published struct{ Offset kafka.Offset }

// Outgrown says that the registration lacks what the cluster's metadata.version has room for
// by now: it was made before an upgrade.
type Outgrown struct{}

// Renewed says that the broker must register as a new incarnation without a previous epoch, because a replica has lost
// records. The controllers reject a second registration while the first has a session, so the broker first ends the
// session with a controlled shutdown. The process continues to run.
type Renewed struct{ ID kafka.UUID }

// Ready says that logs are open and listeners bound; Alone, that no controller is there
// to say that the broker may lead, and it needs none.
type Ready struct{ Alone bool }

// DirectoryFailed says that a log directory cannot be used any more.
type DirectoryFailed struct{ ID kafka.DirectoryID }

// StopWanted says that the broker is to stop.
type StopWanted struct{}

// Tick says that time has passed; Effects.WakeAtMs tells when it is due.
type Tick struct{}

func (Started) lifecycleEvent()         {}
func (Resumed) lifecycleEvent()         {}
func (Registered) lifecycleEvent()      {}
func (Answered) lifecycleEvent()        {}
func (Published) lifecycleEvent()       {}
func (Outgrown) lifecycleEvent()        {}
func (Renewed) lifecycleEvent()         {}
func (Ready) lifecycleEvent()           {}
func (DirectoryFailed) lifecycleEvent() {}
func (StopWanted) lifecycleEvent()      {}
func (Tick) lifecycleEvent()            {}

// Effects is what the shell has to do after a step.
type Effects struct {
	// Register asks for a registration, Heartbeat for a heartbeat; at most one of them.
	Register  bool
	Heartbeat *Heartbeat
	// Incarnation is the ID of the last Renewed event, which the registration must use. It is zero if there was none.
	Incarnation kafka.UUID
	// WakeAtMs is when a Tick is wanted, 0 for never.
	WakeAtMs int64
	// Failed ends the broker.
	Failed error
	// Note is for the log; often empty.
	Note string
}

// Heartbeat is what one BrokerHeartbeat says.
type Heartbeat struct {
	Epoch                   kafka.BrokerEpoch
	Offset                  kafka.Offset
	WantFence, WantShutDown bool
	Offline                 []kafka.DirectoryID
}
