//go:build processes

package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// These values are written to the secured cluster and must not appear in its network traffic.
const (
	plantedTopic  = "planted-topic"
	plantedRecord = "a planted record"
)

// TestSecuredClusterEncryptsAndAuthenticates creates a secured cluster with the manual's commands and routes all node and client traffic through a
// sniffer. No topic name, record or password may appear in the traffic, and every port must reject clients without valid credentials.
func TestSecuredClusterEncryptsAndAuthenticates(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*waitTimeout)
	defer cancel()
	c := formatSecured(ctx, t)
	password := regexp.MustCompile(`password="(.*)"`).FindStringSubmatch(c.Properties("admin.properties")["sasl.jaas.config"])[1]
	const proof = "what is not encrypted"
	w := newSniffer(t, plantedTopic, plantedRecord, password, proof)
	c.tap(w)
	c.start(ctx)
	c.Must(ctx, "kvorum topic create "+plantedTopic+" --partitions 3 --replicas 3 -c min.insync.replicas=2 "+c.connectFlags)
	c.Must(ctx, "kvorum tls issue --client admin")
	out, err := c.Shell.Run(ctx, "kvorum quorum status -X tls.ca=client-admin/ca.pem -X tls.cert=client-admin/client.pem "+
		"-X tls.key=client-admin/client.pem --bootstrap-controller "+c.all(controllerPort))
	if !strings.Contains(out, "leader") { // Ignore err: on a busy machine a controller may lag, which makes the command fail.
		t.Errorf("quorum status shows no leader: %s, %v", out, err)
	}
	c.writeAndRead(ctx)
	c.checkRejections(ctx)
	for _, secret := range []string{plantedTopic, plantedRecord, password} {
		if found, forwarded := w.has(secret); found || forwarded < 1<<20 {
			t.Errorf("searching for %q in %d bytes of traffic: found=%v, want false in at least 1 MiB", secret, forwarded, found)
		}
	}
	c.checkSniffer(w, proof)
}

// tap moves each node's listeners to another address, and puts the sniffer on the advertised addresses.
func (c *testCluster) tap(w *sniffer) {
	c.Helper()
	listeners := regexp.MustCompile(`(?m)^(listeners|kvorum\.raft\.listener)=.*$`)
	for i, host := range c.hosts {
		path := filepath.Join(c.Nodes[i].Dir, "server.properties")
		text, err := os.ReadFile(path)
		if err != nil {
			c.Fatal(err)
		}
		text = listeners.ReplaceAllFunc(text, func(line []byte) []byte {
			return []byte(strings.ReplaceAll(string(line), host+":", backendHost(host)+":"))
		})
		if err := os.WriteFile(path, text, 0o600); err != nil {
			c.Fatal(err)
		}
		for port := range ports {
			w.forward(c.T, c.at(i, port), strings.Replace(c.at(i, port), host, backendHost(host), 1))
		}
	}
}

// backendHost returns the loopback address on which a tapped node listens, such as 127.1.2.101 for 127.1.2.1.
func backendHost(host string) string {
	last := strings.LastIndexByte(host, '.') + 1
	return host[:last] + "10" + host[last:]
}

// writeAndRead produces 1 MB of uncompressed records to all replicas and consumes them.
func (c *testCluster) writeAndRead(ctx context.Context) {
	c.Helper()
	client, err := c.client(ctx, clientPort, c.Properties("admin.properties"), kgo.DefaultProduceTopic(plantedTopic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ConsumeTopics(plantedTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		c.Fatal(err)
	}
	value := strings.Repeat(plantedRecord+" ", 64)
	var records []*kgo.Record
	for range 1000 {
		records = append(records, kgo.StringRecord(value))
	}
	cluster.Produce(ctx, c.T, client, records...)
	cluster.Consume(ctx, c.T, client, len(records))
}

// checkRejections connects to each port without the credentials that it requires.
func (c *testCluster) checkRejections(ctx context.Context) {
	c.Helper()
	caPEM := c.Properties("admin.properties")["ssl.truststore.certificates"]
	pair := func(file string) map[string]string {
		return map[string]string{"security.protocol": "SSL", "ssl.truststore.certificates": caPEM, "ssl.keystore.location": filepath.Join(c.Dir, file)}
	}
	wrong := c.Properties("admin.properties")
	wrong["sasl.jaas.config"] = `ScramLoginModule required username="admin" password="guessed";`
	for _, s := range []struct {
		name       string
		port       int
		properties map[string]string
	}{
		{"a client without TLS", clientPort, nil},
		{"a client without SASL", clientPort, map[string]string{"security.protocol": "SSL", "ssl.truststore.certificates": caPEM}},
		{"a client with a wrong password", clientPort, wrong},
		{"a client without a certificate", internalPort, map[string]string{"security.protocol": "SSL", "ssl.truststore.certificates": caPEM}},
		{"a controller's Raft certificate", internalPort, pair("node-1/raft.pem")},
		{"a client without TLS on the controller listener", controllerPort, nil},
	} {
		within, cancel := context.WithTimeout(ctx, waitTimeout)
		if _, err := c.client(within, s.port, s.properties); err == nil || within.Err() != nil {
			c.Errorf("%s: %v", s.name, err)
		}
		cancel()
	}
	c.Must(ctx, "kvorum tls issue --client orders")
	for _, file := range []string{"node-1/listener.pem", "client-orders/client.pem"} {
		c.checkRaftRejects(file)
	}
	c.checkUnauthorized(ctx, pair("client-orders/client.pem"))
}

// checkRaftRejects checks that the Raft port rejects a certificate that the Raft CA did not sign.
func (c *testCluster) checkRaftRejects(file string) {
	c.Helper()
	path := filepath.Join(c.Dir, file)
	pair, err := tls.LoadX509KeyPair(path, path)
	if err != nil {
		c.Fatal(err)
	}
	trusted := x509.NewCertPool()
	ca, err := os.ReadFile(filepath.Join(c.Dir, "node-1", "raft-ca.pem"))
	if err != nil || !trusted.AppendCertsFromPEM(ca) {
		c.Fatal(err)
	}
	conn, err := tls.Dial("tcp", c.at(0, raftPort), &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{pair}})
	if err == nil { // With TLS 1.3, the server's rejection arrives only on the first read.
		defer conn.Close()
		if err = conn.SetReadDeadline(time.Now().Add(waitTimeout)); err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
	}
	if err == nil || !strings.Contains(err.Error(), "remote error: tls") {
		c.Errorf("Raft port with certificate %s: got %v, want a TLS alert", file, err)
	}
}

// checkUnauthorized checks that an authenticated client without ACLs cannot produce.
func (c *testCluster) checkUnauthorized(ctx context.Context, properties map[string]string) {
	c.Helper()
	client, err := c.client(ctx, internalPort, properties, kgo.DefaultProduceTopic(plantedTopic))
	if err != nil {
		c.Fatal(err)
	}
	if err := client.ProduceSync(ctx, kgo.StringRecord("mine")).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		c.Errorf("produce without ACLs: got %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}
}

// checkSniffer sends plaintext and checks that the sniffer detects it.
func (c *testCluster) checkSniffer(w *sniffer, text string) {
	c.Helper()
	conn, err := net.Dial("tcp", c.at(0, clientPort))
	if err != nil {
		c.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte(text)); err != nil {
		c.Fatal(err)
	}
	c.WaitUntil("the sniffer detects plaintext", func() bool {
		found, _ := w.has(text)
		return found
	})
}
