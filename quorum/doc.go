// Package quorum implements the controller: the event loop that owns the cluster metadata while this node is the active controller, and the request
// handlers that serve brokers, tools and clients.
//
// Package quorum/core implements the loop as a deterministic state machine. Step(event) returns effects, and the core has no goroutines, clock or
// I/O, so a simulator can run it unchanged. Controller is the shell around the core: it reads the committed log, executes the effects on a Log
// (quorum/raft), and serves the controller listener.
//
// A metadata change goes through these stages: request → decision on the pending image (quorum/controller) → batch appended with (epoch, expected
// offset) → committed by Raft → folded into the committed image → reply. State changes in no other way.
package quorum
