//go:build processes

package security

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/peer"
)

// TestThirdPartyToolsAcceptGeneratedFiles checks that openssl, librdkafka and the Java tools accept the certificates and properties files that the
// manual's commands generate, without conversion.
func TestThirdPartyToolsAcceptGeneratedFiles(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(t.Context(), 3*waitTimeout)
	defer cancel()
	c := formatSecured(ctx, t)
	c.start(ctx)
	c.Must(ctx, "kvorum tls issue --client orders")
	c.Must(ctx, "kvorum tls renew node-2")
	c.Must(ctx, "openssl verify -CAfile client-orders/ca.pem node-1/listener.pem node-2/listener.pem client-orders/client.pem")
	c.Must(ctx, "openssl verify -CAfile node-1/raft-ca.pem node-1/raft.pem node-2/raft.pem")
	c.Must(ctx, "kcat -L -b "+c.all(internalPort)+" -X security.protocol=ssl -X ssl.ca.location=client-orders/ca.pem "+
		"-X ssl.certificate.location=client-orders/client.pem -X ssl.key.location=client-orders/client.pem")
	orders := c.write("orders.properties", map[string]string{
		"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": filepath.Join(c.Dir, "client-orders", "ca.pem"),
		"ssl.keystore.type": "PEM", "ssl.keystore.location": filepath.Join(c.Dir, "client-orders", "client.pem"),
	})
	for _, as := range []struct {
		config string
		port   int
		words  string
		want   string
	}{
		{filepath.Join(c.Dir, "admin.properties"), clientPort, "--create --topic orders", "Created topic orders"},
		{filepath.Join(c.Dir, "admin.properties"), clientPort, "--list", "orders"},
		{orders, internalPort, "--list", ""}, // The client authenticates but is not authorized for any topic.
	} {
		out, err := kit.Run(ctx, peer.Topics, append(strings.Fields(as.words), "--bootstrap-server", c.all(as.port), "--command-config", as.config)...)
		if got := strings.TrimSpace(out.Stdout); err != nil || out.Exit != 0 || !strings.Contains(got, as.want) || as.want == "" && got != "" {
			t.Errorf("kafka-topics %s with %s: %v, %+v; want %q", as.words, as.config, err, out, as.want)
		}
	}
}
