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
	"kvorum/internal/testkdc"
)

// TestKDC runs the README's cluster with Kerberos between the nodes. Each node has its own service principal, and clients use SCRAM.
func TestKDC(t *testing.T) {
	t.Parallel()
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	kdc := testkdc.New(t, time.Hour)
	direct, err := os.ReadFile(kdc.Config)
	d.NoError(err)
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`)
	p := startProxy(t, string(address.Find(direct)))
	proxied := systemFile(t, address.ReplaceAllString(string(direct), p.address))
	for _, n := range d.Nodes {
		host, _, _ := strings.Cut(n.Client, ":")
		jaas := fmt.Sprintf(`%s required useKeyTab=true storeKey=true keyTab=%q principal="kafka/%s";`, config.KerberosModule, kdc.Keytab("kafka/"+host), host)
		n.Wrap = []string{"env", "KAFKA_OPTS=", "KRB5_CONFIG=" + proxied}
		n.AddProperties(t, map[string]string{
			"listener.security.protocol.map":                   "CLIENTS:SASL_SSL,INSIDE:SASL_SSL,CONTROLLER:SASL_SSL",
			"listener.name.inside.sasl.enabled.mechanisms":     "GSSAPI",
			"listener.name.controller.sasl.enabled.mechanisms": "GSSAPI",
			"listener.name.inside.gssapi.sasl.jaas.config":     jaas,
			"listener.name.controller.gssapi.sasl.jaas.config": jaas,
			"sasl.mechanism.inter.broker.protocol":             "GSSAPI",
			"sasl.mechanism.controller.protocol":               "GSSAPI",
			"sasl.kerberos.service.name":                       "kafka",
			"super.users":                                      "User:admin;User:kafka",
		})
	}
	d.Start(t.Context())
	runOutages(t, d, dependency{
		fail: p.fail, hang: p.hang, restore: p.restore, named: "cannot reach a Kerberos KDC", neededToStart: true, unaffected: commitsTransactions(t, d),
	})
}
