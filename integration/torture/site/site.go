//go:build linux

// Package site runs the machines of the torture test: clusters that are built with the README's commands, their network, a name server and a bucket.
// It treats kvorum as a black box. Faults can overlap, so each one returns a function that ends it.
package site

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"kvorum/integration/kit/network"
	"kvorum/integration/kit/tiering"
	"kvorum/integration/torture/timeline"
	"kvorum/internal/testkit/testdns"
	"kvorum/internal/testkit/testminio"
)

// maxHosts limits the machines that exist at the same time.
const maxHosts = 16

// Site is safe for concurrent use.
type Site struct {
	T        testing.TB
	Timeline *timeline.Timeline
	Dir      string
	// Binary is the program under test.
	Binary string
	// DNS serves the nodes. Clients and commands have a server of their own, so that they can observe a cluster during an outage.
	DNS *testdns.Server
	// Bucket and BucketProxy are nil unless a cluster uses tiered storage. The nodes connect to the proxy.
	Bucket      *tiering.Store
	BucketProxy *testminio.Proxy

	bucketEndpoint string
	clientDNS      *testdns.Server

	mu       sync.Mutex
	network  *network.Network
	relay    *network.Relay
	cuts     map[network.Link]int
	unused   []int // hosts
	clusters []*Cluster
}

// Isolation is the command prefix with which the calling process must have been started. Its own namespaces let the site replace resolv.conf, keep
// all traffic away from real networks, and ensure that nothing is left behind.
var Isolation = []string{"unshare", "--mount", "--net", "--propagation", "private"}

// New creates a site without clusters, whose files are in dir.
func New(t testing.TB, events *timeline.Timeline, dir, binary string) *Site {
	s := &Site{T: t, Timeline: events, Dir: dir, Binary: binary, cuts: map[network.Link]int{}}
	for _, kind := range []string{"mnt", "net"} {
		own, err := os.Readlink("/proc/self/ns/" + kind)
		s.Must(err)
		parent, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", os.Getppid(), kind))
		if s.Must(err); own == parent {
			t.Fatalf("the process must be started with %q", Isolation)
		}
	}
	s.Must(os.MkdirAll("/run/netns", 0o755))
	s.Must(syscall.Mount("none", "/run/netns", "tmpfs", 0, ""))
	s.Must(exec.Command("ip", "link", "set", "lo", "up").Run())
	s.network = network.New(t, maxHosts)
	s.relay = s.network.StartRelay()
	for host := range maxHosts {
		s.unused = append(s.unused, host)
	}
	// All processes share resolv.conf. Only this namespace has a server on its loopback interface, so the nodes proceed to the second one.
	outside, resolvers := s.network.Address(network.Outside), filepath.Join(t.TempDir(), "resolv.conf")
	s.clientDNS, s.DNS = testdns.Start(t, "127.0.0.1:53"), testdns.Start(t, outside+":53")
	s.Must(os.WriteFile(resolvers, []byte("nameserver 127.0.0.1\nnameserver "+outside+"\n"), 0o644))
	s.Must(syscall.Mount(resolvers, "/etc/resolv.conf", "", syscall.MS_BIND, ""))
	t.Cleanup(func() { s.Must(syscall.Unmount("/etc/resolv.conf", syscall.MNT_DETACH)) })
	return s
}

// Must ends the calling goroutine and fails the test if the harness itself has an error.
func (s *Site) Must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

// Close kills all nodes.
func (s *Site) Close() {
	for _, n := range s.Nodes() {
		n.Retire()
	}
}

// ExitOnSignal kills the servers and exits on SIGTERM. Other processes die with their parent, but a server that has executed itself again after
// a repair does not.
func (s *Site) ExitOnSignal(ctx context.Context) {
	signaled, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	if <-signaled.Done(); ctx.Err() != nil {
		return
	}
	for _, n := range s.Nodes() {
		if p := n.service.hold(); p != nil {
			p.Signal(syscall.SIGKILL)
		}
	}
	os.Exit(1)
}

// Clusters returns the clusters that have nodes.
func (s *Site) Clusters() []*Cluster {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.clusters), func(c *Cluster) bool { return len(c.Nodes()) == 0 })
}

// Nodes returns the nodes of all clusters.
func (s *Site) Nodes() (nodes []*Node) {
	for _, c := range s.Clusters() {
		nodes = append(nodes, c.Nodes()...)
	}
	return nodes
}
