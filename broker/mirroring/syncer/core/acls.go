package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

// MaxACLs limits the ACLs that a mirror maintains at the destination.
const MaxACLs = 50_000

// maxACLBytes limits the names, principals and hosts in those ACLs. A wildcard ACL is copied to every resource, so a small response with long principals
// could otherwise add gigabytes to the metadata.
const maxACLBytes = 64 << 20

// wildcard is the literal name that matches every resource, and the host that matches every client.
const wildcard = "*"

const anyUser = "User:*"

// Resource is a topic or a group.
type Resource struct {
	Type kmsg.ACLResourceType
	Name string
}

// Rule is the part of an ACL that does not depend on the resource.
type Rule struct {
	Principal, Host string
	Operation       kmsg.ACLOperation
	Permission      kmsg.ACLPermissionType
}

// Denies reports whether the rule is a DENY rule.
func (r Rule) Denies() bool { return r.Permission == kmsg.ACLPermissionTypeDeny }

// String formats the rule for a message.
func (r Rule) String() string {
	return fmt.Sprintf("%s %s %s from host %s", r.Permission, quote(r.Principal), r.Operation, quote(r.Host))
}

// ACL is a rule for a literal name or a prefix.
type ACL struct {
	Resource
	Prefixed bool
	Rule
}

// denyWrites is the rule that a promotion or an operator puts on source topics to stop their producers. A copy would stop them at the destination too.
var denyWrites = Rule{anyUser, wildcard, kmsg.ACLOperationWrite, kmsg.ACLPermissionTypeDeny}

// isPromotionDenial reports whether a is an ACL that a promotion creates.
func (a ACL) isPromotionDenial() bool {
	return a.Type == kmsg.ACLResourceTypeTopic && !a.Prefixed && a.Name != wildcard && a.Rule == denyWrites
}

// aclIndex holds rules by their literal name or their prefix.
type aclIndex struct{ literal, prefixed map[Resource][]Rule }

func indexACLs(acls []ACL) aclIndex {
	x := aclIndex{map[Resource][]Rule{}, map[Resource][]Rule{}}
	seen := map[ACL]bool{} // A repeated wildcard ACL would cost time for every resource, without counting toward MaxACLs.
	for _, a := range acls {
		if seen[a] {
			continue
		}
		if seen[a] = true; a.Prefixed {
			x.prefixed[a.Resource] = append(x.prefixed[a.Resource], a.Rule)
		} else {
			x.literal[a.Resource] = append(x.literal[a.Resource], a.Rule)
		}
	}
	return x
}

// applying returns the rules that apply to a resource.
func (x aclIndex) applying(r Resource) map[Rule]bool {
	rules := map[Rule]bool{}
	add := func(more []Rule) {
		for _, rule := range more {
			rules[rule] = true
		}
	}
	add(x.literal[r])
	add(x.literal[Resource{r.Type, wildcard}])
	for n := 1; n <= len(r.Name) && len(x.prefixed) > 0; n++ {
		add(x.prefixed[Resource{r.Type, r.Name[:n]}])
	}
	return rules
}

// PlanACLs returns the ACLs to create at the destination. Each source ACL that applies to one of the resources becomes a literal ACL on that resource,
// so that a prefix or a wildcard never grants access to an unrelated topic or group. The caller must create the DENY ACLs of a resource first.
// A rule that a prefix or a wildcard already applies at the destination is not copied, because the copy would outlast the revocation of that ACL.
//
// An ACL that only the destination has is a finding, so destination must not include the result of RevokedACLs.
func PlanACLs(resources []Resource, source, destination []ACL, findings *Findings) []ACL {
	from, to := indexACLs(slices.DeleteFunc(slices.Clone(source), ACL.isPromotionDenial)), indexACLs(destination)
	var create []ACL
	var fenced []string
	total, size := 0, 0
	for i, r := range resources {
		if r.Name == wildcard { // A group can have this name, but an ACL for it would apply to all groups.
			continue
		}
		wanted, existing := from.applying(r), to.applying(r)
		if r.Type == kmsg.ACLResourceTypeTopic && wanted[denyWrites] {
			if delete(wanted, denyWrites); !existing[denyWrites] {
				fenced = append(fenced, r.Name)
			}
		}
		for rule := range wanted {
			size += len(r.Name) + len(rule.Principal) + len(rule.Host)
		}
		if total += len(wanted); total > MaxACLs || size > maxACLBytes {
			findings.Add(mirror.ACLNotCopied, "", "The ACLs of %d topics and groups are not copied, because a mirror copies at most %d ACLs and %d MiB. "+
				"Create prefixed ACLs in this cluster instead.", len(resources)-i, MaxACLs, maxACLBytes>>20)
			break
		}
		create = append(create, lacking(r, wanted, existing, findings)...)
		var extra []string
		for _, rule := range to.literal[r] {
			if !wanted[rule] && !(ACL{Resource: r, Rule: rule}).isPromotionDenial() {
				extra = append(extra, rule.String())
			}
		}
		if len(extra) > 0 {
			slices.Sort(extra)
			findings.Add(mirror.ACLNotAtSource, r.Topic(), "This cluster has ACLs on %s that the source does not have: %s. If they were revoked at the source, "+
				"delete them here.", r, enumerate(extra))
		}
	}
	if len(fenced) > 0 {
		findings.Add(mirror.ACLNotCopied, "", "A wildcard or prefixed ACL at the source denies WRITE to all principals on these topics: %s. It is not copied, "+
			"because it would block producers after the promotion. If the topics must stay read-only, create the ACL in this cluster.", enumerate(fenced))
	}
	return create
}

// lacking returns the ACLs that one resource lacks. It omits the ALLOW ACLs of a resource with more rules than the mirror can remember, because the mirror
// could not follow their revocation.
func lacking(r Resource, wanted, existing map[Rule]bool, findings *Findings) (create []ACL) {
	for _, rule := range slices.SortedFunc(maps.Keys(wanted), compareRules) {
		if !existing[rule] {
			create = append(create, ACL{Resource: r, Rule: rule})
		}
	}
	if allows := func(a ACL) bool { return !a.Denies() }; len(wanted) > mirror.MaxCopiedACLs && slices.ContainsFunc(create, allows) {
		findings.Add(mirror.ACLNotCopied, r.Topic(), "The ALLOW ACLs of %s are not copied, because more than %d ACLs apply to it. Create them in this cluster.",
			r, mirror.MaxCopiedACLs)
		return slices.DeleteFunc(create, allows)
	}
	return create
}

// RevokedACLs returns the copies whose rules no longer apply to their resources at the source. A DENY ACL remains while it limits an ALLOW ACL that is neither
// a copy nor at the source, so that no revocation widens the access that an operator has granted.
func RevokedACLs(source, destination []ACL, copied func(ACL) bool) (revoked []ACL) {
	from, own, wanted := indexACLs(source), []ACL(nil), map[Resource]map[Rule]bool{}
	for _, a := range destination {
		if !copied(a) {
			own = append(own, a)
			continue
		}
		if wanted[a.Resource] == nil {
			wanted[a.Resource] = from.applying(a.Resource)
		}
		if !wanted[a.Resource][a.Rule] {
			revoked = append(revoked, a)
		}
	}
	if !slices.ContainsFunc(revoked, ACL.Denies) {
		return revoked
	}
	granted := indexACLs(own)
	return slices.DeleteFunc(revoked, func(a ACL) bool {
		return a.Denies() && slices.ContainsFunc(slices.Collect(maps.Keys(granted.applying(a.Resource))), func(r Rule) bool {
			return !r.Denies() && !wanted[a.Resource][r] && (r.Principal == a.Principal || r.Principal == anyUser || a.Principal == anyUser)
		})
	})
}

func compareRules(a, b Rule) int {
	return cmp.Or(cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host),
		cmp.Compare(a.Operation, b.Operation))
}

// Topic returns the name of a topic, and is empty for a group.
func (r Resource) Topic() string {
	if r.Type != kmsg.ACLResourceTypeTopic {
		return ""
	}
	return r.Name
}

// String formats the resource for a message.
func (r Resource) String() string { return strings.ToLower(r.Type.String()) + " " + quote(r.Name) }

// Digest identifies the rule in the stored entry of a topic or a group.
func (r Rule) Digest() string {
	return mirrorstate.ACLDigest(image.ACL{Principal: r.Principal, Host: r.Host, Operation: int8(r.Operation), PermissionType: int8(r.Permission)})
}

// GroupDigests returns the digests of the literal ACLs on each group.
func GroupDigests(acls []ACL) map[string][]string { return Digests(acls, kmsg.ACLResourceTypeGroup) }

// Digests returns the digests of the literal ACLs on each resource of one type.
func Digests(acls []ACL, resource kmsg.ACLResourceType) map[string][]string {
	digests := map[string][]string{}
	for _, a := range acls {
		if a.Type == resource && !a.Prefixed && a.Name != wildcard {
			digests[a.Name] = append(digests[a.Name], a.Digest())
		}
	}
	return digests
}

// DeletableACLs returns the obsolete ACLs in the order in which to delete them. A DENY ACL remains as long as its resource has a literal ALLOW ACL, so that
// no principal has more access than at the source.
func DeletableACLs(all []ACL, obsolete func(ACL) bool) []ACL {
	var allows, denies []ACL
	allowed := map[Resource]bool{}
	for _, a := range all {
		switch {
		case !obsolete(a):
			allowed[a.Resource] = allowed[a.Resource] || !a.Prefixed && !a.Denies()
		case a.Denies():
			denies = append(denies, a)
		default:
			allows = append(allows, a)
		}
	}
	return append(allows, slices.DeleteFunc(denies, func(a ACL) bool { return allowed[a.Resource] })...)
}
