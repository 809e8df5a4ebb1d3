package server

import (
	"cmp"
	"fmt"
	"net"
	"strconv"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config"
	"kvorum/node"
)

const loopback = "127.0.0.1"

// reachableRemotely reports whether other machines or containers can reach the broker.
func (f *devFlags) reachableRemotely() bool { return !isLoopback(f.listen) }

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// controller returns the controller's address. It is always on loopback, because only this process needs it.
func (f *devFlags) controller() string {
	return net.JoinHostPort(loopback, strconv.Itoa(int(f.controllerPort)))
}

// listeners returns the listener configs as server.properties lines. A broker that is reachable from outside also gets a loopback listener, so that
// the process does not depend on resolving its own advertised name.
func (f *devFlags) listeners() (string, error) {
	if _, _, err := net.SplitHostPort(f.listen); err == nil {
		return "", exit.UsageError(fmt.Sprintf("invalid --listen %s: specify an address without a port, and set the port with --port", f.listen))
	}
	port := strconv.Itoa(int(f.port))
	lines := "listeners=PLAINTEXT://" + net.JoinHostPort(f.listen, port) + ",CONTROLLER://" + f.controller()
	if f.reachableRemotely() {
		local := port
		if f.listensOnAll() {
			local = "0" // the wildcard listener already binds this port on loopback
		}
		lines += ",LOCAL://" + net.JoinHostPort(loopback, local) + "\ninter.broker.listener.name=LOCAL\n" +
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOCAL:PLAINTEXT,CONTROLLER:PLAINTEXT"
	}
	host := f.advertise
	if host == "" && f.listensOnAll() {
		var err error
		if host, err = node.AdvertisedHost(config.Listener{}); err != nil {
			return "", err
		}
	}
	if host != "" {
		if _, _, err := net.SplitHostPort(host); err != nil {
			host = net.JoinHostPort(host, port)
		}
		e, err := config.ParseEndpoint(host)
		if ip := net.ParseIP(e.Host); err != nil || e.Port == 0 || ip != nil && ip.IsUnspecified() {
			return "", exit.UsageError(fmt.Sprintf("invalid --advertise %s: expected a HOST or HOST:PORT that clients can connect to", f.advertise))
		}
		lines += "\nadvertised.listeners=PLAINTEXT://" + host
	}
	return lines + "\n", nil
}

// listensOnAll reports whether the broker listens on all interfaces.
func (f *devFlags) listensOnAll() bool {
	ip := net.ParseIP(f.listen)
	return ip != nil && ip.IsUnspecified()
}

// advertisedAddress returns the address that is advertised to clients.
func advertisedAddress(cfg *config.Node, s node.Serving) string {
	if given := cfg.Broker.Listeners[0].Advertised; given.Port != 0 {
		return given.String()
	}
	return s.Client.String()
}

// warnings returns a security warning for each listener that is reachable from outside this machine.
func (f *devFlags) warnings(cfg *config.Node) (all []string) {
	warn := func(host string, port uint16) {
		all = append(all, fmt.Sprintf("authentication is disabled. Any client that can reach port %d on %s can read, change and delete all data in this "+
			"cluster. Use it only on a trusted network.", port, cmp.Or(host, "this machine")))
	}
	if f.reachableRemotely() {
		warn(f.listen, f.port)
	}
	if at := cfg.MetricsListener; cfg.Console && !isLoopback(at.Host) {
		warn(at.Host, at.Port)
	}
	return all
}
