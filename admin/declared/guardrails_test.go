package declared

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"kvorum/metadatalog/guardrail"
)

func readGuardrails(t *testing.T, text string) *Desired {
	t.Helper()
	d, err := Read([]Source{{"f.yaml", text}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestGuardrailsSurviveAnExport(t *testing.T) {
	want := readGuardrails(t, `
guardrails:
- name: all
  mode: Warn
  description: >
    Ask the platform
    team
  topics: prod.*
  exceptPrincipals: [ops, "User:CN=a,O=b"]
  allowed-names: ["{user}.*", "/v[0-9]{1,3}/"]
  min.insync.replicas: 2
  protect_deletion: yes
  configs:
    retention.ms: {min: 3_600_000, max: 9223372036854775807}
    min.cleanable.dirty.ratio: {max: .50}
    cleanup.policy: [delete, "delete, compact"]
    unclean.leader.election.enable: False
`)
	text, err := json.Marshal(Export(&State{Guardrails: map[string]*guardrail.Rule{"all": &want.Guardrails[0].Rule}}))
	const exported = `{"guardrails":{"all":{"description":"Ask the platform team","mode":"warn","topics":["prod.*"],` +
		`"except_principals":["User:ops","User:CN=a,O=b"],"allowed_names":["{user}.*","/v[0-9]{1,3}/"],"min_insync_replicas":2,` +
		`"configs":{"cleanup.policy":{"values":["delete","compact,delete"]},"min.cleanable.dirty.ratio":{"max":0.5},` +
		`"retention.ms":{"min":3600000,"max":9223372036854775807},"unclean.leader.election.enable":{"values":["false"]}},"protect_deletion":true}}}`
	if err != nil || string(text) != exported {
		t.Fatalf("got %s, %v", text, err)
	}
	if again := readGuardrails(t, exported); !guardrail.Equal(again.Guardrails[0].Rule, want.Guardrails[0].Rule) {
		t.Errorf("got %+v", again.Guardrails[0].Rule)
	}
}

func TestGuardrailErrorsNameTheLine(t *testing.T) {
	for body, want := range map[string]string{
		"    max_partitons: 1":                                         "f.yaml:3: guardrail a has no field max_partitons: did you mean max_partitions?",
		"    topics:\n    max_partitions: 1":                           "f.yaml:3: topics is empty",
		"    topics: []\n    max_partitions: 1":                        "f.yaml:3: topics is empty",
		"    configs: {retention.ms: {max: 7d}}":                       `f.yaml:2: invalid guardrail a: config retention.ms: the bound "7d"`,
		"    configs: {segment.ms: {min: 1, max: ~}}":                  "f.yaml:3: max requires a single value",
		"    mode: warn":                                               "f.yaml:2: invalid guardrail a: it has no constraint",
		"    delete: true\n---\nguardrails: [{name: a, delete: true}]": "f.yaml:5: guardrail a is declared twice",
	} {
		if _, err := Read([]Source{{"f.yaml", "guardrails:\n  a:\n" + body}}, nil); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", body, err, want)
		}
	}
}

func TestGuardrailPlans(t *testing.T) {
	one := func(name string) *guardrail.Rule {
		return &guardrail.Rule{Name: name, Mode: guardrail.Enforce, MaxPartitions: 1}
	}
	have := &State{Guardrails: map[string]*guardrail.Rule{
		"same": one("same"), "changed": one("changed"), "deleted": one("deleted"), "team-old": one("team-old"), "other": one("other"), "undecodable": nil,
	}}
	const file = `
owns: {guardrails: [team-*]}
guardrails:
  same: {max_partitions: 1}
  changed: {max_partitions: 2}
  undecodable: {max_partitions: 2}
  new: {max_partitions: 1}
  deleted: {delete: true}
  absent: {delete: true}
`
	const declared = "change changed, change undecodable, create new, delete deleted, "
	for prune, want := range map[bool]string{false: declared + "kept 1", true: declared + "delete team-old, kept 0"} {
		plan, err := Compare(readGuardrails(t, file), have, prune)
		got := ""
		for _, c := range plan.Guardrails {
			got += fmt.Sprintf("%s %s, ", c.Action, c.Name)
		}
		if got += fmt.Sprint("kept ", plan.Kept); err != nil || got != want {
			t.Errorf("prune %v: got %s, %v", prune, got, err)
		}
	}
	for _, gap := range []string{"---\nguardrails:\n", "---\n{}\n"} {
		if _, err := Compare(readGuardrails(t, file+gap), have, true); err == nil || !strings.Contains(err.Error(), "cannot prune") {
			t.Errorf("%q: got %v", gap, err)
		}
	}
	_, err := Compare(readGuardrails(t, file), &State{GuardrailsErr: errors.ErrUnsupported}, false)
	if err == nil || !strings.HasPrefix(err.Error(), "f.yaml:4: cannot apply guardrail same: ") {
		t.Errorf("unsupported cluster: got %v", err)
	}
}
