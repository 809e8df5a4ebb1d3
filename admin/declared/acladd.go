package declared

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"kvorum/protocol"
)

// add expands a parsed item into individual ACLs.
func (a *aclItem) add(n *yaml.Node) {
	a.resolveScalars()
	report := a.errorf
	if a.inKubernetes { // Charts often use one list of operations for all resources, and Kafka stores such ACLs.
		report = a.note
	}
	for _, r := range a.resources {
		for _, o := range a.operations {
			if o != kmsg.ACLOperationAll && !slices.Contains(protocol.ACLOperations(r.Type), o) {
				report(n, "operation %s does not apply to a %s", operationName(o), strings.ToLower(r.Type.String()))
			}
			a.pairs = append(a.pairs, ACL{Resource: r, Operation: o})
		}
	}
	if len(a.allow)+len(a.deny) == 0 {
		if a.denies {
			a.deny = a.principals
		} else {
			a.allow = a.principals
		}
	}
	switch {
	case len(a.allow)+len(a.deny) == 0:
		a.errorf(n, "the ACL has no principal: set allow: User:NAME or deny: User:NAME")
	case len(a.resources) > 0 && len(a.operations) == 0:
		a.errorf(n, "the ACL has no operations: set, for example, operations: [read]")
	case len(a.pairs) == 0:
		a.errorf(n, "the ACL has no resources: set resources: [topic:NAME], or use produce or consume")
	}
	a.addEntries(n, a.allow, kmsg.ACLPermissionTypeAllow)
	a.addEntries(n, a.deny, kmsg.ACLPermissionTypeDeny)
}

// addEntries adds an ACL with the given permission for each combination of principal, resource, operation and host.
func (a *aclItem) addEntries(n *yaml.Node, principals []string, permission kmsg.ACLPermissionType) {
	hosts := a.hosts
	if len(hosts) == 0 {
		hosts = []string{"*"}
	}
	for _, p := range principals {
		if kind, name, _ := strings.Cut(p, ":"); kind == "" || name == "" {
			a.errorf(n, "invalid principal %q: use User:%s", p, cmp.Or(strings.Trim(p, ":"), "NAME"))
			continue
		}
		for _, entry := range a.pairs {
			for _, host := range hosts {
				if !a.visit(n) {
					return
				}
				entry.Principal, entry.Permission, entry.Host = p, permission, host
				a.out.ACLs = append(a.out.ACLs, Entry{entry, a.delete, a.at(n)})
			}
		}
	}
}
