package kubernetes

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// HubAddress is the address at which pods and command lines reach a server that a command line or Listen has started.
	HubAddress = "198.18.0.1"
	// applicationAddress is the hub's second address. It has routes to the pods, and a DNS server.
	applicationAddress = "198.18.0.2"
)

// Dial connects to a pod or service as an application in Kubernetes does. The host is an IP address, or a name that ends with ".svc". The connection does not
// start on a node, so it is not affected by the drain or power loss of another node.
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if net.ParseIP(host) == nil {
		resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return c.dial(ctx, net.Dialer{}, network, applicationAddress+":53")
		}}
		ips, err := resolver.LookupIP(ctx, "ip4", strings.TrimSuffix(host, ".cluster.local")+".cluster.local.")
		if err != nil {
			return nil, err
		}
		host = ips[0].String()
	}
	return c.dial(ctx, net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(applicationAddress)}}, network, net.JoinHostPort(host, port))
}

// dial needs an IP address, because the dialer resolves a name on other threads.
func (c *Cluster) dial(ctx context.Context, d net.Dialer, network, address string) (net.Conn, error) {
	return inHub(c, func() (net.Conn, error) { return d.DialContext(ctx, network, address) })
}

// Listen listens on a TCP port of HubAddress until the test ends.
func (c *Cluster) Listen(port int) net.Listener {
	c.t.Helper()
	listener, err := inHub(c, func() (net.Listener, error) { return net.Listen("tcp", fmt.Sprintf("%s:%d", HubAddress, port)) })
	c.must(err)
	context.AfterFunc(c.t.Context(), func() { _ = listener.Close() })
	return listener
}

// inHub calls open on a thread in the hub's network namespace. A socket stays in the namespace in which it was created.
func inHub[T any](c *Cluster, open func() (T, error)) (socket T, err error) {
	pid, err := os.ReadFile(filepath.Join(c.dir, "unshare.pid"))
	if err != nil {
		return socket, err
	}
	hub, err := os.Open("/proc/" + strings.TrimSpace(string(pid)) + "/ns/net")
	if err != nil {
		return socket, err
	}
	defer hub.Close()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return socket, err
	}
	defer own.Close()
	if err := unix.Setns(int(hub.Fd()), unix.CLONE_NEWNET); err != nil {
		return socket, fmt.Errorf("enter the cluster's network namespace: %w", err)
	}
	defer func() {
		if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
			panic(err) // Other goroutines must not run on this thread.
		}
	}()
	return open()
}

// DropOutgoing drops the packets that a pod sends to a TCP port of any host, until restore is called or the pod is deleted. The pod is in kubectl's current
// namespace.
func (c *Cluster) DropOutgoing(pod string, port int) (restore func()) {
	c.t.Helper()
	return c.drop(pod, "output", port)
}

// DropIncoming is like DropOutgoing for the packets that arrive at a TCP port of the pod, including the kubelet's probes.
func (c *Cluster) DropIncoming(pod string, port int) (restore func()) {
	c.t.Helper()
	return c.drop(pod, "input", port)
}

func (c *Cluster) drop(pod, hook string, port int) (restore func()) {
	c.t.Helper()
	node, ip, _ := strings.Cut(c.Must("kubectl get pod "+pod+" -o jsonpath='{.spec.nodeName} {.status.podIP}'"), " ")
	nft := func(command string) {
		c.t.Helper()
		c.onNode("on-node", node, scriptPath("node.sh"), c.dir, "pod-network", ip, "nft", command)
	}
	table := fmt.Sprintf("table ip %s%d", hook, port)
	nft(fmt.Sprintf("%s { chain rules { type filter hook %s priority 0; tcp dport %d drop; }; }", table, hook, port))
	return func() {
		c.t.Helper()
		if c.Must("kubectl get pod "+pod+" --ignore-not-found -o jsonpath='{.status.podIP}'") == ip {
			nft("delete " + table)
		}
	}
}
