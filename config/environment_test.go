package config

import (
	"slices"
	"strings"
	"testing"
)

func TestVariableNamesMatchApacheKafkaImage(t *testing.T) {
	for variable, key := range map[string]string{
		"KAFKA_NODE_ID":                        "node.id",
		"KAFKA_CONTROLLER_QUORUM_VOTERS":       "controller.quorum.voters",
		"KAFKA_ABC_DEF":                        "abc.def",
		"KAFKA_ABC__DEF":                       "abc_def",
		"KAFKA_ABC___DEF":                      "abc-def",
		"KAFKA_KVORUM_RAFT_TLS_CA_FILE":        "kvorum.raft.tls.ca.file",
		"KAFKA_LISTENER_NAME_A___B_SSL_CIPHER": "listener.name.a-b.ssl.cipher",
	} {
		if got := variableKey(variable); got != key {
			t.Errorf("%s sets %s, want %s", variable, got, key)
		}
		if got := Variable(key); got != variable {
			t.Errorf("%s is set by %s, want %s", key, got, variable)
		}
	}
	for _, k := range Keys(ScopeNode) {
		lower := strings.ToLower(k.Name) == k.Name // Apache Kafka's image cannot set mixed-case names either
		if got := variableKey(Variable(k.Name)); got != k.Name && lower {
			t.Errorf("no variable sets %s: %s sets %s", k.Name, Variable(k.Name), got)
		}
	}
}

func TestUnrelatedVariablesAreIgnored(t *testing.T) {
	e, err := ReadEnvironment([]string{
		"PATH=/bin", "CLUSTER_ID= abc ", "KAFKA_NODE_ID=1", "KAFKA_HEAP_OPTS=-Xmx1g", "KAFKA_LOG4J_ROOT_LOGLEVEL=WARN", "KAFKA_SSL_KEYSTORE_FILENAME=x.jks",
		"KAFKA_SERVICE_HOST=10.0.0.1", "KAFKA_SERVICE_PORT_CLIENTS=9092", "KAFKA_PORT=tcp://10.0.0.1:9092", "KAFKA_PORT_9092_TCP_ADDR=10.0.0.1",
		"KAFKA_BROKER_PORT_9092_UDP=udp://10.0.0.1:9092", "KAFKA_BROKER_SERVICE_HOST=10.0.0.1",
		"KAFKA_HOME=/opt/kafka", "KAFKA_ALONE=", "KAFKA_BROKERS=a:9092", "KAFKA_TOPIC=orders", "KAFKA_GROUP_ID=g", "KAFKA_CLIENT_ID=c", "KAFKA_URL=x",
		"KAFKA_HOST=a", "KAFKA_USER=u", "KAFKA_PASSWORD=hunter2", "KAFKA_BOOTSTRAP_SERVERS=a:9092", "KAFKA_SECURITY_PROTOCOL=SSL", "KAFKA_CREATE_TOPICS=a:1:1",
		"KAFKA_SASL_MECHANISM=PLAIN", "KAFKA_SASL_USERNAME=u", "KAFKA_DATA_DIR=/d", "KAFKA_CONF_DIR=/c", "KAFKA_MODE=x", "KAFKA_DIR=/d", "KAFKA_DEBUG=y",
		"KAFKA_CONFLUENT_LICENSE=x", "KAFKA_ENABLE_KRAFT=yes", "KAFKA_CLUSTER_ID=abc", "KAFKA_ADVERTISED_HOST_NAME=a",
		"KAFKA_SCHEMA_REGISTRY_URL=x", "KAFKA_NUM_PARTITIONS=", "KAFKA_ADVERTISED_LISTENERS= ",
	})
	if err != nil {
		t.Fatalf("unrelated variables caused an error: %v", err)
	}
	if len(e.Properties) != 1 || e.Properties[0].Name != "node.id" || e.ClusterID != "abc" {
		t.Errorf("got properties %+v, cluster ID %q", e.Properties, e.ClusterID)
	}
	empty, err := ReadEnvironment([]string{"KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM="})
	if err != nil || len(empty.Properties) != 1 {
		t.Errorf("empty value was not accepted: %+v, %v", empty, err)
	}
	suggestion := map[string]string{}
	for _, v := range e.Ignored {
		suggestion[v.Name] = v.Suggestion
	}
	for name, want := range map[string]string{"KAFKA_ALONE": "", "KAFKA_HOME": "", "KAFKA_CLUSTER_ID": "CLUSTER_ID",
		"KAFKA_ADVERTISED_HOST_NAME": "KAFKA_ADVERTISED_LISTENERS"} {
		if got, ok := suggestion[name]; !ok || got != want {
			t.Errorf("%s: ignored = %t, got suggestion %q, want %q", name, ok, got, want)
		}
	}
	for _, name := range []string{"KAFKA_HEAP_OPTS", "KAFKA_SERVICE_HOST", "KAFKA_PORT", "KAFKA_BROKER_PORT_9092_UDP"} {
		if _, ok := suggestion[name]; ok {
			t.Errorf("standard container variable %s is reported as ignored", name)
		}
	}
}

func TestInvalidVariablesSuggestFix(t *testing.T) {
	for variable, want := range map[string]string{
		"KAFKA_ADVERTISED_LISTENER=PLAINTEXT://a:1": "KAFKA_ADVERTISED_LISTENER: unknown variable; did you mean KAFKA_ADVERTISED_LISTENERS?",
		"KAFKA_PROCESS_ROLE=broker":                 "KAFKA_PROCESS_ROLE: unknown variable; did you mean KAFKA_PROCESS_ROLES?",
		"KAFKA_NODEID=1":                            "KAFKA_NODEID: unknown variable; did you mean KAFKA_NODE_ID?",
		"KAFKA_LOG__DIRS=/d":                        "KAFKA_LOG__DIRS: unknown variable; did you mean KAFKA_LOG_DIRS?",
		"CLUSTER_ID='abc'":                          "CLUSTER_ID: the surrounding quotes would become part of the value; remove them",
		"KAFKA_CFG_NODE_ID=1":                       "KAFKA_CFG_NODE_ID: this variable belongs to a different container image; use KAFKA_NODE_ID",
		"KAFKA_RETENTION_MS=1": "KAFKA_RETENTION_MS: retention.ms is a topic config; to set the default for all topics, use " +
			"KAFKA_LOG_RETENTION_MS",
	} {
		if _, err := ReadEnvironment([]string{variable}); err == nil || err.Error() != want {
			t.Errorf("%s:\n got %v\nwant %s", variable, err, want)
		}
	}
}

// environmentNode parses a node that is configured only by NAME=VALUE environment variables.
func environmentNode(t *testing.T, variables ...string) (*Node, error) {
	t.Helper()
	all := []string{"KAFKA_NODE_ID=1", "KAFKA_PROCESS_ROLES=broker", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER", "KAFKA_CONTROLLER_QUORUM_VOTERS=2@c:9093"}
	for _, variable := range variables { // each replaces the default of the same name
		name, _, _ := strings.Cut(variable, "=")
		all = append(slices.DeleteFunc(all, func(old string) bool { return strings.HasPrefix(old, name+"=") }), variable)
	}
	e, err := ReadEnvironment(all)
	if err != nil {
		return nil, err
	}
	return ParseNode(e.Properties.WithListeners())
}

func TestErrorsNameVariables(t *testing.T) {
	for variable, want := range map[string]string{
		"KAFKA_NUM_PARTITIONS=many": "KAFKA_NUM_PARTITIONS: " +
			"Invalid value many for configuration KAFKA_NUM_PARTITIONS: Not a number of type INT",
		"KAFKA_SASL_OAUTHBEARER_ASSERTION_PRIVATE_KEY_PASSPHRASE=hunter2": "KAFKA_SASL_OAUTHBEARER_ASSERTION_PRIVATE_KEY_PASSPHRASE: not supported by this " +
			"release (Passphrase of the key that signs OAuth assertions); remove the variable",
		"KAFKA_BROKER_RACK=\"r1\"": "KAFKA_BROKER_RACK: the surrounding quotes would become part of the value; remove them",
		"KAFKA_LOG_DIRS= ": "KAFKA_LOG_DIRS: Configuration 'KAFKA_LOG_DIRS' must not be empty. " +
			"Valid values include: any non-empty value",
		"KAFKA_node_id=7": "KAFKA_node_id: KAFKA_NODE_ID sets the same config",
	} {
		if _, err := environmentNode(t, variable); err == nil || err.Error() != want {
			t.Errorf("%s:\n got %v\nwant %s", variable, err, want)
		}
	}
}

// TestPlainUsersFromEnvironment checks that a variable can define PLAIN users, because a container has no other place for them.
func TestPlainUsersFromEnvironment(t *testing.T) {
	n, err := environmentNode(t, "KAFKA_LISTENERS=PLAINTEXT://:9092,CLIENTS://:9094",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"KAFKA_SASL_ENABLED_MECHANISMS=PLAIN",
		`KAFKA_LISTENER_NAME_CLIENTS_PLAIN_SASL_JAAS_CONFIG=PlainLoginModule required user_ops="secret";`)
	if err != nil {
		t.Fatal(err)
	}
	if got := n.Broker.Listeners[1].SASL.Passwords["ops"]; got != "secret" {
		t.Errorf("got password %q, want \"secret\"", got)
	}
}

func TestListenersDerivedFromAdvertised(t *testing.T) {
	n, err := environmentNode(t, "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:19092,HOST://[::1]:9092", "KAFKA_LISTENERS=",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, l := range n.Broker.Listeners {
		got = append(got, l.Name+"://"+l.Bind.String()+" as "+l.Advertised.String())
	}
	if want := "PLAINTEXT://0.0.0.0:19092 as a:19092, HOST://0.0.0.0:9092 as [::1]:9092"; strings.Join(got, ", ") != want {
		t.Errorf("the broker listens on %s, want %s", strings.Join(got, ", "), want)
	}
}

func TestDerivedListenersLackControllerListener(t *testing.T) {
	const want = "KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER is not one of the listeners derived from KAFKA_ADVERTISED_LISTENERS; set " +
		"KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093"
	_, err := environmentNode(t, "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:9092", "KAFKA_PROCESS_ROLES=broker,controller",
		"KAFKA_CONTROLLER_QUORUM_VOTERS=1@c:9093")
	if err == nil || err.Error() != want {
		t.Errorf("got %v\nwant %s", err, want)
	}
}

// TestAdvertisedListenersInFileKeepDefaultPort checks that a broker whose file sets only advertised.listeners binds the default port, as it must
// behind port forwarding.
func TestAdvertisedListenersInFileKeepDefaultPort(t *testing.T) {
	file, err := Parse("node.id=1\nprocess.roles=broker\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.voters=2@c:9093\n" +
		"advertised.listeners=PLAINTEXT://outside:29092")
	if err != nil {
		t.Fatal(err)
	}
	n, err := ParseNode(file.WithListeners())
	if err != nil {
		t.Fatal(err)
	}
	if l := n.Broker.Listeners[0]; l.Bind.Port != 9092 || l.Advertised.String() != "outside:29092" {
		t.Errorf("the broker listens on %s and advertises %s", l.Bind, l.Advertised)
	}
}

func TestOverridePrecedence(t *testing.T) {
	file, err := Parse("node.id=1\nnum.partitions=2\nnum.partitions=3\nlog.dirs=/d")
	if err != nil {
		t.Fatal(err)
	}
	e, err := ReadEnvironment([]string{"KAFKA_NUM_PARTITIONS=4", "KAFKA_BROKER_RACK=r"})
	if err != nil {
		t.Fatal(err)
	}
	override, err := ParseOverride("num.partitions = 5")
	if err != nil {
		t.Fatal(err)
	}
	all := file.With(e.Properties).With(Properties{override})
	partitions := all[len(all)-1]
	if len(all) != 4 || partitions.Value != "5" || partitions.From != "--override" || partitions.Line != 0 || len(partitions.Earlier) != 2 {
		t.Errorf("got merged properties %+v", all)
	}
	if v, _ := file.Get("num.partitions"); v != "3" {
		t.Errorf("With modified the original properties: num.partitions is %s", v)
	}
	for _, bad := range []string{"", "num.partitions", "=5", "delegation.token.secret.key hunter2", "delegation.token.secret.key:hunter2"} {
		if _, err := ParseOverride(bad); err == nil || !strings.Contains(err.Error(), "KEY=VALUE") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("ParseOverride(%q) = %v, want an error that names the form and no value", bad, err)
		}
	}
}
