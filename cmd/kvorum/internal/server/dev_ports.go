package server

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"

	"kvorum/metadatalog"
)

// The ports that `kvorum dev` uses if they are free. Commands connect to defaultControllerPort by default. The console avoids 8080, which the
// developer's own application or `kvorum console` is likely to need.
const (
	defaultControllerPort = 9093
	defaultConsolePort    = 9080
)

// avoidChosenPorts moves a default port that the user has specified for another listener.
func (f *devFlags) avoidChosenPorts() {
	for _, movable := range f.movablePorts {
		for _, other := range []*uint16{&f.port, &f.controllerPort, &f.consolePort} {
			if *other == *movable && !slices.Contains(f.movablePorts, other) {
				*movable = 0
			}
		}
	}
}

// busyAddress returns the address that err reports as being in use, or nil.
func busyAddress(err error) *net.TCPAddr {
	var failed *net.OpError
	if !errors.Is(err, syscall.EADDRINUSE) || !errors.As(err, &failed) {
		return nil
	}
	address, _ := failed.Addr.(*net.TCPAddr)
	return address
}

// yieldPort makes the listener that failed with err use any free port, and reports whether the node should be started again. A port that the user
// specified is never changed. Trying to bind, instead of probing first, leaves no time for another instance to take the port.
func (f *devFlags) yieldPort(err error) bool {
	address := busyAddress(err)
	for _, port := range f.movablePorts {
		if address != nil && *port != 0 && int(*port) == address.Port {
			*port = 0
			return true
		}
	}
	return false
}

// explain states what to do if another process uses a port or the data directory.
func (f *devFlags) explain(err error) error {
	if errors.Is(err, metadatalog.ErrLocked) {
		return fmt.Errorf("another `kvorum dev` is using %s: stop it, or start a separate cluster with --dir or --ephemeral", f.dir)
	}
	address := busyAddress(err)
	if address == nil {
		return err
	}
	var flag string
	switch address.Port {
	case int(f.port):
		flag = "--port"
	case int(f.controllerPort):
		flag = "--controller-port"
	case int(f.consolePort):
		flag = "--console-port"
	default:
		return err // The port is from --override.
	}
	return fmt.Errorf("address %s is already in use: another `kvorum dev` or Kafka may be running: stop it, or choose another port with %s", address, flag)
}
