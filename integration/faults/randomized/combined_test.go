//go:build processes

package randomized

import (
	"context"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// clientConfig holds the settings that a test's clients need to connect to its cluster.
type clientConfig struct {
	bootstrap []string
	// security, java and librdkafka are the TLS and SASL configs of each client library, the last
	// two as KEY=VALUE arguments. They are empty for an unsecured cluster.
	security         []kgo.Opt
	java, librdkafka []string
}

// combined is a running cluster of three combined nodes on loopback addresses.
type combined struct {
	clientConfig
	nodes []*cluster.Node
}

// startCombinedReference starts the reference cluster. Clients authenticate as its admin user.
func startCombinedReference(ctx context.Context, t *testing.T) combined {
	t.Helper()
	d := cluster.StartReference(ctx, t)
	c := combined{clientConfig{bootstrap: d.Bootstrap(), security: d.Security}, d.Nodes}
	admin := d.Properties("admin.properties")
	for key, value := range admin {
		c.java = append(c.java, key+"="+value)
	}
	credentials := regexp.MustCompile(`username="(.*)" password="(.*)"`).FindStringSubmatch(admin["sasl.jaas.config"])
	if credentials == nil {
		t.Fatal("sasl.jaas.config in admin.properties has no username and password")
	}
	c.librdkafka = []string{
		"security.protocol=" + admin["security.protocol"], "ssl.ca.pem=" + admin["ssl.truststore.certificates"],
		"sasl.mechanism=" + admin["sasl.mechanism"], "sasl.username=" + credentials[1], "sasl.password=" + credentials[2],
	}
	return c
}
