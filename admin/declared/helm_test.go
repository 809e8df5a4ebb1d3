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
		{"topics", topic + "{config: {retention.ms: 1, retention.ms: 2}}", "shop-b 0 0 retention.ms=2", "replaces the value"},
		{"topics", topic + "{topicName: shop-a, topicName: shop-c}", "shop-c 0 0", "replaces the value"},
		{"users", acl + "host: '*'\n    operations: [Read]\n    host: \"*\"", "READ *", ""},
		{"users", acl + "operations: [Write]", "WRITE *", ""},
		{"users", acl + "operations: [Read]\n    host:", "READ *", "host has no value"},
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
