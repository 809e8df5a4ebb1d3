//go:build processes

package security

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	segment "github.com/segmentio/kafka-go"
	segmentscram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testcert"
)

// author is a user with a specific client library, and with a distinct source address if the library can set one.
type author struct {
	user, host string
	create     func(topic string) error
}

func (a author) password() string { return "of-" + a.user }

// dial connects from the author's source address.
func (a author) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(a.host)}}).DialContext(ctx, network, address)
}

// TestBlameNamesEveryClient checks that the metadata log records the principal and the address that created a topic, for each client library.
func TestBlameNamesEveryClient(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	w := startCluster(t)
	b := w.quorum.StartKvorumBrokers(w.ctx, t, 1, w.security.Properties())[0]
	kvorum := func(a author, words ...string) ([]byte, error) {
		return exec.CommandContext(w.ctx, cluster.Binary(t), append(words, "--command-config", w.loginFile(a.user, a.password()))...).Output()
	}
	command, java := author{user: "command", host: "127.0.0.1"}, author{user: "java", host: "127.0.0.1"}
	command.create = func(topic string) error {
		_, err := kvorum(command, "topic", "create", topic, "-b", b.Client)
		return err
	}
	java.create = func(topic string) error {
		out, err := kit.Run(w.ctx, peer.Topics, "--create", "--topic", topic, "--bootstrap-server", b.Client, "--command-config",
			w.loginFile(java.user, java.password()))
		if err == nil && out.Exit != 0 {
			err = fmt.Errorf("exit status %d: %s", out.Exit, out)
		}
		return err
	}
	authors := []author{command, java, w.franz(b.Client), w.segment(b.Client)}
	w.createUsers(b.Client, authors)
	for _, a := range authors {
		topic := "by-" + a.user
		if err := a.create(topic); err != nil {
			t.Errorf("%s: %v", a.user, err)
			continue
		}
		out, err := exec.CommandContext(w.ctx, cluster.Binary(t), "metadata", "blame", "/topics/"+topic, "-o", "json", "--bootstrap-controller",
			w.quorum.Addresses[0], "--command-config", w.loginFile(cluster.SecuredUser, cluster.SecuredPassword)).Output()
		if err != nil {
			t.Fatal(err)
		}
		var changes []struct {
			Author *struct{ Principal, Client, Forwarder, Request string }
		}
		if err := json.Unmarshal(out, &changes); err != nil || len(changes) < 2 { // There is one change for the topic and one for its partition.
			t.Fatalf("%v: %s", err, out)
		}
		for _, c := range changes {
			if c.Author == nil || c.Author.Principal != "User:"+a.user || c.Author.Client != a.host || c.Author.Request != "CreateTopics" {
				t.Errorf("%s: got author %+v, want %s from %s", topic, c.Author, a.user, a.host)
			}
		}
	}
}

func (w *securedCluster) franz(broker string) author {
	a := author{user: "franz", host: "127.0.0.3"}
	a.create = func(topic string) error {
		client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.SASL(scram.Auth{User: a.user, Pass: a.password()}.AsSha512Mechanism()),
			kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := a.dial(ctx, network, address)
				if err != nil {
					return nil, err
				}
				config := w.security.TLS.Clone()
				config.ServerName = "127.0.0.1"
				return tls.Client(conn, config), nil
			}))
		if err != nil {
			return err
		}
		defer client.Close()
		_, err = kadm.NewClient(client).CreateTopic(w.ctx, 1, 1, nil, topic)
		return err
	}
	return a
}

func (w *securedCluster) segment(broker string) author {
	a := author{user: "segment", host: "127.0.0.4"}
	a.create = func(topic string) error {
		mechanism, err := segmentscram.Mechanism(segmentscram.SHA512, a.user, a.password())
		if err != nil {
			return err
		}
		transport := &segment.Transport{Dial: a.dial, TLS: w.security.TLS, SASL: mechanism}
		defer transport.CloseIdleConnections()
		resp, err := (&segment.Client{Addr: segment.TCP(broker), Transport: transport, Timeout: time.Minute}).CreateTopics(w.ctx, &segment.CreateTopicsRequest{
			Topics: []segment.TopicConfig{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}})
		if err == nil {
			err = resp.Errors[topic]
		}
		return err
	}
	return a
}

// createUsers creates the authors as SCRAM users, with ACLs that allow them to create topics.
func (w *securedCluster) createUsers(broker string, authors []author) {
	w.Helper()
	client := cluster.NewClient(w, append(w.security.Client(), kgo.SeedBrokers(broker))...)
	defer client.Close()
	admin := kadm.NewClient(client)
	var users []kadm.UpsertSCRAM
	for _, a := range authors {
		users = append(users, kadm.UpsertSCRAM{User: a.user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: a.password()})
	}
	if created, err := admin.AlterUserSCRAMs(w.ctx, nil, users); err != nil || created.Error() != nil {
		w.Fatal(err, created.Error())
	}
	rule := kadm.NewACLs().Allow("User:*").AllowHosts("*").Topics("*").ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kmsg.ACLOperationCreate, kmsg.ACLOperationDescribe) // kafka-go waits until it can describe the topic.
	created, err := admin.CreateACLs(w.ctx, rule)
	if err != nil || len(created) != 2 || created[0].Err != nil || created[1].Err != nil {
		w.Fatal(err, created)
	}
}

// loginFile writes a Java client properties file for a user and returns its path. The file includes a client certificate, which the controllers
// require.
func (w *securedCluster) loginFile(user, password string) string {
	w.Helper()
	dir := w.TempDir()
	keys, file := filepath.Join(dir, "client.pem"), filepath.Join(dir, "client.properties")
	pair := w.security.CA.Issue(w, pkix.Name{CommonName: user}, time.Hour)
	text := fmt.Sprintf("security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;\n"+
		"ssl.truststore.type=PEM\nssl.truststore.location=%s\nssl.keystore.type=PEM\nssl.keystore.location=%s\n", user, password, w.security.Trusted, keys)
	for path, content := range map[string][]byte{keys: testcert.PEM(w, pair), file: []byte(text)} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			w.Fatal(err)
		}
	}
	return file
}
