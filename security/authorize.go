package security

import (
	"net/netip"

	"kvorum/metadatalog/image"
)

// everyone is the wildcard principal. It matches all principals of any type.
const everyone = "User:*"

// Rules holds the authorizer's configuration.
type Rules struct {
	superUsers map[string]struct{}
	everyone   bool
}

// NewRules returns the Rules for super.users ("User:name") and allow.everyone.if.no.acl.found.
func NewRules(superUsers []string, allowEveryoneIfNoACLFound bool) Rules {
	r := Rules{superUsers: make(map[string]struct{}, len(superUsers)), everyone: allowEveryoneIfNoACLFound}
	for _, user := range superUsers {
		r.superUsers[user] = struct{}{}
	}
	return r
}

// SuperUser reports whether principal is a super user.
func (r Rules) SuperUser(principal string) bool {
	_, ok := r.superUsers[principal]
	return ok
}

// Action is an authorization request for one operation on one resource. The numeric fields are Kafka's codes.
type Action struct {
	Principal    string // type:name
	Host         string // client IP address in any notation, without a port
	Operation    int8
	ResourceType int8
	Resource     string // a name, not a pattern
	// Secured is true if the client connected with TLS or SASL. allow.everyone.if.no.acl.found does not grant CLUSTER_ACTION to such a client.
	Secured bool
}

// Decision is an authorization decision and its basis, for the audit log.
type Decision struct {
	Allowed bool
	// By is the ACL that decided, or nil if none did.
	By *image.ACL
	// SuperUser is true if the principal is a super user, in which case no ACL was checked.
	SuperUser bool
}

// query is a Action that is being evaluated.
type query struct {
	Action
	address netip.Addr // Host, parsed on first use
	parsed  bool
}

// matchesHost reports whether an entry applies to the client's host. It compares addresses, whereas Apache Kafka compares strings. An ACL for ::1
// therefore matches the client that Java formats as 0:0:0:0:0:0:0:1.
func (q *query) matchesHost(e *entry) bool {
	if e.Host == wildcard || e.Host == q.Host {
		return true
	}
	if !e.from.IsValid() {
		return false
	}
	if !q.parsed {
		address, _ := netip.ParseAddr(q.Host)
		q.address, q.parsed = address.WithZone("").Unmap(), true
	}
	return e.from.Contains(q.address)
}

// Authorize decides like StandardAuthorizer. Super users are always allowed. A matching DENY overrides every ALLOW. If no ACL exists for the
// resource, allow.everyone.if.no.acl.found decides. Otherwise the request is denied unless an ALLOW matches.
//
// In Apache Kafka that config also lets every principal impersonate others, including super users. In kvorum it does not (see allowsImpersonation).
func (r Rules) Authorize(acls ACLs, q Action) Decision {
	if r.SuperUser(q.Principal) {
		return Decision{Allowed: true, SuperUser: true}
	}
	a, response, found := query{Action: q}, Decision{}, false
	acls.each(q.ResourceType, q.Resource, func(entries []entry) bool {
		found = true
		for _, applicable := range entriesFor(entries, q.Principal) {
			for i := range applicable {
				e := &applicable[i]
				switch {
				case e.covers>>uint(q.Operation)&1 == 0 || !a.matchesHost(e):
				case e.PermissionType == permissionDeny:
					response = Decision{By: e.ACL}
					return true
				case response.By == nil:
					response = Decision{Allowed: true, By: e.ACL}
				}
			}
		}
		return false
	})
	if !found {
		response.Allowed = r.everyone && !q.allowsImpersonation()
	}
	return response
}

// allowsImpersonation reports whether the requested permission would let the principal act as another user. On a TLS or SASL listener, a principal
// with CLUSTER_ACTION counts as a cluster node and can forward requests on behalf of others. A principal that can create or describe another user's
// delegation tokens can authenticate as that user.
func (q *Action) allowsImpersonation() bool {
	return q.Secured && q.Operation == opClusterAction || q.ResourceType == resourceToken || q.ResourceType == resourceUser
}

// AuthorizeByResourceType reports whether the principal may perform the operation on at least one resource of the type
// (Authorizer.authorizeByResourceType). InitProducerId uses it for idempotent producers. Implied operations are not considered.
func (r Rules) AuthorizeByResourceType(acls ACLs, q Action) bool {
	// Check a placeholder name first, which covers super users, allow.everyone.if.no.acl.found and wildcard ACLs.
	q.Resource = "hardcode"
	if r.Authorize(acls, q).Allowed {
		return true
	}
	a := query{Action: q}
	applicable := [...][]entry{acls.at(key{q.ResourceType, ofPrincipal, q.Principal}), acls.at(key{q.ResourceType, ofPrincipal, everyone})}
	for _, list := range applicable {
		for i := range list {
			if e := &list[i]; e.PermissionType == permissionDeny && e.isWildcard() && a.matchesExactly(e) {
				return false
			}
		}
	}
	for _, list := range applicable {
		for i := range list {
			if e := &list[i]; e.PermissionType != permissionDeny && a.matchesExactly(e) && !acls.dominated(e, &a) {
				return true
			}
		}
	}
	return false
}

// isWildcard reports whether the entry applies to all resources of its type.
func (e *entry) isWildcard() bool {
	return e.PatternType == patternLiteral && e.ResourceName == wildcard
}

// matchesExactly reports whether the entry matches the client's host and names either the requested operation or ALL.
func (q *query) matchesExactly(e *entry) bool {
	return (e.Operation == q.Operation || e.Operation == opAll) && q.matchesHost(e)
}

// dominated reports whether a DENY covers everything that the allow entry grants. As in Apache Kafka, a wildcard ALLOW is not checked against
// prefixed DENY ACLs.
func (a *ACLs) dominated(allow *entry, q *query) (denied bool) {
	if allow.isWildcard() {
		return false
	}
	a.each(allow.ResourceType, allow.ResourceName, func(entries []entry) bool {
		if entries[0].PatternType == patternLiteral && allow.PatternType != patternLiteral {
			return false // a literal name cannot cover a whole prefix
		}
		for _, applicable := range entriesFor(entries, q.Principal) {
			for i := range applicable {
				denied = denied || applicable[i].PermissionType == permissionDeny && q.matchesExactly(&applicable[i])
			}
		}
		return denied
	})
	return denied
}
