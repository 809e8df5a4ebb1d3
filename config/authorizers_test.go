package config

import (
	"slices"
	"testing"
)

// TestAuthorizerConfigsOnEveryRole checks that the authorizer configs apply to every role, and that without an authorizer they are ignored even if
// invalid.
func TestAuthorizerConfigsOnEveryRole(t *testing.T) {
	const keys = "super.users=User:CN=b1,O=x; User:admin;\nallow.everyone.if.no.acl.found=true\n"
	for role, base := range map[string]string{"controller": one, "broker": broker, "both": combined} {
		n := mustNode(t, base+"\nauthorizer.class.name="+StandardAuthorizer+"\n"+keys)
		if !n.Authorizer || !n.AllowEveryoneIfNoACLFound || !slices.Equal(n.SuperUsers, []string{"User:CN=b1,O=x", "User:admin"}) {
			t.Errorf("%s: got authorizer %t, allow everyone %t, super users %q", role, n.Authorizer, n.AllowEveryoneIfNoACLFound, n.SuperUsers)
		}
		without := mustNode(t, base+"\nsuper.users=admin\nallow.everyone.if.no.acl.found=true\n")
		if without.Authorizer || !slices.Contains(without.WithoutEffect, "super.users") ||
			!slices.Contains(without.WithoutEffect, "allow.everyone.if.no.acl.found") {
			t.Errorf("%s without an authorizer: got ignored configs %+v", role, without.WithoutEffect)
		}
	}
}
