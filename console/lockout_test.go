package console_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
	"kvorum/console/lockout"
)

var clusterResource = security.ACLResource{Type: kmsg.ACLResourceTypeCluster, Name: "kafka-cluster", Pattern: kmsg.ACLResourcePatternTypeLiteral}

// acls parses cluster ACLs of the form "+user OPERATION host" (ALLOW) or "-user OPERATION host" (DENY), separated by commas.
func acls(t *testing.T, text string) (all []security.ACL) {
	t.Helper()
	for entry := range strings.SplitSeq(text, ",") {
		words := strings.Fields(entry)
		if len(words) == 0 {
			continue
		}
		operation, err := kmsg.ParseACLOperation(words[1])
		if err != nil {
			t.Fatal(err)
		}
		a := security.ACL{
			ACLResource: clusterResource, Principal: "User:" + words[0][1:], Host: words[2], Operation: operation, Permission: kmsg.ACLPermissionTypeAllow,
		}
		if words[0][0] == '-' {
			a.Permission = kmsg.ACLPermissionTypeDeny
		}
		all = append(all, a)
	}
	return all
}

func checkWarnings(t *testing.T, got []string, want ...string) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("got warnings %q, want %q", got, want)
	}
	for i := range want {
		if !strings.Contains(got[i], want[i]) {
			t.Errorf("got warning %q, want %q", got[i], want[i])
		}
	}
}

func TestACLChanges(t *testing.T) {
	strict, permissive := &security.Authorizer{SuperUsers: []string{"User:root"}}, &security.Authorizer{AllowEveryone: true}
	for _, c := range []struct {
		name                       string
		authorizer                 *security.Authorizer
		operator                   string
		existing, created, deleted string
		want                       []string
	}{
		{"own ACL", strict, "User:me", "+me ALTER *", "", "+me ALTER *", []string{"locks you out"}},
		{"redundant ACL", strict, "User:me", "+me ALTER *, +me ALL *", "", "+me ALTER *", nil},
		{"replaced ACL", strict, "User:me", "+me ALL *", "+me ALTER *, +me CLUSTER_ACTION *", "+me ALL *", nil},
		{"wildcard ACL", strict, "User:me", "+* ALTER *", "", "+* ALTER *", []string{"locks you out"}},
		{"other operator", strict, "User:me", "+me ALTER *, +you ALTER *", "", "+you ALTER *", nil},
		{"super user", strict, "User:root", "+root ALL *", "-* ALL *", "", nil},
		{"DENY for a host", strict, "User:me", "+me ALTER *", "-me ALL 10.0.0.1", "", []string{"User:me from host 10.0.0.1 loses"}},
		{"DENY over a host's ALLOW", strict, "User:me", "+me ALTER 10.0.0.1", "-* ALTER *", "", []string{"User:me from host 10.0.0.1 loses"}},
		{"DENY for a range", strict, "User:me", "+me ALTER 10.0.0.1", "-me ALTER 10.0.0.0/8", "", []string{"User:me from host 10.0.0.1 loses"}},
		{"DENY for another range", strict, "User:me", "+me ALTER 10.0.0.1", "-me ALTER 11.0.0.0/8", "", nil},
		{"ALLOW for a range", strict, "User:me", "+me ALTER 10.0.0.0/8", "", "+me ALTER 10.0.0.0/8", []string{"User:me from host 10.0.0.0/8 loses"}},
		{"widened range", strict, "User:me", "+me ALTER 10.1.0.0/16", "+me ALTER 10.0.0.0/8", "+me ALTER 10.1.0.0/16", nil},
		{"nodes", strict, "User:root", "+node CLUSTER_ACTION *", "-* ALL *", "", []string{"lock out the nodes. User:node loses"}},
		{"unknown operator", strict, "", "+you ALTER *", "", "+you ALTER *", []string{"If your session uses"}},
		{"unknown super users", nil, "User:me", "+me ALTER *", "", "+me ALTER *", []string{"unless it is a super user"}},
		{"first ACL", permissive, "User:me", "", "+you DESCRIBE *", "", []string{"first ACL", "locks you out"}},
		{"first ACL, denied by default", strict, "User:root", "", "+you DESCRIBE *", "", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			cluster := lockout.Cluster{ACLs: acls(t, c.existing), Authorizer: c.authorizer, Operator: c.operator}
			checkWarnings(t, cluster.ChangeACLs(acls(t, c.created), acls(t, c.deleted)), c.want...)
		})
	}
}

func TestDenyForEveryPrincipal(t *testing.T) {
	deny := acls(t, "-* READ *, -bob READ *, +* READ *")
	for i := range deny {
		deny[i].Type, deny[i].Name = kmsg.ACLResourceTypeTopic, "*"
	}
	checkWarnings(t, lockout.Cluster{}.ChangeACLs(deny, nil), "DENY User:* READ on topic:* overrides every ALLOW")
}

func TestCredentialChanges(t *testing.T) {
	c := lockout.Cluster{ACLs: acls(t, "+me ALTER *, +node CLUSTER_ACTION 10.0.0.1"),
		Authorizer: &security.Authorizer{SuperUsers: []string{"User:root"}}, Operator: "User:me"}
	checkWarnings(t, c.ChangeCredentials("me"), "locks you out")
	checkWarnings(t, c.ChangeCredentials("node"), "lock out the nodes")
	checkWarnings(t, c.ChangeCredentials("root"), "lock out the nodes")
	checkWarnings(t, c.ChangeCredentials("app"))
	c.Operator, c.Authorizer = "", nil
	checkWarnings(t, c.ChangeCredentials("me"), "If your session uses", "does not report its super users")
}
