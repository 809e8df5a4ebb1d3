package server

import (
	"errors"
	"net"
	"syscall"
)

// The ports that `kvorum dev` uses if they are free. Commands connect to defaultControllerPort by default. The console avoids 8080, which the
// developer's own application or `kvorum console` is likely to need.
const (
	defaultControllerPort = 9093
	defaultConsolePort    = 9080
)

// yieldPort makes the listener that failed with err use any free port, and reports whether the node should be started again. A port that the user
// specified is never changed. Trying to bind, instead of probing first, leaves no time for another instance to take the port.
func (f *devFlags) yieldPort(err error) bool {
	var failed *net.OpError
	if !errors.Is(err, syscall.EADDRINUSE) || !errors.As(err, &failed) {
		return false
	}
	address, ok := failed.Addr.(*net.TCPAddr)
	if !ok {
		return false
	}
	for _, port := range f.movablePorts {
		if *port != 0 && int(*port) == address.Port {
			*port = 0
			return true
		}
	}
	return false
}
