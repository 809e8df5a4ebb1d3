package declared

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestTopicPlans checks that a plan omits what already matches the cluster, and that an impossible change is reported as an error in the file.
func TestTopicPlans(t *testing.T) {
	have := &State{Topics: map[string]TopicState{
		"a":                     {Replicas: [][]int32{{1, 2}, {2, 1}}, Configs: map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "5"}},
		"__consumer_offsets":    {Internal: true, Replicas: [][]int32{{1}, {1}}, Configs: map[string]string{"cleanup.policy": "compact"}},
		"__remote_log_metadata": {Internal: true, Replicas: [][]int32{{1}}},
	}, TopicDefaults: kafkaDefaults}
	for _, c := range []struct{ text, want string }{
		{"a: ", `[]`},
		{"a: {partitions: 2, replicas: 2, configs: {cleanup.policy: 'compact, delete', retention.ms: 5, segment.ms: ~}}", `[]`},
		{"a: {partitions: 3}", `[{"action":"change","topic":"a","partitions":{"from":2,"to":3}}]`},
		{"a: {partitions: 1}", "f:1: topic a has 2 partitions and cannot shrink (1 partition declared): Kafka can only add partitions"},
		{"a: {replicas: 3}", `[{"action":"change","topic":"a","replicas":{"from":2,"to":3}}]`},
		{"a: {configs: {retention.ms: ~, segment.ms: 7}}",
			`[{"action":"change","topic":"a","configs":[{"key":"retention.ms","from":"5","to":null},{"key":"segment.ms","from":null,"to":"7"}]}]`},
		{"a: {delete: true}", `[{"action":"delete","topic":"a","data_loss":["the topic is deleted with all its records"]}]`},
		{"b: {delete: true}", `[]`},
		{"b: {partitions: 4, configs: {segment.ms: 7, retention.ms: ~}}", `[{"action":"create","topic":"b","partitions":{"from":0,"to":4},` +
			`"replicas":{"from":0,"to":0},"configs":[{"key":"segment.ms","from":null,"to":"7"}]}]`},
		{"__consumer_offsets: {partitions: 2, replicas: 2, configs: {cleanup.policy: compact}}",
			`[{"action":"change","topic":"__consumer_offsets","replicas":{"from":1,"to":2}}]`},
		{"__consumer_offsets: {partitions: 3}", "f:1: internal topic __consumer_offsets would lose broker state with 3 partitions: it has 2"},
		{"__consumer_offsets: {configs: {cleanup.policy: ~}}",
			"f:1: internal topic __consumer_offsets would lose broker state with a cleanup.policy other than compact"},
		{"__remote_log_metadata: {configs: {retention.ms: 5}}",
			"f:1: internal topic __remote_log_metadata would lose broker state with a retention.ms other than -1"},
		{"__remote_log_metadata: {configs: {cleanup.policy: delete}}",
			`[{"action":"change","topic":"__remote_log_metadata","configs":[{"key":"cleanup.policy","from":null,"to":"delete"}]}]`},
		{"__transaction_state: ", "f:1: topic __transaction_state is an internal topic that does not exist yet: omit it until the brokers have created it"},
	} {
		want, err := Read([]Source{{"f", "topics: {" + c.text + "}"}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		plan, err := Compare(want, have, false)
		text, _ := json.Marshal(plan.Topics)
		if got := string(text); got != c.want && (err == nil || err.Error() != c.want) {
			t.Errorf("%s\n%s %v\nwant\n%s", c.text, got, err, c.want)
		}
	}
}

// TestPrune checks that only owned resources are deleted, and only if pruning is requested.
func TestPrune(t *testing.T) {
	entry := func(principal, topic string) ACL {
		r, err := ParseResource("topic:" + topic)
		if err != nil {
			t.Fatal(err)
		}
		return ACL{r, principal, "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow}
	}
	have := &State{
		TopicDefaults: kafkaDefaults,
		Topics: map[string]TopicState{
			"shop-a": {Configs: map[string]string{"retention.ms": "5", "segment.ms": "6", "leader.replication.throttled.replicas": "*"}},
			"shop-b": {}, "other": {Configs: map[string]string{"retention.ms": "5"}}, "__internal": {Internal: true},
		},
		Users:  map[string][]Credential{"shop": {{"SCRAM-SHA-256", 4096}}, "shop-b": {{"SCRAM-SHA-256", 4096}}, "other": {{"SCRAM-SHA-256", 4096}}},
		ACLs:   []ACL{entry("User:shop", "a"), entry("User:shop", "b"), entry("User:other", "a"), entry("Group:shop", "a")},
		Quotas: map[QuotaEntity]map[string]float64{{User: "shop"}: {"request_percentage": 5}, {User: "other"}: {"request_percentage": 5}, {IP: "::1"}: {"x": 1}},
	}
	want, err := Read([]Source{{"f", "owns: {topics: 'shop-*', users: [shop, 'shop-*']}\ntopics: {shop-a: {configs: {segment.ms: 6}}}\n" +
		"users: {shop: }\nacls: [{allow: User:shop, consume: topic:a}]\n"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		prune bool
		want  string
	}{
		{false, ""},
		{true, `{"action":"change","topic":"shop-a","configs":[{"key":"retention.ms","from":"5","to":null}]}
{"action":"delete","topic":"shop-b","data_loss":["the topic is deleted with all its records"]}
{"action":"delete","user":"shop-b"}
{"action":"delete","resource_type":"TOPIC","resource":"b","pattern":"LITERAL","principal":"User:shop","host":"*","operation":"READ","permission":"ALLOW"}
{"action":"delete","user":"shop","limits":[{"key":"request_percentage","from":5,"to":null}]}
`},
	} {
		plan, err := Compare(want, have, c.prune)
		if got := lines(t, plan.Topics) + lines(t, plan.Users) + lines(t, plan.ACLs) + lines(t, plan.Quotas); err != nil || got != c.want {
			t.Errorf("prune %v: %v\n%s\nwant\n%s", c.prune, err, got, c.want)
		}
	}
}

// TestPruneKeepsApplicationInternalTopics covers topics that Kafka Streams and other applications create for themselves. No file declares them, and
// they can share a prefix with the topics that a team owns.
func TestPruneKeepsApplicationInternalTopics(t *testing.T) {
	have := &State{Topics: map[string]TopicState{
		"shop-old": {}, "shop-totals-KSTREAM-AGGREGATE-STATE-STORE-0000000002-changelog": {}, "shop-totals-by-day-repartition": {},
		"_schemas": {}, "_shop": {}, "__consumer_offsets": {Internal: true, Configs: map[string]string{"cleanup.policy": "compact"}},
	}}
	for _, c := range []struct{ owned, want string }{
		{"shop-*", "shop-old"},
		{"*", "shop-old"},
		{"_s*", "_schemas _shop"},
		{"shop-totals-by-day-repartition", "shop-totals-by-day-repartition"},
	} {
		want := &Desired{Owns: Owned{Topics: []string{c.owned}}, Topics: []Topic{{Name: "__consumer_offsets"}}}
		plan, err := Compare(want, have, true)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, change := range plan.Topics {
			names = append(names, change.Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%s: %s; want %s", c.owned, got, c.want)
		}
	}
}

// TestPruneKeepsWildcardACLsAndDefaultQuotas checks that owning '*' covers only named users.
func TestPruneKeepsWildcardACLsAndDefaultQuotas(t *testing.T) {
	r := Resource{kmsg.ACLResourceTypeTopic, "a", kmsg.ACLResourcePatternTypeLiteral}
	have := &State{
		ACLs: []ACL{
			{r, "User:*", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeDeny},
			{r, "User:a", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow},
		},
		Quotas: map[QuotaEntity]map[string]float64{{User: defaultEntity}: {"request_percentage": 5}, {User: "a"}: {"request_percentage": 5}},
	}
	plan, err := Compare(&Desired{Owns: Owned{Users: []string{"*"}}}, have, true)
	if err != nil || len(plan.ACLs) != 1 || plan.ACLs[0].Principal != "User:a" || len(plan.Quotas) != 1 || plan.Quotas[0].User != "a" {
		t.Errorf("%v %+v", err, plan)
	}
}

// TestPruneKeepsCallingUser checks that owning '*' does not prune the user that applies the files, which could then never authenticate again. An
// explicit declaration of that user still applies.
func TestPruneKeepsCallingUser(t *testing.T) {
	r := Resource{kmsg.ACLResourceTypeTopic, "a", kmsg.ACLResourcePatternTypeLiteral}
	have := &State{Users: map[string][]Credential{}, Quotas: map[QuotaEntity]map[string]float64{}, Asker: []string{"ci", "CN=ci"}}
	for _, user := range []string{"ci", "old"} {
		have.Users[user] = []Credential{{"SCRAM-SHA-512", 4096}}
		have.ACLs = append(have.ACLs, ACL{r, "User:" + user, "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow})
		have.Quotas[QuotaEntity{User: user}] = map[string]float64{"request_percentage": 5}
	}
	for _, c := range []struct {
		users         []User
		deleted, kept int
		spared        string
	}{
		{nil, 3, 3, "ci"},
		{[]User{{Name: "ci"}}, 5, 5, ""},
		{[]User{{Name: "ci", Delete: true}}, 6, 5, ""},
	} {
		want := &Desired{Owns: Owned{Users: []string{"*"}}, Users: c.users}
		plan, err := Compare(want, have, true)
		if err != nil || plan.Count()[Delete] != c.deleted || plan.Spared != c.spared {
			t.Errorf("%+v: %+v, %v", c.users, plan, err)
		}
		if plan, err = Compare(want, have, false); err != nil || plan.Kept != c.kept || plan.Spared != "" {
			t.Errorf("%+v without prune: %+v, %v", c.users, plan, err)
		}
	}
}

// TestNumericNamesAreReadVerbatim checks that names in ACLs, quotas and owns are not parsed as numbers.
func TestNumericNamesAreReadVerbatim(t *testing.T) {
	d, err := Read([]Source{{"f", "quotas: [{user: 1_000, client: 2024_01, producer_byte_rate: 1_000}]\n" +
		"acls: [{allow: User:a, operations: read, resource_type: topic, resources: [1e3]}]\nowns: {topics: 0x10}\n"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	q := d.Quotas[0]
	if (q.QuotaEntity != QuotaEntity{User: "1_000", ClientID: "2024_01"}) || *q.Limits["producer_byte_rate"] != 1000 {
		t.Errorf("got quota %+v", q)
	}
	if d.ACLs[0].Name != "1e3" || d.Owns.Topics[0] != "0x10" {
		t.Errorf("%+v %v", d.ACLs[0], d.Owns)
	}
}
