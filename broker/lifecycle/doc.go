// Package lifecycle manages a broker's registration with the controllers. The broker registers, sends heartbeats, waits to be unfenced, and requests
// a controlled shutdown. The core subpackage decides what to send and when. This package sends the requests and runs the timers.
//
// It also maintains the file in each log directory that records which broker incarnation wrote the directory. A registration is recorded there before
// it takes effect. broker/incarnation defines how these files are interpreted at startup.
package lifecycle
