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
	"kvorum/internal/testkdc"
	"kvorum/internal/testtier"
)

// startWithKerberos starts the README's cluster with Kerberos between the nodes, and returns the proxy of its KDC. Each node has its own service principal,
// and clients use SCRAM.
func startWithKerberos(t *testing.T, keytabs *directory) (*cluster.Deployment, *proxy) {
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
	return d, p
}

func TestKDC(t *testing.T) {
	t.Parallel()
	d, p := startWithKerberos(t, newDirectory(t))
	runOutages(t, d, dependency{
		fail: p.fail, hang: p.hang, restore: p.restore, named: "cannot reach a Kerberos KDC", neededToStart: true, unaffected: commitsTransactions(t, d),
	})
}

func TestKeytabOutage(t *testing.T) {
	if testtier.Soak(t); !disk.InMountNamespace(t) {
		return
	}
	dir := newDirectory(t)
	d, _ := startWithKerberos(t, dir)
	runOutages(t, d, dependency{
		fail: dir.fail, hang: dir.hang, restore: dir.restore, named: "cannot use its keytab", failsStartup: true, unaffected: commitsTransactions(t, d),
	})
}
