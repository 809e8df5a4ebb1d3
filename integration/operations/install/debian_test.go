//go:build processes && linux

package install

import (
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/network"
)

const (
	debianSection = "Debian and Ubuntu"
	serviceState  = "systemctl show --value --property ActiveState kvorum"
	servicePID    = "systemctl show --value --property MainPID kvorum"
	health        = "kvorum cluster health"
	configModes   = "stat --format '%a %U:%G' /etc/kvorum/server.properties /etc/default/kvorum | sort --unique"
	restricted    = "640 root:kvorum"
)

func (f *fixture) testInstallAndRemove(t *testing.T) {
	m := f.boot(t, isolated)
	m.run(f.page.block(t, debianSection, 0)...)
	m.expect(serviceState, "inactive")
	m.expect(configModes, restricted)
	m.run("test ! -e /var/lib/kvorum/data") // Storage is not formatted until the first start.
	m.run(`cd /usr/share/doc/kvorum; grep -o 'docs/[a-z/-]*\.md' monitoring/alerts.yml | xargs -n 1 test -s`)
	m.run(f.page.inline(t, "kvorum version") + " | grep -Fw " + f.version)

	m.run(f.page.block(t, debianSection, 1)...)
	m.await(health)
	m.run("kvorum topic create orders")
	m.produce("first")
	m.await(f.page.inline(t, "journalctl") + " | grep -F version=" + f.version)

	// systemctl edit needs a terminal and an editor.
	const stopTimeout = "systemctl show --value --property TimeoutStopUSec kvorum"
	m.expect(stopTimeout, "6min")
	m.upload("testdata/editor", "../usr/bin/editor")
	m.run("script --quiet --return --command '" + f.page.inline(t, "sudo systemctl edit") + "' /dev/null < /dev/null")
	m.expect(stopTimeout, "9min")

	m.run(f.page.inline(t, "sudo apt remove"))
	m.expect(serviceState, "inactive")
	m.run("test ! -e /usr/bin/kvorum", "test -e /etc/kvorum/server.properties", "test -e /var/lib/kvorum/data/orders-0")
	m.run(f.page.inline(t, "sudo apt purge") + " | grep 'data in /var/lib/kvorum and the user kvorum were kept'")
	m.run("test ! -e /etc/kvorum/server.properties", "test ! -e /etc/default/kvorum", "test -e /var/lib/kvorum/data/orders-0")
	m.run(f.page.inline(t, "sudo rm"), "test ! -e /var/lib/kvorum")
}

func (f *fixture) testUpgrade(t *testing.T) {
	m := f.boot(t, isolated)
	m.upload(one(t, f.released, "*.deb"), "released.deb")
	m.run("apt install ./released.deb", "systemctl enable --now kvorum")
	m.await(health)
	m.run("kvorum topic create orders")
	m.produce("first")
	m.run("sed -i 's/^log.retention.hours=.*/log.retention.hours=24/' /etc/kvorum/server.properties")
	environment, pid := m.run("cat /etc/default/kvorum"), m.run(servicePID)

	// Unattended upgrades install only a higher version.
	m.run("dpkg --compare-versions $(dpkg-deb --field released.deb Version) lt " + f.version)
	m.run("cd dist; " + strings.Replace(f.page.inline(t, "sudo apt install"), "VERSION", f.version, 1))
	m.run("grep -x log.retention.hours=24 /etc/kvorum/server.properties", "grep 'This line is new' /etc/kvorum/server.properties.dpkg-dist")
	m.expect("cat /etc/default/kvorum", environment)
	m.expect(servicePID, pid)
	m.expect(configModes, restricted)

	m.run(f.page.inline(t, "sudo systemctl restart"))
	m.await("journalctl -u kvorum | grep -F version=" + f.version)
	m.await(health)
	m.produce("second", "first")
}

// testThreeNodes installs the README's secured cluster on three machines, and restarts each service once.
func (f *fixture) testThreeNodes(t *testing.T) {
	const section = "Three-node cluster"
	hosts := network.New(t, 3)
	places := []cluster.Place{{Host: hosts.Address(0)}, {Host: hosts.Address(1)}, {Host: hosts.Address(2)}}
	workstation := cluster.FormatReference(t.Context(), t, f.binary(t), places)
	var machines []*machine
	for i, node := range workstation.Nodes {
		m := f.boot(t, "--network-namespace-path="+hosts.NamespacePath(i))
		m.run(f.page.block(t, debianSection, 0)...)
		m.upload(node.Dir, "node")
		m.dir = "/root/node"
		m.run(f.page.block(t, section, 0)...)
		m.expect(configModes, restricted)
		machines = append(machines, m)
	}
	workstation.Await(t.Context(), health+" -b 10.0.0.1:9092 --command-config admin.properties", "brokers 1,2,3")
	workstation.Connect(t.Context())
	workstation.Must(t.Context(), "echo first | kvorum topic produce orders")
	for _, m := range machines {
		m.run("systemctl restart kvorum")
		workstation.AwaitHealthy(t.Context())
	}
	workstation.Await(t.Context(), consumeOrders, "first\n")
}
