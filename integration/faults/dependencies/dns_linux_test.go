//go:build processes

package dependencies

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testdns"
	"kvorum/internal/testkit/testtier"
)

// TestDNS runs the README's cluster with host names. As on Kubernetes, a node's hosts file has only its own name. The clients' hosts file has all names.
func TestDNS(t *testing.T) {
	t.Parallel()
	if !inPrivateNetwork(t) {
		return
	}
	dns := testdns.Start(t, "127.0.0.1:53")
	var places []cluster.Place
	var all string
	for id := 1; id <= 3; id++ {
		name, address := fmt.Sprintf("node%d.test", id), fmt.Sprint("127.0.0.1", id)
		dns.Set(name, address)
		entry := fmt.Sprintln(address, name)
		all += entry
		places = append(places, cluster.Place{
			Host: name, Wrap: []string{"unshare", "-m", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, systemFile(t, entry)},
		})
	}
	for path, text := range map[string]string{"/etc/hosts": all, "/etc/resolv.conf": "nameserver 127.0.0.1\n"} {
		if err := syscall.Mount(systemFile(t, text), path, "", syscall.MS_BIND, ""); err != nil {
			t.Fatal(err)
		}
	}
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), places)
	for i, n := range d.Nodes { // A node with a host name binds all interfaces, which the nodes share here.
		n.AddProperties(t, map[string]string{
			"listeners":            d.On(n).Properties("server.properties")["advertised.listeners"],
			"kvorum.raft.listener": places[i].Host + ":9094",
		})
	}
	d.Start(t.Context())
	runOutages(t, d, dependency{
		fail: dns.Fail, hang: dns.Hang, restore: dns.Restore, named: "DNS lookups fail", neededToStart: true, unaffected: commitsTransactions(t, d),
	})
}

// inPrivateNetwork reruns the calling test with its own mounts and with only a loopback interface. It returns true in the rerun.
func inPrivateNetwork(t *testing.T) bool {
	const inside = "KVORUM_TEST_PRIVATE_NETWORK"
	if os.Getenv(inside) != "" {
		return true
	}
	binary := cluster.Binary(t)
	testtier.Needs(t, "network namespaces (unshare -rnm) and ip", exec.Command("unshare", "-rnm", "ip", "link", "set", "lo", "up").Run())
	cmd := exec.CommandContext(t.Context(), "unshare", "-rnm", "sh", "-c", `ip link set lo up && exec "$0" "$@"`,
		os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=10m")
	cmd.Env = append(os.Environ(), inside+"=1", "KVORUM_BINARY="+binary, "GODEBUG=netdns=go")
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Fatal(err)
	}
	return false
}
