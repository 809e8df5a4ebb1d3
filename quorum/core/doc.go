// Package core implements the controller's event loop as a deterministic state machine. Step takes one event (a request, a committed batch, an
// election result, a clock tick) and returns the effects to execute. The core has no goroutines, clock, disk or network access, so a simulator can
// run it unchanged.
//
// The Controller in package quorum feeds events to the core and executes its effects. The core calls package quorum/controller to decide each request
// on the metadata image.
//
//kvorum:pure
package core
