package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/declared"
	"kvorum/admin/reconcile"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/testkit/testwait"
)

const (
	rolledOut  = `{"metadata": {"generation": 2}, "spec": {"replicas": 1}, "status": {"observedGeneration": 2, "updatedReplicas": 1, "readyReplicas": 1}}`
	rollingOut = `{"metadata": {"generation": 3}, "spec": {"replicas": 1}, "status": {"observedGeneration": 2, "updatedReplicas": 1, "readyReplicas": 1}}`
)

// runApply runs `kvorum kubernetes apply` with the declarations of the revision with the ID "this".
func runApply(t *testing.T, limit time.Duration, declarations, statefulSet, flags string) (string, error) {
	t.Helper()
	text, _ := json.Marshal(declarations)
	pod, credentials := serveAPI(t, map[string]string{
		"/api/v1/namespaces/kafka/configmaps/declarations": fmt.Sprintf(`{"data": {"id": "this", "declarations.yaml": %s}}`, text),
		"/api/v1/namespaces/kafka/configmaps/this":         `{"data": {"id": "this"}}`,
		"/api/v1/namespaces/kafka/configmaps/later":        `{"data": {"id": "other"}}`,
		"/api/v1/namespaces/kafka/secrets/billing":         `{"data": {"password": "c2VjcmV0Cg=="}}`,
		"/apis/apps/v1/namespaces/kafka/statefulsets/b":    statefulSet,
	})
	ctx, cancel := context.WithTimeout(pod, limit)
	defer cancel()
	return run(ctx, t, "apply --configmap declarations --statefulset b --id this --retry-for 0s "+flags+credentials)
}

func TestApplyFollowsRevisionsAndRollbacks(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1)
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const (
		common = `owns: {topics: ["*"], users: ["*"]}, users: {billing: {password: "file:billing/password"}}`
		first  = `{topics: {orders: {partitions: 1, configs: {retention.ms: 1000000}}}, ` + common + `}`
		second = `{topics: {orders: {partitions: 2, configs: {retention.ms: 2000000}}, payments: {}}, ` + common + `}`
		third  = `{topics: {orders: {}}, ` + common + `}`
		fourth = `{topics: {orders: {}, payments: {delete: true}}, ` + common + `}`
	)
	for _, step := range []struct{ declarations, flags, printed, want string }{
		{first, "--dry-run", "+ topic orders", "0 topics, 0 partitions, retention "},
		{first, "--id earlier", "", "0 topics, 0 partitions, retention "},
		{first, "--upgrade-configmap missing", "user billing: created", "1 topics, 1 partitions, retention 1000000"},
		{second, "", "user billing: changed", "2 topics, 2 partitions, retention 2000000"},
		{first, "--prune --upgrade-configmap later", "", "2 topics, 2 partitions, retention 1000000"},
		{first, "--prune --upgrade-configmap missing", "", "2 topics, 2 partitions, retention 1000000"},
		{third, "", "owned by the files but not declared", "2 topics, 2 partitions, retention 1000000"},
		{third, "--prune --upgrade-configmap this", "", "2 topics, 2 partitions, retention "},
		{fourth, "--prune --upgrade-configmap later", "", "2 topics, 2 partitions, retention "},
		{fourth, "--prune --upgrade-configmap this", "topic payments: deleted", "1 topics, 2 partitions, retention "},
	} {
		out, err := runApply(t, time.Minute, step.declarations, rolledOut, step.flags+" -b "+cluster.Bootstrap)
		if err != nil || !strings.Contains(out, step.printed) {
			t.Fatalf("%+v printed %q: %v", step, out, err)
		}
		testwait.Until(t, step.want, func() bool {
			have, err := reconcile.State(t.Context(), c, (&declared.Desired{Owns: declared.Owned{Topics: []string{"orders", "payments"}}}).Needs())
			if err != nil {
				return false
			}
			orders := have.Topics["orders"]
			return step.want == fmt.Sprintf("%d topics, %d partitions, retention %s", len(have.Topics), len(orders.Replicas), orders.Configs["retention.ms"])
		})
	}
}

func TestApplyFailsOnlyIfNoRolloutCanHelp(t *testing.T) {
	t.Parallel()
	bootstrap := " -b " + kvorumtest.StartCluster(t, 1).Bootstrap
	const tooManyReplicas = `topics: {orders: {replicas: 2}}`
	for _, c := range []struct {
		declarations, statefulSet, flags, want string
		waits                                  bool
	}{
		{tooManyReplicas, rolledOut, "", "cannot apply", false},
		{tooManyReplicas, rolledOut, "--dry-run", "cannot apply", false},
		{tooManyReplicas, rollingOut, "", "", true},
		{tooManyReplicas, rollingOut, "--dry-run", "", false},
		{`topics: {orders: {}}`, strings.ReplaceAll(rolledOut, ": 1", ": 2"), "", "", true},
		{`topics: {orders: {partitons: 2}}`, rollingOut, "--dry-run", "partitons", false},
		{`users: {a: {}}`, rolledOut, "", "set its passwordSecret", false},
		{`users: {a: {password: "file:absent/password"}}`, rolledOut, "", "read Secret absent from the Kubernetes API: not found", false},
		{`users: {a: {password: "file:billing/pasword"}}`, rolledOut, "", "the key pasword of Secret billing is missing or empty", false},
	} {
		limit := time.Minute
		if c.waits {
			limit, c.want = applyInterval/4, context.DeadlineExceeded.Error()
		}
		_, err := runApply(t, limit, c.declarations, c.statefulSet, c.flags+bootstrap)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestAnUnreachableClusterDoesNotFailTheCheck(t *testing.T) {
	if _, err := runApply(t, time.Minute, `topics: {orders: {}}`, rolledOut, "--dry-run -b invalid"); err != nil {
		t.Error(err)
	}
}

func TestDeclarationsThatHelmMayHaveChangedOrThatAffectAdminAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		`users: {admin: {delete: true}}`:                              "user admin belongs to the chart",
		`users: [{name: "User:admin"}]`:                               "user admin belongs to the chart",
		`quotas: [{user: admin, request_percentage: 1}]`:              "a quota for user admin",
		`topics: {"true": {}}`:                                        "YAML may have changed the name true",
		`topics: {"202401": {}}`:                                      "YAML may have changed the name 202401",
		`topics: [{name: 1.1}]`:                                       "put the name in quotes",
		`owns: {topics: [false]}`:                                     "put the name in quotes",
		`topics: {a: {configs: {retention.ms: 9223372036854776000}}}`: "topics.a.configs.retention.ms: Helm rounds",
		`topics: [{name: "2024_01", configs: {retention.ms: "9223372036854775807", retention.bytes: 9000000000000000000, preallocate: true}}]`: "",
	} {
		_, err := readDeclarations(map[string]string{declarationsKey: text})
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	if _, err := readDeclarations(map[string]string{declarationsKey: "topics: {a: {}}", "errors": "from the template"}); err == nil {
		t.Error("the template's errors were ignored")
	}
}

func TestAdminIsNeverPruned(t *testing.T) {
	want, err := readDeclarations(map[string]string{declarationsKey: `owns: {users: ["*"]}`})
	if err != nil {
		t.Fatal(err)
	}
	credentials := []declared.Credential{{Mechanism: "SCRAM-SHA-512", Iterations: 4096}}
	plan, err := declared.Compare(want, &declared.State{Users: map[string][]declared.Credential{adminUser: credentials, "other": credentials}}, true)
	if err != nil || len(plan.Users) != 1 || plan.Users[0].Name != "other" {
		t.Errorf("got %+v (%v), want only the deletion of the other user", plan, err)
	}
}
