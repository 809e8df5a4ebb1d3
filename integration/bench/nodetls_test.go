package bench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testcert"
	"kvorum/security/link"
	"kvorum/security/login"
)

// scramUser authenticates with scramPassword.
const scramUser, scramPassword = "bench", "secret"

// keys holds the key pair that nodes and clients share, and the CA that signed it.
type keys struct {
	trusted      *x509.CertPool
	trustedPath  string
	keyStorePath string
}

func generateKeys(t *testing.T) *keys {
	t.Helper()
	authority, dir := testcert.New(t, "authority"), t.TempDir()
	k := &keys{authority.Pool(), filepath.Join(dir, "ca.pem"), filepath.Join(dir, "keys.pem")}
	for path, content := range map[string][]byte{
		k.trustedPath: authority.PEM(), k.keyStorePath: testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "bench"}, 24*time.Hour)),
	} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return k
}

// tlsListeners holds the addresses of a node's TLS 1.3 listeners: without client authentication, with mTLS, and with SCRAM.
type tlsListeners struct{ serverOnly, mtls, scram string }

// addListeners adds the TLS listeners to the config of a formatted node.
func (k *keys) addListeners(t *testing.T, node *cluster.Single) tlsListeners {
	t.Helper()
	at := loopback.Addresses(t, 3)
	listeners := fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,TLS://%s,MTLS://%s,SCRAM://%s",
		node.Bootstrap, node.ControllerListener, at[0], at[1], at[2])
	more := fmt.Sprintf("\nlisteners=%s\nadvertised.listeners=%s\n"+
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL,MTLS:SSL,SCRAM:SASL_SSL\n"+
		"ssl.enabled.protocols=TLSv1.3\nssl.keystore.type=PEM\nssl.keystore.location=%s\nssl.truststore.type=PEM\nssl.truststore.location=%s\n"+
		"listener.name.mtls.ssl.client.auth=required\nsasl.enabled.mechanisms=SCRAM-SHA-512\n"+
		"listener.name.scram.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;\n",
		listeners, listeners, k.keyStorePath, k.trustedPath)
	file, err := os.OpenFile(node.Server.(interface{ PropertiesFile() string }).PropertiesFile(), os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = file.WriteString(more)
		file.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return tlsListeners{at[0], at[1], at[2]}
}

// measureTLSThroughput measures the produce and consume throughput over TLS 1.3.
func measureTLSThroughput(t *testing.T, both []testNode, k *keys) {
	t.Helper()
	compareTransfers(t, both, nodeWarmup, "1 KiB records over TLS", 1024, sizes.bytes/3, func(c testNode) string { return c.tlsListeners.serverOnly },
		kgo.DialTLSConfig(&tls.Config{RootCAs: k.trusted, MinVersion: tls.VersionTLS13}))
}

// authMethod is an authentication method and the listener that accepts it.
type authMethod struct {
	name string
	to   kafka.Endpoint
	dial link.Dial
}

// authMethods returns the mTLS and SCRAM methods of a node, in that order.
func (k *keys) authMethods(t *testing.T, c tlsListeners) (all []authMethod) {
	t.Helper()
	for _, w := range []struct {
		name, address string
		more          map[string]string
	}{
		{"mTLS", c.mtls, map[string]string{"security.protocol": "SSL", "ssl.keystore.type": "PEM", "ssl.keystore.location": k.keyStorePath}},
		{"SCRAM-SHA-512 over TLS", c.scram, map[string]string{
			"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512",
			"sasl.jaas.config": fmt.Sprintf("ScramLoginModule required username=%q password=%q;", scramUser, scramPassword),
		}},
	} {
		w.more["ssl.truststore.type"], w.more["ssl.truststore.location"], w.more["ssl.enabled.protocols"] = "PEM", k.trustedPath, "TLSv1.3"
		settings, err := login.FromProperties(w.more)
		if err != nil {
			t.Fatal(err)
		}
		at := netip.MustParseAddrPort(w.address)
		all = append(all, authMethod{w.name, kafka.Endpoint{Host: at.Addr().String(), Port: at.Port()}, link.DialWith(settings)})
	}
	return all
}

// authenticate opens a connection, authenticates, and closes the connection.
func (w authMethod) authenticate(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c, err := link.Open(ctx, w.to, link.Options{Dial: w.dial, ClientID: "bench", Peer: "broker", MaxResponse: 1 << 20})
	if err == nil {
		c.Close()
	}
	return err
}

// cost authenticates the given number of connections, eight at a time, and returns the node's CPU time per connection in seconds.
func (w authMethod) cost(t *testing.T, node running, connections int) float64 {
	t.Helper()
	var begun atomic.Int64
	var clients sync.WaitGroup
	before := cpuSeconds(t, node)
	for range 8 {
		clients.Go(func() {
			for begun.Add(1) <= int64(connections) {
				if err := w.authenticate(t.Context()); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
	return (cpuSeconds(t, node) - before) / float64(connections)
}

// measureAuthentication measures the CPU time that a node needs to authenticate a new connection, including the TLS handshake.
func measureAuthentication(t *testing.T, both []testNode, k *keys) {
	t.Helper()
	authMethods := map[side][]authMethod{}
	for _, c := range both {
		authMethods[c.side] = k.authMethods(t, c.tlsListeners)
		createUser(t, c.node.Bootstrap, authMethods[c.side][1])
	}
	for i, w := range authMethods[kvorum] {
		costs := compare(t, w.name, both, nextWarmup, func(c testNode) (float64, float64) {
			seconds := authMethods[c.side][i].cost(t, c.node, sizes.connections)
			return seconds, seconds
		})
		for _, c := range both {
			lowest, median, highest := spread(costs[c.side])
			note(t, c.side, "CPU time per connection, "+w.name, median,
				fmt.Sprintf("%.0f µs (%.0f-%.0f)", median*1e6, lowest*1e6, highest*1e6))
		}
	}
}

// createUser creates the SCRAM user and waits until the user can authenticate.
func createUser(t *testing.T, bootstrap string, in authMethod) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	created, err := kadm.NewClient(client).AlterUserSCRAMs(ctx, nil,
		[]kadm.UpsertSCRAM{{User: scramUser, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: scramPassword}})
	if err != nil || created.Error() != nil {
		t.Fatal(err, created.Error())
	}
	for err := in.authenticate(ctx); err != nil; err = in.authenticate(ctx) {
		if ctx.Err() != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
