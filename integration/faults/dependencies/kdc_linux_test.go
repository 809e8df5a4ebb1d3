//go:build processes

package dependencies

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/disk"
	"kvorum/internal/testkit/testkdc"
	"kvorum/internal/testkit/testtier"
)

// startWithKerberos starts the README's cluster with Kerberos between the nodes, and returns its KDC and the KDC's proxy. Each node has its own service
// principal, and clients use SCRAM.
func startWithKerberos(t *testing.T, keytabs *directory) (*cluster.Deployment, *testkdc.KDC, *proxy) {
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	kdc := testkdc.New(t, time.Hour)
	direct, err := os.ReadFile(kdc.Config)
	d.NoError(err)
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`)
	p := startProxy(t, string(address.Find(direct)))
	proxied := systemFile(t, address.ReplaceAllString(string(direct), p.address))
	for _, n := range d.Nodes {
		host, _, _ := strings.Cut(n.Client, ":")
		keytab := keytabs.add(host, kdc.Keytab("kafka/"+host))
		jaas := fmt.Sprintf(`%s required useKeyTab=true storeKey=true keyTab=%q principal="kafka/%s";`, config.KerberosModule, keytab, host)
		properties := saslBetweenNodes("GSSAPI", jaas, "kafka")
		properties["sasl.kerberos.service.name"] = "kafka"
		n.AddProperties(t, properties)
		n.Wrap = []string{"env", "KAFKA_OPTS=", "KRB5_CONFIG=" + proxied}
	}
	d.Start(t.Context())
	return d, kdc, p
}

func TestKDC(t *testing.T) {
	t.Parallel()
	d, kdc, p := startWithKerberos(t, newDirectory(t))
	// A node checks for missing tickets once per second, so one that has just started may not have them all.
	afterTickets := func(outage func()) func() {
		return func() {
			for issued := -1; issued != kdc.Issued(); time.Sleep(3 * time.Second) {
				issued = kdc.Issued()
			}
			outage()
		}
	}
	runOutages(t, d, dependency{
		fail: afterTickets(p.fail), hang: afterTickets(p.hang), restore: p.restore,
		named: "cannot reach a Kerberos KDC", neededToStart: true, unaffected: commitsTransactions(t, d),
	})
}

func TestKeytabOutage(t *testing.T) {
	if testtier.Soak(t); !disk.InMountNamespace(t) {
		return
	}
	dir := newDirectory(t)
	d, _, _ := startWithKerberos(t, dir)
	runOutages(t, d, dependency{
		fail: dir.fail, hang: dir.hang, restore: dir.restore, named: "cannot use its keytab", failsStartup: true, unaffected: commitsTransactions(t, d),
	})
}
