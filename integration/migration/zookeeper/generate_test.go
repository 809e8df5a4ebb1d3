//go:build processes

package zookeeper

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/zkmode"
)

// generator sends random admin requests with unusual names and values. It records what the accepted requests have set, so the expected result does not
// depend on the code under test.
type generator struct {
	t      *testing.T
	random *rand.Rand
	send   func(kmsg.Request) kmsg.Response
	want   description
	// throughBroker omits what a Kafka 3.9 broker cannot decode or would alter before it forwards a request.
	throughBroker bool
	// zooKeeperController omits the configs that Kafka 3.9 itself accepts and then cannot start with.
	zooKeeperController bool
}

// generatedPassword is the password of all generated users.
const generatedPassword = "generated"

func pick[T any](g *generator, from ...T) T { return from[g.random.IntN(len(from))] }

// name returns a name for a user, client or resource.
func (g *generator) name() string {
	part := func() string {
		return pick(g, "a", "clients", "<default>", ".", "..", "*", " ", "+", "%", "%2F", "/", ":", "CN=a,O=b", `"`, `\`, "größe", "名前", "😀", "\n", "\x00",
			"\u2028", "\xff", strings.Repeat("long", 80))
	}
	name := part() + pick(g, "", part())
	if g.throughBroker {
		name = strings.ToValidUTF8(name, "?")
	}
	return name
}

// value returns a value for a config, which may be invalid.
func (g *generator) value(k *config.Key, numbers ...string) string {
	var text string
	switch {
	case strings.HasSuffix(k.Name, ".throttled.replicas"):
		text = pick(g, "", "*", "*,", "0:1", "00:1,1:2,", "1:2, 0:1", "0:1 ,1:1", "0:2147483648", "4294967296:1")
	case k.Type == config.Boolean:
		text = pick(g, "true", "false", "TRUE", "False")
	case k.Type == config.Double:
		text = pick(g, k.Default.Text, "0", "1", ".25", "5e-1", "0.5f", "0x1p-2", "NaN", "Infinity")
	case k.Type == config.Int, k.Type == config.Long:
		text = pick(g, "", "", "+", "00") + pick(g, append(numbers, k.Default.Text, "-1", "0")...)
	default:
		text = pick(g, k.Default.Text, "", "compact, delete", "delete,delete", "zstd", "LogAppendTime", g.name())
	}
	return pick(g, text, text, " "+text, text+"\n")
}

// configure sets a config, or removes it if value is nil. It reports whether the change was accepted.
func (g *generator) configure(kind kmsg.ConfigResourceType, resource, name string, value *string) bool {
	op := kmsg.IncrementalAlterConfigOpSet
	if value == nil {
		op = kmsg.IncrementalAlterConfigOpDelete
	}
	res := g.send(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: resource, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Op: op, Value: value}},
	}}}).(*kmsg.IncrementalAlterConfigsResponse)
	if res.Resources[0].ErrorCode != 0 {
		return false
	}
	item, text := configItem(kind, resource, name, value)
	if g.want[item] = text; value == nil {
		delete(g.want, item)
	}
	return true
}

func (g *generator) mustConfigure(kind kmsg.ConfigResourceType, resource, name, value string) {
	g.t.Helper()
	if !g.configure(kind, resource, name, &value) {
		g.t.Fatalf("%s=%q was rejected for %v %q", name, value, kind, resource)
	}
}

// topic creates a topic with one partition for each list of replicas.
func (g *generator) topic(name string, replicas ...[]int32) {
	g.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for i, r := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: r})
	}
	req := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: int32(timeout.Milliseconds())}
	if code := g.send(req).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode; code != 0 {
		g.t.Fatalf("create topic %s: error code %d", name, code)
	}
}

// topicConfigs tries a value for every topic config, and then removes one config.
func (g *generator) topicConfigs(topic string) {
	keys := config.Keys(config.ScopeTopic)
	for _, k := range keys {
		value := g.value(k, "1", "4", "12", "1048576", "2147483647", "9223372036854775807")
		text, _ := zkmode.ConfigText(image.ResourceTopic, k.Name, value)
		if !g.zooKeeperController || text == value && zkmode.CheckConfig(image.Resource{Type: image.ResourceTopic}, k.Name, value) == nil {
			g.configure(kmsg.ConfigResourceTypeTopic, topic, k.Name, &value)
		}
	}
	g.configure(kmsg.ConfigResourceTypeTopic, topic, pick(g, keys...).Name, nil)
}

// entities makes n attempts each to change a quota, an ACL and a SCRAM credential.
func (g *generator) entities(n int) {
	for range n {
		g.quota()
		g.acl()
		g.credential(g.name(), pick(g, 0, 1, 32))
	}
}

func (g *generator) quota() {
	op := kmsg.AlterClientQuotasRequestEntryOp{
		Key: pick(g, "producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"), Remove: g.random.IntN(8) == 0,
		Value: pick(g, 1, 0.0005, 55.5, 1e7, math.MaxInt32, 1<<53+2, math.MaxInt64, math.MaxFloat64, math.Inf(1), g.random.Float64()*1e9),
	}
	if !g.throughBroker {
		op.Value = pick(g, op.Value, op.Value, op.Value, 5.0000001, math.SmallestNonzeroFloat64)
	}
	var entity []kmsg.AlterClientQuotasRequestEntryEntity
	names := map[string]*string{}
	for _, kind := range pick(g, []string{"user"}, []string{"client-id"}, []string{"user", "client-id"}, []string{"ip"}) {
		name := g.name()
		if kind == "ip" {
			op.Key, name = "connection_creation_rate", fmt.Sprint("127.0.9.", g.random.IntN(256))
		}
		if kind == "ip" && !g.throughBroker {
			name = pick(g, name, name, "::1", "::1%lo", "::ffff:127.0.9.1")
		}
		// Defaults also apply to the clients of the test.
		if names[kind] = &name; op.Value >= 1e7 && g.random.IntN(4) == 0 && !math.IsInf(op.Value, 1) {
			names[kind] = nil
		}
		entity = append(entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: names[kind]})
	}
	req := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{Entity: entity, Ops: []kmsg.AlterClientQuotasRequestEntryOp{op}}}}
	switch {
	case g.send(req).(*kmsg.AlterClientQuotasResponse).Entries[0].ErrorCode != 0:
	case op.Remove:
		delete(g.want, quotaItem(names, op.Key))
	default:
		g.want[quotaItem(names, op.Key)] = fmt.Sprint(op.Value)
	}
}

func (g *generator) acl() {
	a := kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceType(2 + g.random.IntN(6)), ResourceName: pick(g, g.name(), g.name(), "kafka-cluster"),
		ResourcePatternType: pick(g, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed),
		Principal:           pick(g, "User:", "Group:", ":") + pick(g, g.name(), g.name(), ""), Host: pick(g, "*", "::1", "127.0.0.0/8", g.name()),
		Operation: kmsg.ACLOperation(2 + g.random.IntN(14)), PermissionType: pick(g, kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny),
	}
	if g.throughBroker {
		a.Operation = min(a.Operation, kmsg.ACLOperationDescribeTokens)
	}
	if g.zooKeeperController && zkmode.CheckName(a.ResourceName) != nil {
		return // Kafka 3.9 can store such an ACL in a nested znode, which it does not load after a restart.
	}
	if g.send(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{a}}).(*kmsg.CreateACLsResponse).Results[0].ErrorCode == 0 {
		g.want[aclItem(a)] = ""
	}
}

// credential gives a user the generated password, and returns the mechanism.
func (g *generator) credential(user string, saltBytes int) int8 {
	u := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: user, Mechanism: pick[int8](g, 1, 2), Iterations: 4096 + g.random.Int32N(9), Salt: []byte{}}
	for range saltBytes {
		u.Salt = append(u.Salt, byte(g.random.Uint32()))
	}
	hash := sha256.New
	if u.Mechanism == 2 {
		hash = sha512.New
	}
	var err error
	if u.SaltedPassword, err = pbkdf2.Key(hash, generatedPassword, u.Salt, int(u.Iterations), hash().Size()); err != nil {
		g.t.Fatal(err)
	}
	req := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{u}}
	if g.send(req).(*kmsg.AlterUserSCRAMCredentialsResponse).Results[0].ErrorCode == 0 {
		g.want[credentialItem(user, u.Mechanism)] = fmt.Sprint(u.Iterations)
	}
	return u.Mechanism
}

func (g *generator) token() {
	req := &kmsg.CreateDelegationTokenRequest{
		Version: 3, OwnerPrincipalType: kmsg.StringPtr("User"), OwnerPrincipalName: kmsg.StringPtr(g.name()),
		MaxLifetimeMillis: pick[int64](g, -1, 86_400_000, math.MaxInt64),
	}
	var renewers []string
	for range g.random.IntN(3) {
		name := pick(g, g.name(), g.name(), "")
		req.Renewers = append(req.Renewers, kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: "User", PrincipalName: name})
		renewers = append(renewers, name)
	}
	if r := g.send(req).(*kmsg.CreateDelegationTokenResponse); r.ErrorCode == 0 {
		g.want["token "+r.TokenID] = fmt.Sprintln(r.PrincipalName, r.TokenRequesterPrincipalName, renewers, r.IssueTimestamp, r.ExpiryTimestamp, r.MaxTimestamp,
			r.HMAC)
	}
}
