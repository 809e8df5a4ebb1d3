package security

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// referenceAuthorize is a naive oracle for Authorize that scans every ACL.
func referenceAuthorize(r Rules, entries []*image.ACL, q Action) bool {
	if _, super := r.superUsers[q.Principal]; super {
		return true
	}
	implied := map[int8][]int8{8: {8, 3, 4, 6, 7}, 10: {10, 11}}
	hasACL, allowed := false, false
	for _, e := range entries {
		literal := e.PatternType == 3 && (e.ResourceName == q.Resource || e.ResourceName == "*")
		prefixed := e.PatternType == 4 && strings.HasPrefix(q.Resource, e.ResourceName)
		if e.ResourceType != q.ResourceType || !literal && !prefixed {
			continue
		}
		hasACL = true
		who := e.Principal == "User:*" || e.Principal == q.Principal
		where := e.Host == "*" || e.Host == q.Host
		if !who || !where {
			continue
		}
		if e.PermissionType == 2 && (e.Operation == 2 || e.Operation == q.Operation) {
			return false
		}
		if e.PermissionType == 3 && (e.Operation == 2 || e.Operation == q.Operation || slices.Contains(implied[q.Operation], e.Operation)) {
			allowed = true
		}
	}
	return allowed || !hasACL && r.everyone
}

func drawEntry(t *rapid.T, id int) *image.ACL {
	pick := func(what string, codes ...int8) int8 { return rapid.SampledFrom(codes).Draw(t, what) }
	return &image.ACL{
		ID: kafka.UUID{byte(id >> 8), byte(id)}, ResourceType: pick("type", 2, 2, 3), ResourceName: drawName(t), PatternType: pick("pattern", 3, 4),
		Principal: rapid.SampledFrom([]string{"User:a", "User:*", "User:b"}).Draw(t, "principal"),
		Host:      rapid.SampledFrom([]string{"*", "h"}).Draw(t, "host"),
		Operation: pick("operation", 2, 3, 4, 6, 7, 8, 10, 11), PermissionType: pick("permission", 2, 3, 3),
	}
}

func drawName(t *rapid.T) string {
	return rapid.StringMatching(`\*|[ab*]{1,4}`).Draw(t, "name")
}

// TestAuthorizeMatchesReference compares Authorize with the oracle while ACLs are added and removed, and checks that earlier snapshots do not change.
func TestAuthorizeMatchesReference(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rules := NewRules([]string{"User:root"}, rapid.Bool().Draw(t, "everyone"))
		var entries []*image.ACL
		acls := NewACLs(slices.Values(entries))
		id := 0
		for range rapid.IntRange(1, 4).Draw(t, "changes") {
			before, frozen := slices.Clone(entries), acls
			var changes []image.Change[image.ACL]
			for range rapid.IntRange(0, 6).Draw(t, "added") {
				id++
				e := drawEntry(t, id)
				entries = append(entries, e)
				changes = append(changes, image.Change[image.ACL]{New: e})
			}
			if len(before) > 0 && rapid.Bool().Draw(t, "remove") {
				changes = append(changes, image.Change[image.ACL]{Old: entries[0]})
				entries = entries[1:]
			}
			acls = acls.Next(slices.Values(changes))
			if acls.Len() != len(entries) || frozen.Len() != len(before) {
				t.Fatalf("got %d ACLs, want %d; previous snapshot has %d, want %d", acls.Len(), len(entries), frozen.Len(), len(before))
			}
			for range 8 {
				q := Action{
					Principal: rapid.SampledFrom([]string{"User:a", "User:b", "User:c", "User:root"}).Draw(t, "who"),
					Host:      rapid.SampledFrom([]string{"h", "i"}).Draw(t, "from"),
					Operation: rapid.SampledFrom([]int8{3, 4, 6, 7, 8, 10, 11}).Draw(t, "what"), ResourceType: 2, Resource: drawName(t),
				}
				response := rules.Authorize(acls, q)
				if want := referenceAuthorize(rules, entries, q); response.Allowed != want {
					t.Fatalf("%+v: got %+v, want %v", q, response, want)
				}
				if response.By != nil && !slices.Contains(entries, response.By) {
					t.Fatalf("%+v: decided by %+v, which is not a current ACL", q, response.By)
				}
				if got, want := rules.Authorize(frozen, q).Allowed, referenceAuthorize(rules, before, q); got != want {
					t.Fatalf("%+v on the previous snapshot: got %v, want %v", q, got, want)
				}
			}
		}
	})
}

// TestHostsAreAddresses checks that an ACL matches its address regardless of the notation of either side.
func TestHostsAreAddresses(t *testing.T) {
	for _, c := range []struct {
		entry, client string
		denied        bool
	}{
		{"::1", "0:0:0:0:0:0:0:1", true}, {"0:0:0:0:0:0:0:1", "::1", true}, {"::ffff:10.0.0.1", "10.0.0.1", true},
		{"::1", "0:0:0:0:0:0:0:2", false}, {"10.0.0.1", "10.0.0.11", false},
	} {
		deny := image.ACL{ID: kafka.UUID{1}, ResourceType: 2, ResourceName: "t", PatternType: 3, Principal: "User:a", Host: c.entry,
			Operation: 2, PermissionType: 2}
		allow := deny
		allow.ID, allow.Host, allow.PermissionType = kafka.UUID{2}, "*", 3
		q := Action{Principal: "User:a", Host: c.client, Operation: 3, ResourceType: 2, Resource: "t"}
		acls := NewACLs(slices.Values([]*image.ACL{&deny, &allow}))
		if got := !NewRules(nil, false).Authorize(acls, q).Allowed; got != c.denied {
			t.Errorf("DENY from %s, client %s: denied %t", c.entry, c.client, got)
		}
		if got := !NewRules(nil, false).AuthorizeByResourceType(acls, q); got != c.denied {
			t.Errorf("DENY from %s, client %s: denied for all topics %t", c.entry, c.client, got)
		}
	}
}

// TestRangesOfHosts checks that an ACL with a CIDR range matches the addresses in it (KIP-1276), regardless of the metadata version that wrote it.
func TestRangesOfHosts(t *testing.T) {
	allow := func(id byte, host string, permission int8) *image.ACL {
		return &image.ACL{ID: kafka.UUID{id}, ResourceType: 2, ResourceName: "t", PatternType: 3, Principal: "User:a", Host: host, Operation: 3,
			PermissionType: permission}
	}
	acls := NewACLs(slices.Values([]*image.ACL{allow(1, "10.1.0.0/16", 3), allow(2, "10.1.9.0/24", 2), allow(3, "2001:db8::/32", 3)}))
	for host, want := range map[string]bool{
		"10.1.2.3": true, "::ffff:10.1.2.3": true, "10.1.9.1": false, "10.2.0.1": false, "2001:db8:0:0:0:0:0:7": true, "2001:db9::7": false,
	} {
		q := Action{Principal: "User:a", Host: host, Operation: 3, ResourceType: 2, Resource: "t"}
		if got := NewRules(nil, true).Authorize(acls, q).Allowed; got != want {
			t.Errorf("from %s: allowed = %t", host, got)
		}
		if got := NewRules(nil, false).AuthorizeByResourceType(acls, q); got != want {
			t.Errorf("from %s, any topic: allowed = %t", host, got)
		}
	}
}

// TestClusterActionNotAllowedByDefault checks that on a TLS or SASL listener allow.everyone.if.no.acl.found does not grant CLUSTER_ACTION, which
// requires an ACL or a super user.
func TestClusterActionNotAllowedByDefault(t *testing.T) {
	none := NewACLs(slices.Values([]*image.ACL(nil)))
	some := NewACLs(slices.Values([]*image.ACL{{ID: kafka.UUID{1}, ResourceType: 4, ResourceName: "kafka-cluster", PatternType: 3,
		Principal: "User:broker", Host: "*", Operation: 9, PermissionType: 3}}))
	for _, c := range []struct {
		who       string
		secured   bool
		operation int8
		acls      ACLs
		want      bool
	}{
		{"User:a", false, 9, none, true}, {"User:a", true, 9, none, false}, {"User:a", true, 8, none, true}, {"User:root", true, 9, none, true},
		{"User:broker", true, 9, some, true}, {"User:a", true, 9, some, false}, {"User:a", false, 9, some, false},
	} {
		q := Action{Principal: c.who, Host: "::1", Operation: c.operation, ResourceType: 4, Resource: "kafka-cluster", Secured: c.secured}
		if got := NewRules([]string{"User:root"}, true).Authorize(c.acls, q).Allowed; got != c.want {
			t.Errorf("%+v with %d ACLs: allowed = %t", q, c.acls.Len(), got)
		}
	}
}

// TestImpersonationNotAllowedByDefault checks that access to another user's tokens requires an ACL or a super user, because a token authenticates as
// its owner.
func TestImpersonationNotAllowedByDefault(t *testing.T) {
	none := NewACLs(slices.Values([]*image.ACL(nil)))
	some := NewACLs(slices.Values([]*image.ACL{
		{ID: kafka.UUID{1}, ResourceType: 7, ResourceName: "User:root", PatternType: 3, Principal: "User:a", Host: "*", Operation: 13, PermissionType: 3},
		{ID: kafka.UUID{2}, ResourceType: 6, ResourceName: "*", PatternType: 3, Principal: "User:a", Host: "*", Operation: 8, PermissionType: 3},
	}))
	for _, c := range []struct {
		kind, operation int8
		name            string
	}{{7, 13, "User:root"}, {6, 8, "id"}} {
		q := Action{Principal: "User:a", Host: "::1", Operation: c.operation, ResourceType: c.kind, Resource: c.name}
		rules := NewRules([]string{"User:root"}, true)
		if rules.Authorize(none, q).Allowed || !rules.Authorize(some, q).Allowed {
			t.Errorf("%+v: allowed = %t without an ACL and %t with one", q, rules.Authorize(none, q).Allowed, rules.Authorize(some, q).Allowed)
		}
		if q.Principal = "User:root"; !rules.Authorize(none, q).Allowed {
			t.Errorf("%+v: not allowed", q)
		}
	}
}

// manyACLs returns 10,000 ACLs for 1,000 principals, as on a cluster shared by many teams.
func manyACLs() ACLs {
	var entries []*image.ACL
	add := func(user int, kind, pattern int8, name string, operation int8) {
		entries = append(entries, &image.ACL{
			ID: kafka.UUID{byte(len(entries) >> 8), byte(len(entries))}, ResourceType: kind, ResourceName: name, PatternType: pattern,
			Principal: fmt.Sprintf("User:team-%d", user), Host: "*", Operation: operation, PermissionType: 3,
		})
	}
	for user := range 1000 {
		for i := range 3 {
			add(user, 2, 3, fmt.Sprintf("orders-%d-%d", user, i), 3)
			add(user, 2, 3, fmt.Sprintf("orders-%d-%d", user, i), 4)
		}
		add(user, 2, 4, strings.Repeat("x", user%16)+fmt.Sprintf("team-%d-", user), 2)
		add(user, 2, 3, "shared", 3)
		add(user, 3, 4, fmt.Sprintf("team-%d-", user), 3)
		add(user, 3, 3, fmt.Sprintf("tool-%d", user), 3)
	}
	return NewACLs(slices.Values(entries))
}

// sampleChecks returns checks for one principal that match by name, by prefix and on a shared topic, a denied check, and a check by resource type.
func sampleChecks(acls ACLs) map[string]func(Rules) bool {
	check := func(kind int8, name string, operation int8) func(Rules) bool {
		q := Action{Principal: "User:team-500", Host: "10.1.2.3", Operation: operation, ResourceType: kind, Resource: name}
		return func(r Rules) bool { return r.Authorize(acls, q).Allowed }
	}
	others := check(2, "orders-501-1", 3)
	return map[string]func(Rules) bool{
		"by name": check(2, "orders-500-1", 8), "by prefix": check(2, "xxxxteam-500-clicks", 4), "shared": check(2, "shared", 3),
		"denied": func(r Rules) bool { return !others(r) },
		"any topic": func(r Rules) bool {
			return r.AuthorizeByResourceType(acls, Action{Principal: "User:team-500", Host: "10.1.2.3", Operation: 4, ResourceType: 2})
		},
	}
}

// TestAuthorizeAllocatesNothing matters because a Fetch authorizes each of its partitions.
func TestAuthorizeAllocatesNothing(t *testing.T) {
	rules := NewRules([]string{"User:root"}, false)
	for name, check := range sampleChecks(manyACLs()) {
		if !check(rules) {
			t.Errorf("%s: wrong decision", name)
		}
		if n := testing.AllocsPerRun(100, func() { check(rules) }); n != 0 {
			t.Errorf("%s: got %v allocations, want 0", name, n)
		}
	}
}

// BenchmarkAuthorize authorizes against 10,000 ACLs for 1,000 principals.
func BenchmarkAuthorize(b *testing.B) {
	rules := NewRules([]string{"User:root"}, false)
	for name, check := range sampleChecks(manyACLs()) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				check(rules)
			}
		})
	}
}

// BenchmarkNextACLs adds one ACL to 10,000.
func BenchmarkNextACLs(b *testing.B) {
	acls := manyACLs()
	change := slices.Values([]image.Change[image.ACL]{{New: &image.ACL{ID: kafka.UUID{99, 99}, ResourceType: 2, ResourceName: "new",
		PatternType: 3, Principal: "User:team-500", Host: "*", Operation: 3, PermissionType: 3}}})
	b.ReportAllocs()
	for b.Loop() {
		acls.Next(change)
	}
}
