package config

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/config/configdef"
)

// both configures a combined node, so that all broker configs are read.
const both = `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=CONTROLLER://localhost:9093,PLAINTEXT://localhost:9092
controller.listener.names=CONTROLLER
`

// migrating configures a controller that is migrating from ZooKeeper.
const migrating = one + `zookeeper.metadata.migration.enable=true
zookeeper.connect=zk:2181
zookeeper.ssl.client.enable=true
inter.broker.listener.name=PLAINTEXT
`

// encrypted configures a node with a TLS client listener. encryptedInline does the same with an inline PEM key and certificate.
const (
	encryptedListener = `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=CONTROLLER://localhost:9093,PLAINTEXT://localhost:9092,SSL://localhost:9094
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
`
	encrypted       = encryptedListener + "ssl.keystore.location=k\n"
	encryptedInline = encryptedListener + "ssl.keystore.key=k\nssl.keystore.certificate.chain=c\n"
)

// authorizing configures a controller with an authorizer and a delegation token secret.
const authorizing = one + "authorizer.class.name=" + StandardAuthorizer + "\ndelegation.token.secret.key=s\n"

// Configurations of nodes with a SASL client listener.
var (
	scramNode = strings.Replace(encryptedListener, "SSL:SSL", "SSL:SASL_PLAINTEXT", 1) + "sasl.enabled.mechanisms=SCRAM-SHA-256\n"
	oauthNode = strings.Replace(encryptedListener, "SSL:SSL", "SSL:SASL_PLAINTEXT", 1) + "sasl.enabled.mechanisms=OAUTHBEARER\n" +
		"sasl.oauthbearer.jwks.endpoint.url=https://provider/keys\nsasl.oauthbearer.allow.unverified.issuer=true\n" +
		"sasl.oauthbearer.allow.unverified.audience=true\n"
	kerberosNode = strings.Replace(encryptedListener, "SSL:SSL", "SSL:SASL_PLAINTEXT", 1) +
		`listener.name.ssl.gssapi.sasl.jaas.config=Krb5LoginModule required keyTab="/k" principal="kafka/h@R";` + "\n"
)

// testedElsewhere lists the configs that TestEveryKeyHasAnEffect cannot vary on their own, each with the reason or the test that covers it.
var testedElsewhere = map[string]string{
	"kvorum.remote.copy.max.age.ms":              "broker/storage reads it by name",
	RemoteCatalogBytesKey:                        "TestBrokerThatCannotLoadTheCatalogIsRejected",
	"kvorum.mirror.aws.hosts":                    "broker/mirroring/source reads it by name",
	"remote.log.storage.system.enable":           "TestRemoteStorageRoles",
	"remote.log.storage.manager.class.name":      "only one value is valid",
	"remote.log.metadata.manager.class.name":     "only one value is valid",
	"remote.log.storage.manager.impl.prefix":     "TestPluginProperties",
	"remote.log.metadata.manager.impl.prefix":    "TestPluginProperties",
	"config.providers":                           "TestFill",
	"sasl.oauthbearer.allow.unverified.audience": "only decides whether a listener is rejected",
	"sasl.oauthbearer.allow.unverified.issuer":   "only decides whether a listener is rejected",
	"transactional.id.expiration.ms":             "Layers.TransactionalIDExpiration reads it by name",
	"kvorum.sasl.oauthbearer.unsecured":          "TestListenerOAuth",
	"process.roles":                              "TestCombinedNode, and every other node test",
	"broker.id":                                  "a synonym of node.id",
	"controller.listener.names":                  "only one value is valid for a given set of listeners",
	"listeners":                                  "TestBrokerNode",
	"kvorum.raft.tls.certificate.file":           "must be set together with kvorum.raft.tls.ca.file",
	"kvorum.raft.tls.key.file":                   "must be set together with kvorum.raft.tls.ca.file",
	"zookeeper.metadata.migration.enable":        "TestMigrationKeys",
	"zookeeper.ssl.client.enable":                "TestMigrationKeys",
}

// consoleOIDC configures a node whose console uses an OpenID Connect provider.
const consoleOIDC = both + "kvorum.metrics.listener=127.0.0.1:9999\nkvorum.console.enable=true\n" +
	"kvorum.console.oauth.issuer=https://login.example.com\nkvorum.console.oauth.client.id=kvorum\n"

// special lists the configs that need a specific base configuration or a value in a specific format.
var special = map[string]struct{ base, value string }{
	"advertised.listeners":             {both, "PLAINTEXT://elsewhere:9092"},
	remoteURLKey:                       {both, "file:///remote"},
	cordonedKey:                        {both, "*"},
	"authorizer.class.name":            {one, StandardAuthorizer},
	"super.users":                      {authorizing, "User:a"},
	"allow.everyone.if.no.acl.found":   {authorizing, "true"},
	"delegation.token.max.lifetime.ms": {authorizing, "7"},
	"delegation.token.expiry.time.ms":  {authorizing, "7"},
	"kvorum.migration.start":           {migrating, "command"},
	staleAuthKey:                       {both + "authorizer.class.name=" + StandardAuthorizer + "\n", "7"},
	"inter.broker.listener.name": {replace(both, "listeners", "CONTROLLER://localhost:9093,PLAINTEXT://localhost:9092,OTHER://localhost:9094") +
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT\n", "OTHER"},
	"kvorum.metrics.listener":            {both, "127.0.0.1:9999"},
	"kvorum.console.enable":              {both + "kvorum.metrics.listener=127.0.0.1:9999\n", "true"},
	"kvorum.console.changes.enable":      {both + "kvorum.metrics.listener=127.0.0.1:9999\nkvorum.console.enable=true\n", "true"},
	"kvorum.console.registry.config":     {both + "kvorum.metrics.listener=127.0.0.1:9999\nkvorum.console.enable=true\n", "/etc/registry.properties"},
	"kvorum.console.oauth.issuer":        {consoleOIDC, "https://other.example.com"},
	"kvorum.console.oauth.client.id":     {consoleOIDC, "other"},
	"kvorum.console.oauth.client.secret": {consoleOIDC, "other"},
	"kvorum.console.public.url":          {consoleOIDC, "https://ops.example.com/kafka"},
	"kvorum.console.oauth.parameters":    {consoleOIDC, "audience=kafka"},
	"kvorum.console.oauth.scope":         {consoleOIDC, "other"},
	"kvorum.console.oauth.ca.file":       {consoleOIDC, "other"},
	telemetryEndpoint:                    {both, "https://collector.example.com"},
	telemetryHeaders:                     {both + telemetryEndpoint + "=https://collector.example.com\n", "a=b"},
	telemetryCAFile:                      {both + telemetryEndpoint + "=https://collector.example.com\n", "ca.pem"},
	"kvorum.raft.listener":               {both, "127.0.0.1:9998"},
	"kvorum.raft.tls.ca.file":            {one + "kvorum.raft.tls.certificate.file=c\nkvorum.raft.tls.key.file=k\nkvorum.raft.tls.ca.file=a\n", "b"},
	"replica.selector.class":             {both, rackAwareSelector},
	"ssl.cipher.suites":                  {encrypted, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"},
	"ssl.enabled.protocols":              {encrypted, "TLSv1.3"},
	"ssl.keystore.location":              {encrypted, "other"},
	"ssl.keystore.password":              {encrypted, "other"},
	"ssl.keystore.key":                   {encryptedInline, "other"},
	"ssl.keystore.certificate.chain":     {encryptedInline, "other"},
	"ssl.key.password":                   {encrypted, "other"},
	"ssl.truststore.location":            {encrypted, "other"},
	"ssl.truststore.password":            {encrypted, "other"},
	"ssl.truststore.certificates":        {encrypted, "other"},
	"ssl.client.auth":                    {encrypted, "required"},
	"ssl.principal.mapping.rules":        {encrypted, "RULE:.*/a/"},
	"ssl.allow.dn.changes":               {encrypted, "true"},
	"ssl.allow.san.changes":              {encrypted, "true"},
	"max.connections.per.ip.overrides":   {both, "127.0.0.1:7"},

	"listener.security.protocol.map":        {encrypted, "CONTROLLER:PLAINTEXT,PLAINTEXT:SSL,SSL:SSL"},
	"security.inter.broker.protocol":        {encrypted, "SSL"},
	"sasl.mechanism.inter.broker.protocol":  {securedNode, "SCRAM-SHA-256"},
	"sasl.mechanism.controller.protocol":    {securedNode, "SCRAM-SHA-256"},
	"ssl.endpoint.identification.algorithm": {securedNode, ""},
	"kvorum.metrics.security.protocol":      {encrypted + "kvorum.metrics.listener=127.0.0.1:9999\n", "SSL"},

	"sasl.oauthbearer.token.endpoint.url":                 {securedNode, "https://provider/token"},
	"sasl.oauthbearer.client.credentials.client.id":       {securedNode, "a"},
	"sasl.oauthbearer.client.credentials.client.secret":   {securedNode, "a"},
	"sasl.oauthbearer.scope":                              {securedNode, "a"},
	"sasl.enabled.mechanisms":                             {scramNode, "SCRAM-SHA-512"},
	"connection.failed.authentication.delay.ms":           {scramNode, "7"},
	"sasl.server.max.receive.size":                        {scramNode, "7000"},
	"kvorum.sasl.password.change.grace.ms":                {scramNode, "7000"},
	"connections.max.reauth.ms":                           {scramNode, "7000"},
	"sasl.oauthbearer.clock.skew.seconds":                 {oauthNode, "7"},
	"sasl.oauthbearer.expected.audience":                  {oauthNode, "a"},
	"sasl.oauthbearer.expected.issuer":                    {oauthNode, "a"},
	"sasl.oauthbearer.jwks.endpoint.url":                  {oauthNode, "file:///keys"},
	"sasl.oauthbearer.jwks.endpoint.refresh.ms":           {oauthNode, "7"},
	"sasl.oauthbearer.jwks.endpoint.retry.backoff.ms":     {oauthNode, "7"},
	"sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": {oauthNode, "7"},
	"sasl.oauthbearer.scope.claim.name":                   {oauthNode, "a"},
	"sasl.oauthbearer.sub.claim.name":                     {oauthNode, "a"},
	"sasl.kerberos.service.name":                          {securedNode, "a"},
	"sasl.kerberos.principal.to.local.rules":              {kerberosNode, "RULE:[1:$1]"},
}

// TestEveryKeyHasAnEffect checks that every supported config changes a parsed value: in Node, in the dynamic broker configs, or in the topic and
// group defaults or bounds. TestEveryValueIsRead checks that those values are used.
func TestEveryKeyHasAnEffect(t *testing.T) {
	for _, k := range Keys(ScopeNode) {
		if k.Effect == Ignored || k.Effect == Rejected || k.Effect == RejectedOnBroker || testedElsewhere[k.Name] != "" {
			continue
		}
		base, values := both, candidates(k)
		if strings.HasPrefix(k.Name, "zookeeper.") || strings.HasPrefix(k.Name, "password.encoder.") || strings.HasPrefix(k.Name, "kvorum.zookeeper.") {
			base = migrating
		}
		if strings.Contains(k.Name, "remote.") {
			base = both + remoteURLKey + "=file:///remote\n"
		}
		if x, ok := special[k.Name]; ok {
			base, values = x.base, []string{x.value}
		}
		before := read(mustNode(t, base))
		var rejected []error
		if !slices.ContainsFunc(values, func(value string) bool {
			after, err := parseNode(t, replace(base, k.Name, value))
			if err != nil {
				rejected = append(rejected, err)
				return false
			}
			return !reflect.DeepEqual(before, read(after))
		}) {
			t.Errorf("%s is %s but changes nothing; tried %d values, with these errors: %v", k.Name, k.Effect, len(values), rejected)
		}
	}
}

// replace sets a config in text, removing any existing line for it.
func replace(text, name, value string) string {
	var kept []string
	for _, l := range strings.SplitAfter(text, "\n") {
		if !strings.HasPrefix(l, name+"=") {
			kept = append(kept, l)
		}
	}
	return strings.Join(kept, "") + name + "=" + value + "\n"
}

// candidates returns values to try for a config instead of its default.
func candidates(k *Key) []string {
	switch k.Type {
	case Boolean:
		return []string{"true", "false"}
	case Int, Short, Long:
		out := []string{"1", "2", "7", "100", "1000", "20000", "100000", "16777216"}
		if n, err := strconv.ParseInt(k.Default.Text, 10, 64); err == nil && n < math.MaxInt64 {
			out = append([]string{strconv.FormatInt(n+1, 10), strconv.FormatInt(n-1, 10)}, out...)
		}
		return out
	case Double:
		return []string{"0.25", "12345"}
	}
	out := []string{"/data/x", "a", "1", "localhost:9", "1@localhost:9093", "compact"}
	if w, ok := k.Valid.(configdef.ValidString); ok {
		out = slices.Concat(w.Words, out)
	}
	if l, ok := k.Valid.(configdef.ValidList); ok {
		out = slices.Concat(l.Words, out)
	}
	return out
}

// read returns everything that other packages can read from a node's configuration.
func read(n *Node) any {
	type all struct {
		Node     Node
		Broker   Broker
		Running  Running
		Limits   Limits
		Balancer Balancer
		Defaults []string
	}
	l := Layers{Static: n.Static}
	a := all{Node: *n, Running: l.Running(), Limits: l.Limits("PLAINTEXT"), Balancer: l.Balancer()}
	a.Node.Static, a.Node.WithoutEffect = nil, nil
	if n.Broker != nil {
		a.Broker = *n.Broker
	}
	for i := range topicKeys {
		if !topicKeys[i].Default.Set() || topicKeys[i].Effect == Ignored {
			continue
		}
		v, _ := l.Topic(nil, topicKeys[i].Name)
		a.Defaults = append(a.Defaults, fmt.Sprint(v))
	}
	for i := range groupKeys {
		if groupKeys[i].Effect != Ignored {
			v, _ := l.Group(nil, groupKeys[i].Name)
			a.Defaults = append(a.Defaults, fmt.Sprint(v))
		}
	}
	for _, b := range groupBounds {
		for _, end := range []string{"min", "max"} {
			if k, ok := boundKey(b.kind, end, b.rest); ok {
				a.Defaults = append(a.Defaults, fmt.Sprint(l.number(k)))
			}
		}
	}
	return a
}

// TestEveryValueIsRead checks that code outside this package reads every field that TestEveryKeyHasAnEffect observes, and every topic config that is
// not ignored.
func TestEveryValueIsRead(t *testing.T) {
	selected, literal := map[string]bool{}, map[string]bool{}
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		// Package zkmode lists the names of all configs without reading them.
		if err != nil || d.IsDir() && slices.Contains([]string{"integration", "config", "testdata", "zkmode"}, d.Name()) {
			return cmp.Or(err, fs.SkipDir)
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				selected[n.Sel.Name] = true
			case *ast.BasicLit:
				literal[strings.Trim(n.Value, "\"`")] = true
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []any{Node{}, Broker{}, Listener{}, Raft{}, Metadata{}, ClusterRules{}, DelegationTokens{}, QuotaWindow{}, Connections{}, Migration{},
		FetchRules{}, OffsetsTopic{}, GroupRules{}, TransactionRules{}, LogRules{}, CleanerRules{}, Running{}, Limits{}, Audit{}} {
		for _, f := range reflect.VisibleFields(reflect.TypeOf(v)) {
			if f.IsExported() && !selected[f.Name] {
				t.Errorf("%T.%s is never read", v, f.Name)
			}
		}
	}
	for i := range topicKeys {
		name := topicKeys[i].Name
		if strings.HasPrefix(name, "compression.") && strings.HasSuffix(name, ".level") {
			continue // the name is built from the codec name
		}
		if name == BalancerExclude || name == BalancerLeaderRacks {
			continue // read through BalancerTopicOf
		}
		if name == FlushBeforeAck {
			continue // read through flush.messages
		}
		if unread := topicKeys[i].Effect == Ignored; literal[name] == unread {
			t.Errorf("topic config %s: read = %v, marked as ignored = %v", name, literal[name], unread)
		}
	}
}

// appliedElsewhere lists the dynamic configs that other packages read by name.
var appliedElsewhere = map[string]string{
	"leader.replication.throttled.rate":              "broker/replica throttles leaders with it",
	"follower.replication.throttled.rate":            "broker/replica throttles followers with it",
	"replica.alter.log.dirs.io.max.bytes.per.second": "broker/replica throttles moves between log directories with it",
	"kvorum.remote.copy.max.age.ms":                  "broker/storage rolls the segments of tiered logs with it",
	"unclean.leader.election.enable":                 "the controller uses it in leader elections",
}

// TestEveryDynamicKey checks each config that Apache Kafka can update dynamically. An update must change what a running broker reads, be rejected, or
// be reported as ignored and change nothing.
func TestEveryDynamicKey(t *testing.T) {
	static := map[string]string{"log.dirs": "/data/x"}
	file := Layers{Static: static}
	before := read(&Node{Static: static})
	for _, k := range Keys(ScopeBroker) {
		values := candidates(k)
		if x, ok := special[k.Name]; ok {
			values = []string{x.value}
		}
		accepted, follows, idle := false, appliedElsewhere[k.Name] != "", false
		for _, value := range values {
			next := Layers{Static: static, Broker: map[string]string{k.Name: value}}
			if value == k.Default.Text || ValidateBroker(ScopeBroker, next.Broker) != nil || ValidateRunning(file, next) != nil {
				continue
			}
			with := maps.Clone(static)
			with[k.Name] = value
			accepted, follows = true, follows || !reflect.DeepEqual(before, read(&Node{Static: with}))
			idle = slices.Equal(next.WithoutEffect(), []string{k.Name})
		}
		if accepted && follows == idle {
			t.Errorf("update of %s is accepted: has an effect = %v, reported as ignored = %v; want exactly one", k.Name, follows, idle)
		}
		if rejected := k.Effect == Rejected || k.Effect == RejectedOnBroker; rejected && accepted {
			t.Errorf("update of unsupported config %s is accepted", k.Name)
		}
	}
}
