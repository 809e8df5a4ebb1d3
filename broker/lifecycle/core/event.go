package core

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Event is an input to the lifecycle state machine.
type Event interface{ lifecycleEvent() }

// Started starts the lifecycle of a broker that must register.
type Started struct{}

// Resumed starts the lifecycle of a broker that resumes its previous incarnation, with the epoch of that registration.
type Resumed struct{ Epoch kafka.BrokerEpoch }

// Interim starts the lifecycle of a broker that must register, and that uses the epoch of its previous incarnation until a controller has accepted that.
type Interim struct{ Epoch kafka.BrokerEpoch }

// Registered is the result of a registration request. If a response arrived, Err is nil and Code is its error code.
type Registered struct {
	Epoch kafka.BrokerEpoch
	Code  errcode.Code
	Err   error
	// Decommissioned is true if the controller rejected the registration because the broker was decommissioned.
	Decommissioned bool
}

// HeartbeatResult is the result of a heartbeat. If a response arrived, Err is nil and Code is its error code.
type HeartbeatResult struct {
	Fenced, ShouldShutDown bool
	Code                   errcode.Code
	Err                    error
}

// Published reports that every publisher has applied the metadata image at Offset.
type Published struct {
	Offset kafka.Offset
	// Cordoned lists the cordoned log directories to report as of that image. An empty list uncordons all directories, and nil reports nothing.
	Cordoned []kafka.DirectoryID
}

// RegistrationOutdated reports that the registration predates an upgrade and lacks fields that the cluster's metadata.version now supports.
type RegistrationOutdated struct{}

// Renewed reports that the broker must register as a new incarnation without a previous epoch, because a replica has lost records. The controllers
// reject a second registration while the first has a session, so the broker first ends the session with a controlled shutdown. The process continues
// to run.
type Renewed struct{ ID kafka.UUID }

// Ready reports that the logs are open and the listeners are bound. WithoutQuorum is true if no controller is available to unfence the broker and the broker
// may serve without one.
type Ready struct{ WithoutQuorum bool }

// DirectoryFailed reports that a log directory has gone offline.
type DirectoryFailed struct{ ID kafka.DirectoryID }

// ShutdownRequested requests that the broker shut down.
type ShutdownRequested struct{}

// Tick reports that time has passed. Effects.WakeAtMs specifies when the next Tick is due.
type Tick struct{}

func (Started) lifecycleEvent()              {}
func (Resumed) lifecycleEvent()              {}
func (Interim) lifecycleEvent()              {}
func (Registered) lifecycleEvent()           {}
func (HeartbeatResult) lifecycleEvent()      {}
func (Published) lifecycleEvent()            {}
func (RegistrationOutdated) lifecycleEvent() {}
func (Renewed) lifecycleEvent()              {}
func (Ready) lifecycleEvent()                {}
func (DirectoryFailed) lifecycleEvent()      {}
func (ShutdownRequested) lifecycleEvent()    {}
func (Tick) lifecycleEvent()                 {}

// Effects lists the actions that the shell must perform after a step.
type Effects struct {
	// Register requests a registration, and Heartbeat requests a heartbeat. At most one of them is set.
	Register  bool
	Heartbeat *Heartbeat
	// Incarnation is the ID of the last Renewed event, which the registration must use. It is zero if there was none.
	Incarnation kafka.UUID
	// WakeAtMs is the time at which the next Tick is due, or 0 if none is needed.
	WakeAtMs int64
	// Failed is a fatal error that stops the broker.
	Failed error
	// Note is an optional message to log.
	Note string
}

// Heartbeat is the content of one BrokerHeartbeat request.
type Heartbeat struct {
	Epoch                   kafka.BrokerEpoch
	Offset                  kafka.Offset
	WantFence, WantShutDown bool
	Offline                 []kafka.DirectoryID
	Cordoned                []kafka.DirectoryID // see Published
}
