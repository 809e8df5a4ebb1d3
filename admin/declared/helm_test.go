package declared

import (
	"strings"
	"testing"
)

func TestIgnoredFieldsAreNotSynonyms(t *testing.T) {
	for text, duplicate := range map[string]bool{
		"topics: [{name: a, description: d, owner: o, labels: {}}]":                                                    false,
		"users: [{name: a, description: d, owner: o, labels: {}}]":                                                     false,
		kafkaUserHeader + "metadata: {name: a}\nspec: {authentication: {type: tls, validityDays: 90, renewalDays: 9}}": false,
		topicctlHeader + "  placement: {strategy: any, picker: randomized, staticRackAssignments: []}":                 false,

		"topics: [{name: a, topic: b}]": true,
		"users: [{name: a, user: b}]":   true,
	} {
		if _, err := Read([]Source{{"f", text}}, nil); (err != nil) != duplicate {
			t.Errorf("%s\ngot error %v", text, err)
		}
	}
}

// TestHelmOutput checks that rendered resources apply, and that they stop pruning if they may have lost a declaration.
func TestHelmOutput(t *testing.T) {
	const (
		preamble = "Pulled: registry.example/shop:1.0.0\nDigest: sha256:00\n---\n# Source: shop/templates/topics.yaml\n"
		topic    = kafkaTopicHeader + "metadata: {name: shop-b}\nspec: "
		acl      = kafkaUserHeader + "metadata: {name: shop}\nspec:\n authorization:\n  acls:\n  - resource: {type: group, name: g}\n    "
		crd      = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nspec: {names: {kind: KafkaTopic}}\n---\n"
	)
	for _, c := range []struct{ owns, text, want, gap string }{
		{"topics", preamble + crd + topic + `{config: {retention.ms: "6.048e+08"}}`, "shop-b 0 0 retention.ms=604800000", ""},
		{"topics", preamble, "", "the file declares nothing"},
		{"topics", topic + "{config: {retention.ms: }}", "shop-b 0 0", "has no value"},
		{"topics", kafkaTopicHeader + "metadata: {name: shop-b, labels: {a: b}, labels: {}, annotations: {x: a, x: b}}\nspec: {}", "shop-b 0 0", ""},
		{"users", acl + "host: '*'\n    operations: [Read]\n    host: \"*\"", "READ *", ""},
		{"users", acl + "operations: [Write]", "WRITE *", ""},
		{"users", acl + "operations: [Read]\n    type:", "READ *", "permission type has no value"},
	} {
		d, err := Read([]Source{{"f", c.text}}, nil)
		got := formatTopics(d)
		for _, a := range d.ACLs {
			got += a.Operation.String() + " " + a.Host
		}
		if err != nil || got != c.want || c.gap != "" && len(d.Notes) != 1 {
			t.Errorf("%s\nread as %q, notes %v, error %v; want %q", c.text, got, d.Notes, err, c.want)
		}
		if _, err := planPrune(c.owns, c.text); (err != nil) != (c.gap != "") || err != nil && !strings.Contains(err.Error(), c.gap) {
			t.Errorf("%s\npruning returned %v, want %q", c.text, err, c.gap)
		}
	}
}

func TestAmbiguousHelmOutputIsRejected(t *testing.T) {
	const (
		topic = kafkaTopicHeader + "metadata: {name: shop-b}\nspec: "
		acl   = kafkaUserHeader + "metadata: {name: shop}\nspec:\n authorization:\n  acls:\n  - operations: [Read]\n    resource: {type: topic, name: a"
	)
	for _, c := range []struct{ text, want string }{
		{acl + "}\n    host:", "hosts is empty"},
		{acl + "}\n    host: 10.0.0.1\n    host: '*'", "duplicate key host"},
		{acl + "}\n    type: deny\n    type: allow", "duplicate key type"},
		{acl + "}\n    operations: [All]", "duplicate key operations"},
		{acl + ", name: '*'}", "duplicate key name"},
		{topic + "{config: {retention.ms: -1, retention.ms: 1}}", "duplicate key retention.ms"},
		{kafkaTopicHeader + "metadata: {name: a, name: b}", "duplicate key name"},
		{kafkaTopicHeader + "metadata: {name: a, annotations: {strimzi.io/managed: 'false'}, annotations: {}}", "duplicate key annotations"},
	} {
		if _, err := Read([]Source{{"f", c.text}}, nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\ngot %v, want %q", c.text, err, c.want)
		}
	}
	if _, err := planPrune("users", acl+", patternType: }"); err == nil || !strings.Contains(err.Error(), "patternType has no value") {
		t.Errorf("pruning with an empty patternType returned %v", err)
	}
}
