package admin_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
)

// TestACLResources checks that ParseACLResource and String round-trip.
func TestACLResources(t *testing.T) {
	for text, want := range map[string]string{
		"topic:orders": "TOPIC orders LITERAL", "topic:*": "TOPIC * LITERAL", "topic:orders-*": "TOPIC orders- PREFIXED", "group:**": "GROUP * PREFIXED",
		"group:a:b": "GROUP a:b LITERAL", "cluster": "CLUSTER kafka-cluster LITERAL", "transactional-id:tx": "TRANSACTIONAL_ID tx LITERAL",
		"delegation-token:id": "DELEGATION_TOKEN id LITERAL", "user:User:orders": "USER User:orders LITERAL",
	} {
		r, err := security.ParseACLResource(text)
		if got := fmt.Sprintf("%s %s %s", r.Type, r.Name, r.Pattern); err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", text, got, err, want)
		}
		if r.String() != text {
			t.Errorf("%s is formatted as %s", text, r)
		}
	}
	for _, text := range []string{"", "orders", "topic", "topic:", "cluster:x", "any:x", "queue:x"} {
		if r, err := security.ParseACLResource(text); err == nil {
			t.Errorf("%q is parsed as %v, want an error", text, r)
		}
	}
	literal := security.ACLResource{Type: kmsg.ACLResourceTypeGroup, Name: "a*", Pattern: kmsg.ACLResourcePatternTypeLiteral}
	if got := literal.String(); got != "group:a* (literal)" {
		t.Errorf("a literal name that ends with an asterisk is formatted as %s", got)
	}
}

// TestRule checks that the deciding ACL applies, and the authorizer settings if there is none.
func TestRule(t *testing.T) {
	entry := func(principal, host string, permission kmsg.ACLPermissionType, operation kmsg.ACLOperation, resource string) security.ACL {
		r, err := security.ParseACLResource(resource)
		if err != nil {
			t.Fatal(err)
		}
		return security.ACL{ACLResource: r, Principal: principal, Host: host, Operation: operation, Permission: permission}
	}
	const allow, deny = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	entries := []security.ACL{
		entry("User:a", "*", allow, kmsg.ACLOperationWrite, "topic:orders"),
		entry("User:*", "10.0.0.1", deny, kmsg.ACLOperationAll, "topic:ord*"),
	}
	open := &security.Authorizer{SuperUsers: []string{"User:root"}, AllowEveryone: true}
	for _, c := range []struct {
		authorizer      *security.Authorizer
		principal, host string
		operation       kmsg.ACLOperation
		resource        string
		want            string
	}{
		{open, "User:a", "", kmsg.ACLOperationWrite, "topic:orders", "true acl ALLOW User:a WRITE on topic:orders"},
		{open, "User:a", "", kmsg.ACLOperationDescribe, "topic:orders", "true acl ALLOW User:a WRITE on topic:orders"},
		{open, "User:a", "10.0.0.1", kmsg.ACLOperationWrite, "topic:orders", "false acl DENY User:* ALL on topic:ord* from 10.0.0.1"},
		{open, "User:a", "", kmsg.ACLOperationRead, "topic:orders", "false nothing"},
		{open, "User:a", "", kmsg.ACLOperationRead, "topic:other", "true allow.everyone.if.no.acl.found"},
		{open, "User:root", "10.0.0.1", kmsg.ACLOperationRead, "topic:orders", "true super.users"},
		{nil, "User:root", "", kmsg.ACLOperationRead, "topic:other", "false nothing"},
	} {
		r, _ := security.ParseACLResource(c.resource)
		ruling := c.authorizer.Rule(entries, c.principal, c.host, []security.ACL{{ACLResource: r, Operation: c.operation}})[0]
		got := fmt.Sprintf("%v %s", ruling.Allowed, ruling.By)
		if ruling.ACL != nil {
			got += " " + ruling.ACL.String()
		}
		if got != c.want {
			t.Errorf("%s %v %s from %q: got %s, want %s", c.principal, c.operation, c.resource, c.host, got, c.want)
		}
	}
	for resource, want := range map[string]bool{"topic:orders": false, "topic:other": true, "cluster": true} {
		if r, _ := security.ParseACLResource(resource); open.Open(entries, r) != want || (*security.Authorizer)(nil).Open(entries, r) {
			t.Errorf("Open(%s): want %v", resource, want)
		}
	}
}
