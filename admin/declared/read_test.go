package declared

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// formatTopics returns one line for each topic that was read.
func formatTopics(d *Desired) string {
	var lines []string
	for _, t := range d.Topics {
		line := fmt.Sprintf("%s %d %d", t.Name, t.Partitions, t.Replicas)
		for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
			if v := t.Configs[key]; v == nil {
				line += " " + key
			} else {
				line += " " + key + "=" + *v
			}
		}
		if t.Delete {
			line += " delete"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

// TestEquivalentTopicSyntax checks that the forms that users are likely to try all produce the same result.
func TestEquivalentTopicSyntax(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"topics:\n  a:\n    partitions: 3\n    replicas: 2\n    configs:\n      retention.ms: 1000\n", "a 3 2 retention.ms=1000"},
		{"topics:\n- name: a\n  partitions: 3\n  replication_factor: 2\n  config: {retention.ms: '1000'}\n", "a 3 2 retention.ms=1000"},
		{"{\"topics\": [{\"topic\": \"a\", \"partitions\": 3, \"replicationFactor\": 2, \"settings\": {\"retention.ms\": 1000}}]}",
			"a 3 2 retention.ms=1000"},
		{"topics: [a, b]", "a 0 0\nb 0 0"},
		{"topics:\n  a:\n  '1.10': {partitions: '4'}\n  010: {delete: yes}\n", "a 0 0\n1.10 4 0\n010 0 0 delete"},
		{"topics: {a: }\n---\n# nothing\n---\ntopics: {b: }\n...\n", "a 0 0\nb 0 0"},
		{"x-common: &c {replicas: 3, configs: &k {retention.ms: 1, segment.ms: 2}}\ntopics:\n  a: {<<: *c, partitions: 2}\n" +
			"  b: {<<: *c, replicationFactor: 1, configs: {<<: [*k], retention.ms: 5}}\n",
			"a 2 3 retention.ms=1 segment.ms=2\nb 0 1 retention.ms=5 segment.ms=2"},
		{"topics: {a: {configs: {cleanup.policy: [compact, delete], preallocate: True, segment.bytes: 1.073741824e+09, " +
			"retention.ms: 604_800_000, min.cleanable.dirty.ratio: 0.5, segment.ms: ~, follower.replication.throttled.replicas: ''}}}",
			"a 0 0 cleanup.policy=compact,delete follower.replication.throttled.replicas= min.cleanable.dirty.ratio=0.5 preallocate=true " +
				"retention.ms=604800000 segment.bytes=1073741824 segment.ms"},
		{"topics: [2024_01, {name: 1e3}, {name: True}, {topic: 0x10}]", "2024_01 0 0\n1e3 0 0\nTrue 0 0\n0x10 0 0"}, // Names are not parsed as numbers.
		{"", ""},
	} {
		d, err := Read([]Source{{"f", c.text}}, nil)
		if err != nil || formatTopics(d) != c.want {
			t.Errorf("%s\n%v\n%s\nwant\n%s", c.text, err, formatTopics(d), c.want)
		}
	}
}

// TestErrorsIncludeLineNumber checks that each error has the line number and, if possible, a suggestion.
func TestErrorsIncludeLineNumber(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"topics:\n  a:\n    partitons: 3\n", "f:3: topic a has no field partitons: did you mean partitions?"},
		{"topcis: {a: }", "f:1: the file has no field topcis: did you mean topics?"},
		{"topics:\n  a:\n    partitions: 3\n    partitions: 4\n", "f:4: duplicate key partitions, first defined on line 3"},
		{"topics:\n  a:\n    replicas: 3\n    replicationFactor: 4\n", "f:4: duplicate key replicationFactor, first defined on line 3"},
		{"topics:\n  a:\n  b:\n  a:\n", "f:4: duplicate key a, first defined on line 2"},
		{"topics: [a]\n---\ntopics: [a]\n", "f:3: topic a is declared twice, first at line 1"},
		{"topics:\n  a:\n\t  partitions: 3\n", "f:3: this line is indented with a tab, which YAML does not allow: use spaces"},
		{"topics:\n  a: {partitions: 0}\n", `f:2: invalid partitions "0": must be an integer of at least 1`},
		{"topics:\n  a: {partitions: many, replicas: 2.5}\n", `f:2: invalid partitions "many": must be an integer of at least 1` + "\n" +
			`f:2: invalid replicas "2.5": must be an integer of at least 1`},
		{"topics:\n  a: 3\n", "f:2: topic a must be a mapping: put its fields below it, each as NAME: VALUE"},
		{"topics:\n- partitions: 3\n", "f:2: this topic has no name: set name: NAME"},
		{"topics: ['']\n", "f:1: this topic has no name: set name: NAME"},
		{"users: ''\n", "f:1: this user has no name: set name: NAME"},
		{"kind: KafkaTopic\napiVersion: v1\nmetadata: {name: ~}\n", "f:1: this KafkaTopic has no metadata.name"},
		{
			"kind: KafkaTopic\napiVersion: v1\nmetadata: {name: a}\nspec: {topicName: ''}\n",
			"f:4: topicName is empty: omit it if metadata.name is the topic name",
		},
		{"topics:\n  a: {delete: maybe}\n", `f:2: invalid delete "maybe": must be true or false`},
		{"topics:\n  a: {configs: {retention.ms: {days: 7}}}\n", "f:2: retention.ms requires a single value after the colon"},
		{"topics:\n  a: *gone\n", "f:2: invalid YAML: unknown anchor 'gone' referenced"},
		{"topics:\n  a:\u00a0{}\n  b: {}\n", "f:2: this line has a no-break space, which YAML does not treat as whitespace: replace it with a space"},
		{"topics:\n  a: [\n", "f:2: invalid YAML: did not find expected node content"},
		{"- a\n- b\n", "f:1: the file must be a mapping: put its fields below it, each as NAME: VALUE"},
		{"topics:\n  ? [a, b]\n  : {}\n", "f:2: a key must be a name, not a list or a mapping"},
		{"users: {a: {password: secret}}", "f:1: the password of user a is in plain text, which exposes it to all readers of the file: move it to an environment " +
			"variable or a separate file, and set password: env:A_PASSWORD or file:PATH"},
		{"users: {a: {mechanism: plain}}", `f:1: unknown SCRAM mechanism "plain": use SCRAM-SHA-256 or SCRAM-SHA-512`},
		{"acls:\n- allow: billing\n  consume: topic:a\n", `f:2: invalid principal "billing": use User:billing`},
		{"acls:\n- consume: topic:a\n", "f:2: the ACL has no principal: set allow: User:NAME or deny: User:NAME"},
		{"acls:\n- {allow: User:a, resources: topic:a}\n", "f:2: the ACL has no operations: set, for example, operations: [read]"},
		{"acls:\n- {allow: User:a, operations: [raed], resources: topic:a}\n", `f:2: unknown operation "raed": did you mean read?` +
			"\nf:2: the ACL has no operations: set, for example, operations: [read]"},
		{"acls:\n- {allow: User:a, operations: write, resources: group:a}\n", "f:2: operation write does not apply to a group"},
		{"acls:\n- {allow: User:a, operations: write, resources: a}\n",
			`f:2: invalid resource "a": use topic:NAME, group:NAME, transactional-id:NAME, cluster, delegation-token:ID or user:User:NAME` +
				"\nf:2: the ACL has no resources: set resources: [topic:NAME], or use produce or consume"},
		{"quotas: [{producer_byte_rate: 5}]", "f:1: the quota has no entity: set user: NAME, client: NAME or ip: ADDRESS"},
		{"quotas:\n- {user: a, producer_byte_rate: 5 apples}\n",
			`f:2: invalid producer_byte_rate "5 apples": must be a positive number, such as 50000000, 50MB or 50MiB`},
		{"quotas:\n- {user: a, request_percentage: 5}\n- {user: a, request_percentage: 6}\n",
			"f:3: request_percentage of this quota is declared twice, first at line 2"},
		{"owns: {topics: 'a*b'}", `f:1: invalid pattern "a*b": * is allowed only at the end`},
		{"apiVersion: v1\nkind: KafkaTopic\nmetadata: {name: a}\nspec: {partition: 3}\n", "f:4: the spec of a has no field partition: did you mean partitions?"},
		{"meta: {name: a}\nspec:\n  partitions: $N\n  placement: {strategy: in-rack}\n", "f:3: the variable N is not set\n" +
			"f:4: unsupported placement strategy in-rack: use any to let the cluster assign replicas, or static with staticAssignments"},
		{"x-a: &a\n  <<: *a\ntopics: {t: *a}\n", "f:1: merges are nested more than 20 levels deep"},
	} {
		_, err := Read([]Source{{"f", c.text}}, func(string) (string, bool) { return "", false })
		if err == nil || err.Error() != c.want {
			t.Errorf("%s\n%v\nwant\n%s", c.text, err, c.want)
		}
	}
}

// TestAliasExpansionIsBounded checks that exponentially expanding aliases cost no more than the largest allowed file.
func TestAliasExpansionIsBounded(t *testing.T) {
	var text strings.Builder
	text.WriteString("x-0: &m0 {retention.ms: 1}\n")
	for i := 1; i <= 15; i++ {
		fmt.Fprintf(&text, "x-%d: &m%d {<<: [%s]}\n", i, i, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*m%d, ", i-1), 9), ", "))
	}
	text.WriteString("topics: {a: {configs: *m15}}\n")
	_, err := Read([]Source{{"f", text.String()}}, nil)
	if err == nil || !strings.Contains(err.Error(), "too large after expanding aliases") {
		t.Errorf("%v", err)
	}
}

func TestJSONSyntaxErrorGivesItsOwnLine(t *testing.T) {
	_, err := Read([]Source{{"f", "{\n\t\"topics\": [\n\t\t{\"name\": \"a\"}\n\t\t{\"name\": \"b\"}\n\t]\n}\n"}}, nil)
	if err == nil || !strings.HasPrefix(err.Error(), "f:4: invalid JSON") {
		t.Errorf("got %v, want a JSON error on line 4", err)
	}
}
