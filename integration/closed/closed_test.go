package closed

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
)

// What is written to the closed cluster, and must not be seen on the way.
const (
	plantedTopic  = "planted-topic"
	plantedRecord = "a planted record"
)

// TestClosedCluster makes a cluster by the manual's commands, whose nodes and clients reach each
// other by a wire that is read: nothing that is written can be seen there, and strangers get in
// nowhere.
func TestClosedCluster(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	c := formatThree(ctx, t)
	password := regexp.MustCompile(`password="(.*)"`).FindStringSubmatch(c.Properties("admin.properties")["sasl.jaas.config"])[1]
	const proof = "what is not encrypted"
	w := newWire(t, plantedTopic, plantedRecord, password, proof)
	c.tap(w)
	c.start(ctx)
	c.Must(ctx, "kvorum topic create "+plantedTopic+" --partitions 3 --replicas 3 -c min.insync.replicas=2 "+c.reach)
	c.Must(ctx, "kvorum tls issue --client admin")
	said, err := c.Shell.Run(ctx, "kvorum quorum status -X tls.ca=client-admin/ca.pem -X tls.cert=client-admin/client.pem "+
		"-X tls.key=client-admin/client.pem --bootstrap-controller "+c.all(controllerPort))
	if !strings.Contains(said, "leader") { // on a busy machine a controller may be behind, which is an error
		t.Errorf("the controllers say %s, %v", said, err)
	}
	c.writeAndRead(ctx)
	c.strangers(ctx)
	for _, secret := range []string{plantedTopic, plantedRecord, password} {
		if heard, moved := w.has(secret); heard || moved < 1<<20 {
			t.Errorf("%q was heard among %d bytes: %v", secret, moved, heard)
		}
	}
	c.prove(w, proof)
}

// tap lets nodes listen elsewhere, and lays the wire from where others look for them.
func (c *three) tap(w *wire) {
	c.Helper()
	own := regexp.MustCompile(`(?m)^(listeners|kvorum\.raft\.listener)=.*$`)
	for i, host := range c.hosts {
		path := filepath.Join(c.place(i), "server.properties")
		text, err := os.ReadFile(path)
		if err != nil {
			c.Fatal(err)
		}
		text = own.ReplaceAllFunc(text, func(line []byte) []byte { return []byte(strings.ReplaceAll(string(line), host+":", behind(host)+":")) })
		if err := os.WriteFile(path, text, 0o600); err != nil {
			c.Fatal(err)
		}
		for port := range ports {
			w.lay(c.T, c.at(i, port), strings.Replace(c.at(i, port), host, behind(host), 1))
		}
	}
}

// behind is another address of this machine: 127.1.2.101 for 127.1.2.1.
func behind(host string) string {
	last := strings.LastIndexByte(host, '.') + 1
	return host[:last] + "10" + host[last:]
}

// writeAndRead writes a megabyte of records to all replicas, uncompressed, and reads them.
func (c *three) writeAndRead(ctx context.Context) {
	c.Helper()
	client, err := c.client(ctx, clientsPort, c.Properties("admin.properties"), kgo.DefaultProduceTopic(plantedTopic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ConsumeTopics(plantedTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		c.Fatal(err)
	}
	value := strings.Repeat(plantedRecord+" ", 64)
	var records []*kgo.Record
	for range 1000 {
		records = append(records, kgo.StringRecord(value))
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		c.Fatal(err)
	}
	for read := 0; read < len(records); {
		fetched := client.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			c.Fatalf("after %d records: %v", read, err)
		}
		read += fetched.NumRecords()
	}
}

// strangers try each port without what it asks for.
func (c *three) strangers(ctx context.Context) {
	c.Helper()
	authority := c.Properties("admin.properties")["ssl.truststore.certificates"]
	pair := func(file string) map[string]string {
		return map[string]string{"security.protocol": "SSL", "ssl.truststore.certificates": authority, "ssl.keystore.location": filepath.Join(c.Dir, file)}
	}
	wrong := c.Properties("admin.properties")
	wrong["sasl.jaas.config"] = `ScramLoginModule required username="admin" password="guessed";`
	for _, s := range []struct {
		who        string
		port       int
		properties map[string]string
	}{
		{"a client without TLS", clientsPort, nil},
		{"a client that does not log in", clientsPort, map[string]string{"security.protocol": "SSL", "ssl.truststore.certificates": authority}},
		{"a client with a wrong password", clientsPort, wrong},
		{"a client without a certificate", insidePort, map[string]string{"security.protocol": "SSL", "ssl.truststore.certificates": authority}},
		{"a controller's Raft certificate", insidePort, pair("node-1/raft.pem")},
		{"a client without TLS among controllers", controllerPort, nil},
	} {
		within, cancel := context.WithTimeout(ctx, patience)
		if _, err := c.client(within, s.port, s.properties); err == nil || within.Err() != nil {
			c.Errorf("%s: %v", s.who, err)
		}
		cancel()
	}
	c.Must(ctx, "kvorum tls issue --client orders")
	for _, file := range []string{"node-1/listener.pem", "client-orders/client.pem"} {
		c.raftRefuses(file)
	}
	c.deniedAll(ctx, pair("client-orders/client.pem"))
}

// raftRefuses shows a certificate to the Raft port that its authority has not signed.
func (c *three) raftRefuses(file string) {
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
	if err == nil { // with TLS 1.3 the server says so only now
		defer conn.Close()
		if err = conn.SetReadDeadline(time.Now().Add(patience)); err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
	}
	if err == nil || !strings.Contains(err.Error(), "remote error: tls") {
		c.Errorf("the Raft port is shown %s: %v", file, err)
	}
}

// deniedAll is a client that is known, and to whom nothing is allowed.
func (c *three) deniedAll(ctx context.Context, properties map[string]string) {
	c.Helper()
	client, err := c.client(ctx, insidePort, properties, kgo.DefaultProduceTopic(plantedTopic))
	if err != nil {
		c.Fatal(err)
	}
	if err := client.ProduceSync(ctx, kgo.StringRecord("mine")).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		c.Errorf("a client to whom nothing is allowed writes: %v", err)
	}
}

// prove says something that is not encrypted, and has it heard.
func (c *three) prove(w *wire, text string) {
	c.Helper()
	conn, err := net.Dial("tcp", c.at(0, clientsPort))
	if err != nil {
		c.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte(text)); err != nil {
		c.Fatal(err)
	}
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		if heard, _ := w.has(text); heard {
			return
		}
		if time.Since(began) > patience {
			c.Fatal("the wire hears nothing at all")
		}
	}
}
