package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/migrate"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/security/link"
)

// saslControllerNode is a node whose controller listener requires SASL. Its listener at clients is not the inter-broker
// listener, so it refuses to forward the metadata log.
type saslControllerNode struct{ broker, clients, controller, credentials string }

func startSASLControllerNode(t *testing.T) saslControllerNode {
	t.Helper()
	n := saslControllerNode{clients: freeAddress(t), controller: freeAddress(t), credentials: filepath.Join(t.TempDir(), "client.properties")}
	clitest.WriteFile(t, n.credentials, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=M required username=node password=secret;\n")
	n.broker = freeAddress(t)
	kvorumtest.Start(t,
		kvorumtest.Property("listeners", "PLAINTEXT://"+n.broker+",CLIENTS://"+n.clients+",CONTROLLER://"+n.controller),
		kvorumtest.Property("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN"), kvorumtest.Property("sasl.mechanism.controller.protocol", "PLAIN"),
		kvorumtest.Property("listener.name.controller.plain.sasl.jaas.config",
			`PlainLoginModule required username="node" password="secret" user_node="secret";`),
	)
	return n
}

func TestRoutesToTheControllers(t *testing.T) {
	sh := newShell(t)
	secured, local, down := startSASLControllerNode(t), freeAddress(t), freeAddress(t)
	localBroker := kvorumtest.Start(t, kvorumtest.Property("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+local))
	defer func(was []string) { connect.FallbackControllers = was }(connect.FallbackControllers)
	connect.FallbackControllers = []string{local}

	const usesLocal, noMigration = "using the controller at", "is not part of a migration"
	for _, c := range []struct {
		name, profile, command string
		code                   int
		stderr                 string // empty: nothing is printed there
	}{
		{"running brokers need no fallback", "-b " + localBroker, "metadata at now /", exit.OK, ""},
		{"local brokers are down", "-b " + down, "metadata at now /", exit.OK, usesLocal},
		{"backup while local brokers are down", "-b " + down, "quorum backup " + t.TempDir(), exit.OK, usesLocal},
		{"migration while local brokers are down", "-b " + down, "migrate status", exit.Unhealthy, noMigration},
		{"a change needs a matching cluster ID", "-b " + down, "migrate finalize --execute", exit.Unhealthy, "the brokers are unavailable"},
		{"quorum status never falls back", "-b " + down, "quorum status", exit.Unhealthy, "no broker is reachable"},
		{"-b never falls back", "-b " + down, "metadata at now / -b " + down, exit.Failure, "no broker is reachable"},
		{"other brokers are down", "-b no-such-host:no-port", "metadata at now /", exit.Failure, "--bootstrap-controller"},
		{"the local controller belongs to another cluster", "-b " + secured.clients, "metadata at now /", exit.Failure, "it belongs to cluster"},
		{"missing controller credentials", "-b " + down, "metadata at now / -b " + secured.clients, exit.Failure, "--controller-config"},
		{"controllers secured like the brokers", "-b " + down + " --command-config " + secured.credentials + " --controllers " + secured.controller,
			"metadata at now /", exit.OK, ""},
		{"plaintext controllers and secured brokers", "-b " + down + " --command-config " + secured.credentials + " --controllers " + local,
			"metadata at now /", exit.OK, ""},
		{"plan queries the brokers of -b", "-b " + down, "migrate plan -b " + secured.broker, exit.Failure, "--zookeeper HOST:PORT"},
		{"export queries the brokers of -b", "-b " + down, "migrate export --out " + t.TempDir() + "/export -b " + secured.broker,
			exit.Failure, "cannot find ZooKeeper"},
		{"preflight queries the profile's brokers", "-b " + secured.broker, "migrate preflight --profile test", exit.Failure, noMigration},
		{"verify ignores an unrelated profile", "-b " + down, "migrate verify --zookeeper " + down, exit.Failure, "not using the current profile"},
		{"-X timeout does not select the profile", "-b " + down, "migrate verify -X timeout=1s --zookeeper " + down, exit.Failure, "not using the current profile"},
		{"--bootstrap-controller does not disable the lookup", "-b " + down, "migrate plan -b " + secured.broker + " --bootstrap-controller " + local,
			exit.Failure, "cannot find ZooKeeper"},
	} {
		t.Run(c.name, func(t *testing.T) {
			sh.done(t, strings.Fields("profile create test "+c.profile)...)
			r := sh.kvorum(t, strings.Fields(c.command)...)
			if r.code != c.code || !strings.Contains(r.stderr, c.stderr) || c.stderr == "" && r.stderr != "" {
				t.Errorf("exit status %d and %q, want %d and %q", r.code, r.stderr, c.code, c.stderr)
			}
		})
	}

	sh.done(t, "profile", "create", "test", "-b", down)
	r := sh.kvorum(t, "migrate", "verify", "--zookeeper", down, "--command-config", secured.credentials, "--timeout", "1s")
	if strings.Contains(r.stderr, "not using the current profile") {
		t.Errorf("credentials for ZooKeeper's cluster were tried on the profile's brokers: %s", r.stderr)
	}

	// The client has no credentials for the controller listener, so only the broker can have delivered these errors.
	through := admin.Access{Brokers: []string{secured.broker}, Timeout: time.Minute, ThroughBrokers: true}
	if err := migrate.Alter(t.Context(), through, protocol.FinalizeMigration); err == nil || !strings.Contains(err.Error(), noMigration) {
		t.Errorf("finalize through a broker: %v", err)
	}
	at, err := config.ParseEndpoint(secured.broker)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := link.Open(t.Context(), kafka.Endpoint{Host: at.Host, Port: at.Port},
		link.Options{Dial: link.DialWith(nil), ClientID: "test", MaxResponse: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	resp, err := conn.Do(t.Context(), &protocol.AlterMigrationRequest{Action: protocol.FinalizeMigration, TimeoutMillis: 60_000})
	if err != nil {
		t.Fatal(err)
	}
	if message := resp.(*protocol.AlterMigrationResponse).ErrorMessage; message == nil || !strings.Contains(*message, noMigration) {
		t.Errorf("the broker did not forward AlterMigration: %+v", resp)
	}
}
