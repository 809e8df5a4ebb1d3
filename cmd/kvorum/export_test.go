package main

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/admin/declared"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// TestExportIsReadBack checks that applying the export of any cluster state to the same cluster changes nothing.
func TestExportIsReadBack(t *testing.T) {
	t.Parallel()
	name := rapid.OneOf(rapid.StringMatching(`[a-zA-Z0-9._-]{1,9}`), rapid.SampledFrom([]string{
		"a", "010", "1.10", "yes", "~", "null", "<<", "*", "a*", "&x", "a: b", "#", "-", "1e3", "0x1F", "ö", " a ", "User:a", "x-a",
	}))
	value := rapid.OneOf(name, rapid.SampledFrom([]string{"", "-1", "0.50", "9223372036854775807", "compact,delete", "true", "1_000", "01"}))
	rapid.Check(t, func(t *rapid.T) {
		have := stateOf(t, name, value)
		document := declared.Export(have)
		var text strings.Builder
		if err := output.WriteYAML(&text, document); err != nil {
			t.Fatal(err)
		}
		asJSON, err := json.Marshal(document)
		if err != nil {
			t.Fatal(err)
		}
		for _, form := range []string{text.String(), string(asJSON)} {
			want, err := declared.Read([]declared.Source{{Name: "f", Text: form}}, nil)
			if err != nil {
				t.Fatalf("%v\n%s", err, form)
			}
			plan, err := declared.Compare(want, have, false)
			if err != nil || !plan.Empty() {
				t.Fatalf("%v %+v\n%s", err, plan, form)
			}
			if len(want.Topics) != len(have.Topics) || len(want.Users) != len(have.Users) || len(want.ACLs) != len(have.ACLs) {
				t.Fatalf("the export is incomplete:\n%s", form)
			}
		}
	})
}

// stateOf generates a random cluster state.
func stateOf(t *rapid.T, name, value *rapid.Generator[string]) *declared.State {
	s := &declared.State{
		Topics: map[string]declared.TopicState{}, Users: map[string][]declared.Credential{}, Quotas: map[declared.QuotaEntity]map[string]float64{},
	}
	for range rapid.IntRange(0, 3).Draw(t, "topics") {
		s.Topics[name.Draw(t, "topic")] = declared.TopicState{
			Replicas: [][]int32{{1, 2}, {2, 1}}, Configs: map[string]string{"cleanup.policy": value.Draw(t, "value"), "retention.ms": value.Draw(t, "value")},
		}
	}
	for range rapid.IntRange(0, 3).Draw(t, "users") {
		user := strings.TrimPrefix(name.Draw(t, "user"), "User:")
		s.Users[user] = []declared.Credential{{Mechanism: "SCRAM-SHA-256", Iterations: 4096}, {Mechanism: "SCRAM-SHA-512", Iterations: 8192}}
		s.Quotas[declared.QuotaEntity{User: user, ClientID: name.Draw(t, "client")}] = map[string]float64{"request_percentage": 0.5, "producer_byte_rate": 1e21}
	}
	seen := map[declared.ACL]bool{}
	for range rapid.IntRange(0, 4).Draw(t, "entries") {
		r := declared.Resource{Type: kmsg.ACLResourceTypeTopic, Name: name.Draw(t, "resource"),
			Pattern: rapid.SampledFrom([]kmsg.ACLResourcePatternType{kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed}).Draw(t, "pattern")}
		a := declared.ACL{Resource: r, Principal: "User:" + name.Draw(t, "principal"), Host: rapid.SampledFrom([]string{"*", "::1", "10.0.0.0/8"}).Draw(t, "host"),
			Operation:  rapid.SampledFrom([]kmsg.ACLOperation{kmsg.ACLOperationAll, kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs}).Draw(t, "operation"),
			Permission: rapid.SampledFrom([]kmsg.ACLPermissionType{kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny}).Draw(t, "permission")}
		if !seen[a] {
			seen[a], s.ACLs = true, append(s.ACLs, a)
		}
	}
	return s
}

// TestExportApplyDiff applies the export of one cluster to another and checks that diff then finds no differences.
func TestExportApplyDiff(t *testing.T) {
	t.Parallel()
	closed := []kvorumtest.Option{withAuthorizer, kvorumtest.Property("super.users", "User:ANONYMOUS")}
	from, to := kvorumtest.Start(t, closed...), kvorumtest.Start(t, closed...)
	file := filepath.Join("..", "..", "admin", "declared", "testdata", "one.yaml")
	sh := bareShell.with("BILLING_PASSWORD=one", "OTHER_PASSWORD=two")
	for _, args := range []string{"apply -f " + file, "quota set --ip 10.0.0.7 connection_creation_rate=5", "user create other --password env:OTHER_PASSWORD"} {
		if r := sh.kvorum(t, append(strings.Fields(args), "-b", from)...); r.code != exit.OK {
			t.Fatalf("%s: %+v", args, r)
		}
	}
	exported := sh.kvorum(t, "export", "-b", from)
	if exported.code != exit.OK || strings.Contains(exported.stdout, "one\n") {
		t.Fatalf("export: %+v", exported)
	}
	if r := sh.kvorumReads(t, exported.stdout, "apply", "-f", "-", "-b", to); r.code != exit.OK {
		t.Fatalf("apply: %+v", r)
	}
	for _, broker := range []string{from, to} {
		// Without a SCRAM listener, a supplied password cannot be compared.
		if r := bareShell.kvorumReads(t, exported.stdout, "diff", "-f", "-", "-b", broker); r.code != exit.OK || !strings.HasSuffix(r.stdout, "nothing to change\n") {
			t.Errorf("diff: %+v", r)
		}
	}
	if again := sh.kvorum(t, "export", "-b", to); again.stdout != exported.stdout {
		t.Errorf("the other cluster has\n%s\nwant\n%s", again.stdout, exported.stdout)
	}
}
