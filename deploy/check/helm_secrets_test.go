package check

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
)

func TestOnlyTheUsersCASecretsAreWatched(t *testing.T) {
	for values, want := range map[string][]string{
		`{}`:                                       nil,
		`tls: {certManager: {enabled: true}}`:      nil,
		`tls: {caSecret: a, raftCASecret: b}`:      {"kvorum-broker --ca=/mnt/ca/node --raft-ca=/mnt/ca/raft"},
		`{tls: {raftCASecret: b}, mode: separate}`: {"kvorum-controller --raft-ca=/mnt/ca/raft"},
		`{tls: {caSecret: a, raftCASecret: b}, security: {enabled: false}}`: {"kvorum-broker --raft-ca=/mnt/ca/raft"},
	} {
		var got []string
		for _, s := range only[*appsv1.StatefulSet](render(t, "kvorum", values)) {
			for _, c := range s.Spec.Template.Spec.InitContainers {
				if c.Name == "watch-ca" {
					cas := slices.DeleteFunc(c.Args, func(arg string) bool { return !strings.Contains(arg, "/mnt/ca/") })
					got = append(got, s.Name+" "+strings.Join(cas, " "))
				}
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got the sidecars %q, want %q", values, got, want)
		}
	}
}

// A mistake must reach the job instead of failing the rendering, and a password must reach no object.
func TestMistakesInDeclarationsRenderWithoutPasswords(t *testing.T) {
	for declarations, want := range map[string]string{
		`{users: {a: {password: hunter2}}}`:                         `users.a cannot have the field "password"`,
		`{users: [{name: a, Pasword: hunter2}]}`:                    `users.0 cannot have the field "Pasword"`,
		`{users: {a: hunter2}}`:                                     "users.a must be a map",
		`{topics: {a: }}`:                                           "topics.a is null",
		`{users: hunter2}`:                                          "users must be a map",
		`{user: {a: {password: hunter2}}}`:                          `unknown section "user"`,
		`{users: {a: {passwordSecret: hunter2}}}`:                   "users.a.passwordSecret must be",
		`{users: {a: {passwordSecret: {name: s, value: hunter2}}}}`: "users.a.passwordSecret must be",
		`{users: {a: {passwordSecret: {name: ""}}}}`:                "users.a.passwordSecret must be",
		`"users: {a: {password: hunter2}}"`:                         "the value must be a map",
	} {
		t.Run(declarations, func(t *testing.T) {
			t.Parallel()
			out, err := helm(t, "apply: {declarations: "+declarations+"}", "template", "kvorum", chart)
			if err != nil || !strings.Contains(out, want) || strings.Contains(out, "hunter2") || strings.Contains(out, "resources: [secrets]") {
				t.Errorf("want the error %q in the ConfigMap, no password and no access to Secrets, got %v: %s", want, err, out)
			}
		})
	}
}

func TestDeclarationsReachTheJobWithoutRestartingNodes(t *testing.T) {
	all := render(t, "kvorum", `apply: {declarations: {x-common: &c {partitions: 3}, acls: [], topics: {a: {<<: *c, configs: {retention.ms: 604800000000}}, b: {}},
		users: {billing: {passwordSecret: {name: s, key: k}}}}}`)
	const want = "acls: []\ntopics:\n  a:\n    configs:\n      retention.ms: 604800000000\n    partitions: 3\n" +
		"  b: {}\nusers:\n  billing:\n    password: file:s/k\n"
	for _, c := range only[*corev1.ConfigMap](all) {
		if c.Name == "kvorum-declarations" && (c.Data["declarations.yaml"] != want || c.Data["errors"] != "") {
			t.Errorf("got %q, want %q", c.Data, want)
		}
	}
	var secrets [][]string
	for _, role := range only[*rbacv1.Role](all) {
		for _, rule := range role.Rules {
			if slices.Contains(rule.Resources, "secrets") {
				secrets = append(secrets, rule.ResourceNames)
			}
		}
	}
	if !reflect.DeepEqual(secrets, [][]string{{"s"}}) {
		t.Errorf("the roles can read the Secrets %q, want only s", secrets)
	}
	if !reflect.DeepEqual(only[*appsv1.StatefulSet](all)[0].Spec.Template, only[*appsv1.StatefulSet](render(t, "kvorum", "{}"))[0].Spec.Template) {
		t.Error("a change of the declarations would restart the brokers")
	}
}
