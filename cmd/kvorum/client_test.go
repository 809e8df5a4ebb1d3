package main

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/admin/clients"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testcert"
	documents "kvorum/protocol/clients"
)

// connectedClient returns a franz-go client that stays connected until the test ends.
func connectedClient(t *testing.T, broker, id string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(broker), kgo.ClientID(id), kgo.ConnIdleTimeout(10*time.Minute))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	if err := client.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	return client
}

// awaitClients repeats `kvorum client ARGS` until the first client of its report meets a condition. A broker counts a request only after it has responded.
func awaitClients(t *testing.T, met func(first *clients.Client) bool, args ...string) []clients.Client {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		r := passwordShell.kvorum(t, slices.Concat([]string{"client"}, args, []string{"-o", "json"})...)
		var report clients.Report
		if r.code == exit.OK && json.Unmarshal([]byte(r.stdout), &report) == nil && report.Complete && len(report.Clients) > 0 && met(&report.Clients[0]) {
			return report.Clients
		}
		if time.Now().After(deadline) {
			t.Fatalf("kvorum client %.200q: %+v", args, r)
		}
	}
}

func anyClient(*clients.Client) bool { return true }

func hasError(c *clients.Client, api, name string) bool {
	return slices.ContainsFunc(c.Details.Errors, func(e documents.Error) bool { return e.API == api && e.Name == name })
}

func TestClientCommands(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 3)
	broker := cluster.Bootstrap
	mustRun(t, broker, "topic create orders -p 3 -r 3")
	mustRun(t, broker, "topic create small -p 1 -c max.message.bytes=100")

	t.Run("connections to all brokers are one client", func(t *testing.T) {
		producer := connectedClient(t, broker, "shop", kgo.SoftwareNameAndVersion("shop-lib", "2.4.1"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for p := range int32(3) {
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: p, Value: make([]byte, 10)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		got := awaitClients(t, func(c *clients.Client) bool {
			return slices.ContainsFunc(c.Details.APIs, func(a documents.API) bool { return a.Name == "Produce" && a.Version > 0 && a.Activity.Requests >= 3 })
		}, "describe", "shop", "--software", "shop-lib", "-b", broker)
		id := clients.Identity{ClientID: "shop", Principal: "User:ANONYMOUS", Host: "127.0.0.1", Software: "shop-lib", SoftwareVersion: "2.4.1"}
		if c := got[0]; len(got) != 1 || c.Identity != id || !slices.Equal(c.Brokers, []int32{1, 2, 3}) || c.Recent != c.Total || c.Total.LatencyMaxMicros == 0 {
			t.Errorf("got %+v, want %+v on all brokers", got, id)
		}
		one := awaitClients(t, anyClient, "list", "--software", "shop-lib", "--software-version", "2.*", "--broker", "2", "-b", broker)
		if len(one) != 1 || !slices.Equal(one[0].Brokers, []int32{2}) {
			t.Errorf("with --broker 2: got %+v", one)
		}
		r := kvorum(t, "client", "describe", "shop", "-b", broker)
		want(t, r.stdout, "shop-lib", "1,2,3", "last 5 minutes", "Produce")
		want(t, r.stderr, "pushes no metrics", "kvorum client subscription set")
		want(t, kvorum(t, "client", "describe", "shop", "--broker", "2", "-b", broker).stderr, "may push them to another broker")
	})

	t.Run("nodes are hidden", func(t *testing.T) {
		awaitClients(t, func(c *clients.Client) bool { return c.Internal }, "list", "--internal", "--client", "broker-*", "-b", broker)
		r := kvorum(t, "client", "list", "-b", broker)
		if want(t, r.stderr, "last 5 minutes", "--internal"); r.code != exit.OK || strings.Contains(r.stdout, "broker-") {
			t.Errorf("got %+v, want no nodes", r)
		}
	})

	t.Run("partition errors", func(t *testing.T) {
		failing := connectedClient(t, broker, "failing", kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"small": {0: kgo.NewOffset().At(0)}}))
		if failing.ProduceSync(t.Context(), &kgo.Record{Topic: "small", Value: make([]byte, 1000)}).FirstErr() == nil {
			t.Fatal("the broker accepted an oversized record")
		}
		failing.SetOffsets(map[string]map[int32]kgo.EpochOffset{"small": {0: {Epoch: -1, Offset: 1000}}})
		awaitClients(t, func(c *clients.Client) bool {
			return hasError(c, "Produce", "MESSAGE_TOO_LARGE") && hasError(c, "Fetch", "OFFSET_OUT_OF_RANGE")
		}, "describe", "failing", "-b", broker)
		awaitClients(t, func(c *clients.Client) bool { return c.Recent.Failed >= 2 }, "list", "--client", "failing", "-b", broker)
	})

	t.Run("requests without a response", func(t *testing.T) {
		producer := connectedClient(t, broker, "unacknowledged", kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
		awaitClients(t, func(c *clients.Client) bool {
			producer.TryProduce(t.Context(), &kgo.Record{Topic: "orders"}, nil)
			return slices.ContainsFunc(c.Details.APIs, func(a documents.API) bool {
				return a.Name == "Produce" && a.Activity.BytesIn > 0 && a.Activity.BytesOut == 0 && a.Activity.Failed == 0
			})
		}, "describe", "unacknowledged", "-b", broker)
	})

	t.Run("throttling", func(t *testing.T) {
		mustRun(t, broker, "quota set --client throttled producer_byte_rate=10000")
		producer := connectedClient(t, broker, "throttled", kgo.ProducerBatchCompression(kgo.NoCompression()))
		awaitClients(t, func(c *clients.Client) bool {
			if c.ClientID == "throttled" && c.Recent.ThrottleMicros > 0 {
				return true
			}
			producer.TryProduce(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 200_000)}, nil)
			return false
		}, "list", "--sort", "throttle", "-b", broker)
	})

	t.Run("kafka-go reports no software and pushes nothing", func(t *testing.T) {
		conn, err := (&kafkago.Dialer{ClientID: "legacy"}).DialContext(t.Context(), "tcp", broker)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.ReadPartitions("orders"); err != nil {
			t.Fatal(err)
		}
		c := awaitClients(t, func(c *clients.Client) bool { return c.Total.Requests > 0 }, "describe", "legacy", "-b", broker)[0]
		if c.Software != "" || c.Connections != 1 || c.Details.Connections[0].Address != conn.LocalAddr().String() || len(c.Details.Instances) != 0 {
			t.Errorf("got %+v with %+v", c, c.Details)
		}
	})

	t.Run("hostile client IDs", func(t *testing.T) {
		for _, id := range []string{clitest.UnsafeName, strings.Repeat("\x00é", 80), ""} {
			connectedClient(t, broker, id)
			reported := awaitClients(t, anyClient, "describe", id, "-b", broker)[0].ClientID
			awaitClients(t, anyClient, "describe", reported, "-b", broker) // the reported form can be copied
			for _, args := range [][]string{{"list"}, {"describe", id}} {
				r := kvorum(t, slices.Concat([]string{"client"}, args, []string{"-b", broker})...)
				clitest.CheckEscaped(t, args[0], r.stdout+r.stderr)
				if r.code != exit.OK {
					t.Errorf("%q: %+v", args, r)
				}
			}
		}
	})

	t.Run("subscriptions and pushed metrics", func(t *testing.T) { checkSubscriptions(t, broker) })

	t.Run("invalid arguments", func(t *testing.T) {
		for words, message := range map[string]string{
			"list --sort age": "must be one of", "list --principal alice": "use User:alice", "list --broker 9": "broker 9 not found",
			"describe absent": "no matching client", "subscription delete absent": "subscription not found",
			"subscription set s --interval 10ms": "between 100ms and 1h", "subscription set s --match name=x": "client_software_name",
			"subscription set s --match client_id=(": "client_id=(", "subscription set s --match client_id=a{1,2}": "contains a comma",
			"subscription set s --match client_id=a --match client_id=b": "given twice",
		} {
			if r := kvorum(t, strings.Fields("client "+words+" -b "+broker)...); r.code != exit.Failure || !strings.Contains(r.stderr, message) {
				t.Errorf("%s: got %+v, want an error with %q", words, r, message)
			}
		}
	})

	t.Run("a stopped broker is reported", func(t *testing.T) {
		cluster.Stop(3)
		r := kvorum(t, "client", "list", "-b", broker)
		if r.code != exit.Unhealthy || !strings.Contains(r.stdout, "kvorum-cli") || !strings.Contains(r.stderr, "incomplete: broker 3 did not report") {
			t.Errorf("got %+v, want the other brokers' clients and status 2", r)
		}
	})
}

func checkSubscriptions(t *testing.T, broker string) {
	keepBusy := func() {}
	awaitOutput := func(words, text string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			keepBusy()
			r := kvorum(t, completed(strings.Replace(words, "BROKER", broker, 1))...)
			if strings.Contains(strings.Join(strings.Fields(r.stdout), " "), text) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: got %+v, want %q", words, r, text)
			}
		}
	}
	const list = "client subscription list -b BROKER"
	want(t, mustRun(t, broker, "client subscription set unused --dry-run"), "would set")
	want(t, kvorum(t, "client", "subscription", "set", "java", "--match", "client_id=(?!test).*", "--dry-run", "-b", broker).stderr, "matches no client")
	want(t, kvorum(t, "client", "subscription", "set", "slow", "--interval", "1h", "--dry-run", "-b", broker).stderr, "at least every 5 minutes")
	want(t, mustRun(t, broker, "client subscription list"), "no subscriptions")
	prints(t, exit.OK, "selects no connected client", "client", "subscription", "set", "apps", "--match", "client_id=push.*", "-b", broker)
	awaitOutput(list, "apps org.apache.kafka. 5m0s client_id=push.*")
	prints(t, exit.OK, "apps: set", "client", "subscription", "set", "apps", "--interval", "100ms", "-b", broker)
	awaitOutput(list, "apps org.apache.kafka. 100ms client_id=push.*")

	producer := connectedClient(t, broker, "pusher")
	keepBusy = func() { // An idle client pushes no metrics.
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	c := awaitClients(t, func(c *clients.Client) bool {
		keepBusy()
		return len(c.Details.Instances) == 1 && len(c.Details.Instances[0].Metrics) > 0
	}, "describe", "pusher", "-b", broker)[0]
	instance := c.Details.Instances[0].ID.String()
	byInstance := awaitClients(t, anyClient, "describe", instance, "-b", broker)[0]
	if byInstance.Identity != c.Identity || byInstance.Connections < c.Connections || byInstance.LastPushAt.IsZero() {
		t.Errorf("by instance ID: got %+v, want %+v", byInstance, c)
	}
	awaitOutput("client describe pusher -b BROKER", "METRIC TYPE VALUE ATTRIBUTES org.apache.kafka.")
	awaitOutput("__complete client describe -b BROKER pu_", "pusher")
	awaitOutput("__complete client subscription delete -b BROKER _", "apps")

	want(t, mustRun(t, broker, "client subscription delete apps"), "apps: deleted")
	awaitOutput(list, "no subscriptions")
}

// TestClientsOnSecuredCluster checks the principals of TLS and SASL clients, the ACL, and that a client cannot pass for a node.
func TestClientsOnSecuredCluster(t *testing.T) {
	t.Parallel()
	authority, dir := testcert.New(t, "authority"), t.TempDir()
	trusted, keys := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "broker.pem")
	clitest.WriteFile(t, trusted, string(authority.PEM()))
	clitest.WriteFile(t, keys, string(testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour))))
	mutual := freeAddress(t)
	broker := kvorumtest.Start(t,
		kvorumtest.Property("listeners", "CLIENTS://127.0.0.1:0,MUTUAL://"+mutual+",PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
		kvorumtest.Property("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,MUTUAL:SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN"),
		kvorumtest.Property("listener.name.clients.plain.sasl.jaas.config", `PlainLoginModule required user_ops="secret" user_app="secret" ;`),
		kvorumtest.Property("ssl.keystore.location", keys), kvorumtest.Property("ssl.truststore.location", trusted),
		kvorumtest.Property("ssl.client.auth", "required"),
		withAuthorizer,
		kvorumtest.Property("super.users", "User:ops;User:ANONYMOUS"),
	)
	as := func(user, words string) []string {
		return append(strings.Fields(words), "-b", broker, "-X", "user="+user, "-X", "pass=env:PASSWORD", "-X", "sasl.mechanism=plain")
	}

	certificate := authority.Issue(t, pkix.Name{CommonName: "billing"}, time.Hour)
	connectedClient(t, mutual, "over-tls", kgo.DialTLSConfig(&tls.Config{RootCAs: authority.Pool(), Certificates: []tls.Certificate{certificate}}))
	awaitClients(t, func(c *clients.Client) bool {
		return c.Principal == "User:CN=billing" && c.Details.Connections[0].Listener == "MUTUAL"
	}, as("ops", "describe over-tls")...)

	impostor := connectedClient(t, broker, "broker-2-fetcher", kgo.SASL(plain.Auth{User: "app", Pass: "secret"}.AsMechanism()))
	if _, err := kmsg.NewPtrDescribeACLsRequest().RequestWith(t.Context(), impostor); err != nil {
		t.Fatal(err)
	}
	awaitClients(t, func(c *clients.Client) bool {
		return c.ClientID == "broker-2-fetcher" && !c.Internal && c.Recent.Failed > 0
	}, as("ops", "list --principal User:app")...)

	passwordShell.done(t, as("ops", "acl create --allow User:app --operation describe cluster")...)
	for _, words := range []string{"client list", "client describe over-tls", "client subscription list"} {
		if r := passwordShell.kvorum(t, as("app", words)...); r.code != exit.Failure || r.stdout != "" ||
			!strings.Contains(r.stderr, "DESCRIBE_CONFIGS on the cluster") {
			t.Errorf("%s without the ACL: %+v", words, r)
		}
	}
	passwordShell.done(t, as("ops", "acl create --allow User:app --operation describe-configs cluster")...)
	want(t, passwordShell.done(t, as("app", "client list")...), "User:CN=billing")
}
