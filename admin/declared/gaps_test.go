package declared

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	kafkaTopicHeader = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\n"
	kafkaUserHeader  = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaUser\n"
	topicctlHeader   = "meta: {name: shop-a}\nspec:\n  partitions: 1\n"
)

// planPrune plans `apply --prune` for a file and an owns declaration. The cluster has the topic shop-a, which retains its records for
// 30 days, and the user shop with one ACL and one quota.
func planPrune(owns, text string) (*Plan, error) {
	want, err := Read([]Source{{"owns", "owns: {" + owns + ": 'shop*'}"}, {"f", text}}, func(name string) (string, bool) { return "", name == "EMPTY" })
	if err != nil {
		return nil, err
	}
	topic := Resource{kmsg.ACLResourceTypeTopic, "a", kmsg.ACLResourcePatternTypeLiteral}
	return Compare(want, &State{
		Topics:        map[string]TopicState{"shop-a": {Replicas: [][]int32{{1}}, Configs: map[string]string{"retention.ms": "2592000000"}}},
		TopicDefaults: kafkaDefaults,
		Users:         map[string][]Credential{"shop": {{"SCRAM-SHA-512", 4096}}},
		ACLs:          []ACL{{topic, "User:shop", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow}},
		Quotas:        map[QuotaEntity]map[string]float64{{User: "shop"}: {"request_percentage": 5}},
	}, true)
}

// TestPruneKeepsDeclaredAndUnmanagedResources covers input that names everything in the cluster, in a form that is easy to skip.
func TestPruneKeepsDeclaredAndUnmanagedResources(t *testing.T) {
	const topic, user = "shop-a: {configs: {retention.ms: 2592000000}}", "shop: {quotas: {request_percentage: 5}}"
	for _, c := range []struct{ owns, text string }{
		{"topics", "topics: &all {" + topic + "}"},
		{"topics", "topics: &all {" + topic + "}\nx-copy: *all"},
		{"topics", "<<: &all {topics: {" + topic + "}}"},
		{"topics", "common: &common {configs: &c {retention.ms: 2592000000}}\ntopics: {shop-a: {configs: *c}}"},
		{"users", "users: &u {shop: }\nacls: &a [{allow: User:shop, consume: topic:a}]\nquotas: &q [{user: shop, request_percentage: 5}]"},
		{"topics", kafkaTopicHeader + "metadata: {name: shop-a, annotations: {strimzi.io/managed: 'false'}}"},
		{"topics", kafkaTopicHeader + "metadata: {name: shop-a, annotations: {strimzi.io/pause-reconciliation: 'True'}}\nspec: {}"},
		{"topics", kafkaTopicHeader + "metadata: {name: shop-a, annotations: {<<: {strimzi.io/managed: 'false'}}}\nspec: {}"},
		{"topics", kafkaTopicHeader + "metadata: {name: other, deletionTimestamp: now}\nspec: {topicName: shop-a}"},
		{"users", kafkaUserHeader + "metadata: {name: shop, annotations: {strimzi.io/pause-reconciliation: 'true'}}"},
		{"topics", topicctlHeader + "  <<: {retentionMinutes: 43200}"},
		{"topics", topicctlHeader + "  retention_minutes: 43200"},
		{"topics", topicctlHeader + "  retentionMinutes: 0\n  settings: {retention.ms: 2592000000}"},
		{"users", "users: {" + user + "}\n---\nmeta: {name: a}\n" +
			"spec: {acls: [{operations: [read], resource: {type: topic, name: a, principal: User:shop, host: ''}}]}"},
		{"topics", "topics: {" + topic + "}\nacls:\n"}, // A gap does not matter if nothing is pruned.
	} {
		if plan, err := planPrune(c.owns, c.text); err != nil || !plan.Empty() {
			t.Errorf("%s\nplan %+v, error %v; want no change", c.text, plan, err)
		}
	}
}

// TestIncompleteInputStopsPrune covers input from which declarations may be missing.
func TestIncompleteInputStopsPrune(t *testing.T) {
	const shopA, shop = kafkaTopicHeader + "metadata: {name: shop-a}\n", kafkaUserHeader + "metadata: {name: shop}\n"
	for _, c := range []struct{ owns, text, want string }{
		{"topics", "# topics\n---\n", "f: cannot prune, because declarations may be missing: the file declares nothing"},
		{"topics", "{}", "the document declares nothing"},
		{"topics", "topics:", "topics is empty"},
		{"topics", "topics: []", "topics is empty"},
		{"topics", "topics:\n- shop-b\n-", "f:3: cannot prune, because declarations may be missing: this list item is empty"},
		{"topics", "topcis: &all {shop-a: }", "the field topcis is skipped"},
		{"topics", "topcis: &all [&a {name: shop-a}, {<<: *a, name: shop-b}]", "the field topcis is skipped"},
		{"topics", "topics:\n  shop-a:\n    configs:", "configs has no value"},
		{"topics", "topics: {<<: [{shop-b: }, [shop-a]]}", "<< requires a mapping"},
		{"users", "users: {}", "users is empty"},
		{"users", "users: {shop: }\nacls:", "acls is empty"},
		{"users", "users: {shop: {acls: }}", "acls has no value"},
		{"users", "users: {shop: {quotas: }}", "quotas has no value"},
		{"users", "acls: [{allow: User:shop, produce: topic:a, consume: }]", "consume has no value"},
		{"users", "acls: [{allow: User:shop, consume: topic:a, hosts: []}]", "hosts is empty"},
		{"users", "quotas: [{user: shop, client: '', delete: true}]", "client is empty"},
		{"topics", shopA, "KafkaTopic shop-a has no spec"},
		{"topics", shopA + "spec: {config: }", "config has no value"},
		{"topics", shopA + "spec: {config: {retention.ms: }}", "config retention.ms of topic shop-a has no value"},
		{"topics", shopA + "spec: {}\nconfig: {retention.ms: -1}", "the field config is skipped"},
		{"topics", kafkaTopicHeader + "metadata: {name: a, topicName: shop-a}\nspec: {}", "the field topicName is skipped"},
		{"topics", kafkaTopicHeader + "metadata: {name: b}\nspec: {}\n" + shopA, "duplicate key apiVersion"},
		{"topics", "apiVersion: v1\nkind: List\nitems: []", "the List has no items"},
		{"topics", "apiVersion: v1\nkind: KafkaTopicList\nitems: [{metadata: {name: shop-a}}]", `kind "" is skipped`},
		{"topics", "apiVersion: v1\nkind: KafkaTopc\nmetadata: {name: shop-a}", `kind "KafkaTopc" is skipped`},
		{"topics", "apiVersion: topic.kafka.crossplane.io/v1alpha1\nkind: Topic\nmetadata: {name: shop-a}", `kind "Topic" is skipped`},
		{"topics", "apiVersion: v1\nkind: ＫａｆｋａＴｏｐｉｃ\nmetadata: {name: shop-a}", "is skipped, but may declare topics"},
		{"topics", "apiVersion: v1\nkind: Template\nobjects: [{kind: KafkaTopic, metadata: {name: shop-a}}]", `kind "Template" is skipped`},
		{"topics", "apiVersion: v1\nkind: Namespace\ntopics: [shop-a]", `kind "Namespace" is skipped`},
		{"users", shop + "spec: {authentication: {}}", "authentication has no type"},
		{"users", shop + "spec: {authorization: {type: simple}}", "authorization has no acls"},
		{"topics", "meta: {name: shop-a}\nspec: {}", "topic shop-a has no partitions field"},
		{"topics", "meta: {name: shop-$EMPTY}\nspec: {partitions: 1}", "the variable EMPTY in meta.name is empty"},
		{"topics", topicctlHeader + "  retentionMinutes:", "retentionMinutes has no value"},
		{"topics", topicctlHeader + "retentionMinutes: 43200", "the field retentionMinutes is skipped"},
		{"topics", topicctlHeader + "  settings: {retention.ms: '${EMPTY}000'}", "the variable EMPTY in retention.ms is empty"},
		{"topics", topicctlHeader + "  placement: {strategy: static, staticAssignments: []}", "placement static needs staticAssignments"},
		{"users", "meta: {name: a}\nspec: {acls: []}", "acls is empty"},
	} {
		if _, err := planPrune(c.owns, c.text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\nerror %v, want %q", c.text, err, c.want)
		}
	}
}

// TestUnrelatedInputDoesNotStopPrune covers skipped input that cannot have declared the pruned topic.
func TestUnrelatedInputDoesNotStopPrune(t *testing.T) {
	for _, text := range []string{
		"apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: shop-a}",
		"apiVersion: kafka.strimzi.io/v1\nkind: Kafka\nspec: {entityOperator: {topicOperator: {}}}",
		"apiVersion: kafka.strimzi.io/v1\nkind: KafkaConnect\nspec: {}",
		"x-unused: &unused {partitions: 3}\n---\n# nothing\n",
		"acls: []",
	} {
		if plan, err := planPrune("topics", text); err != nil || plan.Count()[Delete] != 1 {
			t.Errorf("%s\nplan %+v, error %v; want one deletion", text, plan, err)
		}
	}
}

// TestTopicctlZeroValues checks that zero and empty values mean what they mean to topicctl.
func TestTopicctlZeroValues(t *testing.T) {
	for spec, want := range map[string]string{
		"retentionMinutes: 0":                               "shop-a 1 0",
		"retentionMinutes: 1":                               "shop-a 1 0 retention.ms=60000",
		"retentionMinutes: 1\n  settings: {retention.ms: }": "shop-a 1 0 retention.ms=60000",
		"settings: {cleanup.policy: [], retention.ms: ''}":  "shop-a 1 0 cleanup.policy retention.ms",
	} {
		if d, err := Read([]Source{{"f", topicctlHeader + "  " + spec}}, nil); err != nil || formatTopics(d) != want {
			t.Errorf("%s: read as %q, %v; want %q", spec, formatTopics(d), err, want)
		}
	}
}
