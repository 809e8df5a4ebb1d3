// Package network runs each process of a test in its own network namespace and injects network partitions between them. An additional namespace, the
// hub, routes between the hosts and connects them to the test process. A cut is a routing rule in the hub that silently drops packets in one
// direction, so a process sees only timeouts. A Relay adds packet loss, delay and jitter.
package network

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// Outside is the host number of the test process.
const Outside = -1

// Network is a set of hosts, numbered from 0, connected by a hub. It is not safe for concurrent use.
type Network struct {
	t     testing.TB
	name  string // prefix of the namespace names
	net   string // first two octets of all addresses
	size  int
	rules []string // routing rules installed in the hub
}

// created counts the networks of this process, so that concurrent networks have different names.
var created atomic.Int64

// New creates namespaces for the given number of hosts and removes them when the test ends. It needs Linux, root and the ip command.
func New(t testing.TB, hosts int) *Network {
	t.Helper()
	testtier.Default(t)
	n := &Network{t: t, name: fmt.Sprintf("kv%x-%x", os.Getpid(), created.Add(1)), size: hosts}
	testtier.Needs(t, "root and the ip command, to create network namespaces", ip("netns", "add", n.hub()))
	t.Cleanup(n.remove)
	n.join()
	for i := range hosts {
		n.add(i)
	}
	return n
}

// join connects the hub to the test's namespace, using the first subnet that is free in that namespace.
func (n *Network) join() {
	n.t.Helper()
	outside := n.name + "u"
	testtier.Needs(n.t, "virtual Ethernet links", ip("link", "add", outside, "type", "veth", "peer", "name", "out", "netns", n.hub()))
	n.must("link", "set", outside, "up")
	n.must("-n", n.hub(), "link", "set", "lo", "up")
	n.must("-n", n.hub(), "link", "set", "out", "up")
	var err error
	for second := 200; second < 250; second++ {
		n.net = fmt.Sprintf("10.%d", second)
		if err = ip("route", "add", n.net+".0.0/16", "dev", outside); err == nil {
			break
		}
	}
	if err != nil {
		n.t.Fatalf("no free subnet: %v", err)
	}
	n.must("addr", "add", n.Address(Outside)+"/24", "dev", outside)
	n.must("-n", n.hub(), "addr", "add", n.net+".255.1/24", "dev", "out")
	n.must("route", "replace", n.net+".0.0/16", "via", n.net+".255.1")
	n.must("netns", "exec", n.hub(), "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")
}

func (n *Network) add(i int) {
	n.t.Helper()
	ns, gateway, link := n.host(i), fmt.Sprintf("%s.%d.1", n.net, i), fmt.Sprintf("n%d", i)
	n.must("netns", "add", ns)
	n.must("-n", n.hub(), "link", "add", link, "type", "veth", "peer", "name", "eth", "netns", ns)
	n.must("-n", n.hub(), "addr", "add", gateway+"/24", "dev", link)
	n.must("-n", n.hub(), "link", "set", link, "up")
	n.must("-n", ns, "link", "set", "lo", "up")
	n.must("-n", ns, "addr", "add", n.Address(i)+"/24", "dev", "eth")
	n.must("-n", ns, "link", "set", "eth", "up")
	n.must("-n", ns, "route", "add", "default", "via", gateway)
}

func (n *Network) remove() {
	for i := range n.size {
		_ = ip("netns", "del", n.host(i)) // may not have been created yet
	}
	_ = ip("link", "del", n.name+"u") // delete the link now; the hub's namespace remains until no process uses it
	_ = ip("netns", "del", n.hub())
}

func (n *Network) hub() string { return n.name + "-hub" }

func (n *Network) host(i int) string { return fmt.Sprintf("%s-%d", n.name, i) }

// Address returns the IP address of a host or of Outside.
func (n *Network) Address(host int) string {
	if host == Outside {
		return n.net + ".255.2"
	}
	return fmt.Sprintf("%s.%d.2", n.net, host)
}

// Wrap returns the command prefix that runs a command on a host.
func (n *Network) Wrap(host int) []string { return []string{"ip", "netns", "exec", n.host(host)} }

// NamespacePath returns the file that refers to a host's network namespace.
func (n *Network) NamespacePath(host int) string { return "/run/netns/" + n.host(host) }

// Link is one direction of the path between two hosts.
type Link struct{ From, To int }

// Cut drops all packets from one host to another.
func (n *Network) Cut(from, to int) {
	n.t.Helper()
	n.CutLinks(Link{from, to})
}

// CutLinks drops all packets on the links. It uses one command, so that the links fail at nearly the same time.
func (n *Network) CutLinks(links ...Link) {
	n.t.Helper()
	n.addRules(n.cutRules(links))
}

// RestoreLinks removes the cuts of the links, and leaves all others in place.
func (n *Network) RestoreLinks(links ...Link) {
	n.t.Helper()
	rules := n.cutRules(links)
	n.changeRules("del", rules)
	n.rules = slices.DeleteFunc(n.rules, func(rule string) bool { return slices.Contains(rules, rule) })
}

func (n *Network) cutRules(links []Link) (rules []string) {
	for _, l := range links {
		rules = append(rules, fmt.Sprintf("pref 10 from %s to %s blackhole", n.Address(l.From), n.Address(l.To)))
	}
	return rules
}

// Heal removes all cuts and impairments.
func (n *Network) Heal() {
	n.t.Helper()
	n.changeRules("del", n.rules)
	n.rules = nil
}

// addRules installs the rules that the hub does not have yet.
func (n *Network) addRules(rules []string) {
	n.t.Helper()
	installed := len(n.rules)
	for _, rule := range rules {
		if !slices.Contains(n.rules, rule) {
			n.rules = append(n.rules, rule)
		}
	}
	n.changeRules("add", n.rules[installed:])
}

func (n *Network) changeRules(verb string, rules []string) {
	n.t.Helper()
	var script strings.Builder
	for _, rule := range rules {
		fmt.Fprintln(&script, "rule", verb, rule)
	}
	cmd := exec.Command("ip", "-n", n.hub(), "-batch", "-")
	cmd.Stdin = strings.NewReader(script.String())
	if out, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("%s routing rules %q: %v: %s", verb, rules, err, out)
	}
}

func (n *Network) must(args ...string) {
	n.t.Helper()
	if err := ip(args...); err != nil {
		n.t.Fatal(err)
	}
}

func ip(args ...string) error {
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
