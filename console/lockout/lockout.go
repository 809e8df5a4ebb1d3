// Package lockout predicts whether a change of ACLs or SCRAM credentials locks the operator or the cluster's nodes out. The console shows its warnings
// in the preview of the change.
//
// The Kafka protocol reports neither the principals of the nodes nor the address from which a client connects. Every principal with the CLUSTER_ACTION
// permission is therefore treated as a possible node, and every host in an ACL as a possible address.
package lockout

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
)

const (
	anyPrincipal, anyHost = "User:*", "*"
	nodeImpact            = "If a node authenticates as this principal, it can no longer replicate or reach the controllers."
)

// clusterResource is the resource whose ACLs decide who can manage ACLs and act as a node.
var clusterResource = security.ACLResource{Type: kmsg.ACLResourceTypeCluster, Name: "kafka-cluster", Pattern: kmsg.ACLResourcePatternTypeLiteral}

// Cluster is the authorization state before a change.
type Cluster struct {
	ACLs []security.ACL
	// Authorizer is nil if the brokers do not report super.users and allow.everyone.if.no.acl.found.
	Authorizer *security.Authorizer
	// Operator is the principal that makes the change, or "" if it is unknown.
	Operator string
}

// client is a principal that connects from a host.
type client struct{ principal, host string }

func (c client) String() string {
	name := c.principal
	if name == anyPrincipal {
		name = "Every principal without an ACL of its own"
	}
	if c.host != anyHost {
		name += " from host " + c.host
	}
	return name
}

// ChangeACLs returns the warnings for creating and deleting ACLs.
func (c Cluster) ChangeACLs(created, deleted []security.ACL) (warnings []string) {
	before := onCluster(c.ACLs)
	after := slices.DeleteFunc(slices.Concat(before, onCluster(created)), func(a security.ACL) bool { return slices.Contains(deleted, a) })
	if len(before) == 0 && len(after) > 0 && (c.Authorizer == nil || c.Authorizer.AllowEveryone) {
		warnings = append(warnings, "This is the first ACL on the cluster resource, so allow.everyone.if.no.acl.found stops applying to it. "+
			"Nodes and operators that are not super users are locked out unless an ACL allows them CLUSTER_ACTION and ALTER, respectively.")
	}
	for _, a := range created {
		if a.Principal == anyPrincipal && a.Permission == kmsg.ACLPermissionTypeDeny && a.Type != kmsg.ACLResourceTypeCluster {
			warnings = append(warnings, a.String()+" overrides every ALLOW, so it blocks all applications that are not super users.")
		}
	}
	unless := "."
	if c.Authorizer == nil {
		unless = ", unless it is a super user."
	}
	for _, who := range c.affected(onCluster(slices.Concat(created, deleted)), before) {
		loses := func(operation kmsg.ACLOperation) bool {
			return c.allows(before, who, operation) && !c.allows(after, who, operation)
		}
		switch {
		case who.principal == c.Operator && loses(kmsg.ACLOperationAlter):
			warnings = append(warnings, fmt.Sprintf("This change locks you out. %s loses the ALTER permission on the cluster%s "+
				"Another administrator would have to undo the change.", who, unless))
		case c.Operator == "" && loses(kmsg.ACLOperationAlter):
			warnings = append(warnings, fmt.Sprintf("%s loses the ALTER permission on the cluster%s "+
				"If your session uses this principal, you cannot undo the change.", who, unless))
		}
		if loses(kmsg.ACLOperationClusterAction) {
			warnings = append(warnings, fmt.Sprintf("This change can lock out the nodes. %s loses the CLUSTER_ACTION permission%s %s", who, unless, nodeImpact))
		}
	}
	return warnings
}

// affected returns the clients whose permissions a change can affect. A wildcard or a CIDR range in a changed ACL stands for each principal or host
// in the existing ACLs.
func (c Cluster) affected(changed, existing []security.ACL) (all []client) {
	for _, change := range changed {
		for _, a := range append(slices.Clone(existing), change) {
			who := client{change.Principal, change.Host}
			manyHosts := who.host == anyHost || strings.Contains(who.host, "/")
			if manyHosts && (a.Principal == who.principal || a.Principal == anyPrincipal || who.principal == anyPrincipal) {
				who.host = a.Host
			}
			if who.principal == anyPrincipal {
				who.principal = a.Principal
			}
			all = append(all, who)
			if c.Operator != "" {
				all = append(all, client{c.Operator, who.host})
			}
		}
	}
	slices.SortFunc(all, func(a, b client) int {
		return cmp.Or(cmp.Compare(a.principal, b.principal), cmp.Compare(a.host, b.host))
	})
	return slices.Compact(all)
}

// ChangeCredentials returns the warnings for replacing or deleting the SCRAM credentials of a user.
func (c Cluster) ChangeCredentials(user string) (warnings []string) {
	principal, acls := "User:"+user, onCluster(c.ACLs)
	allowed := func(operation kmsg.ACLOperation) bool {
		return c.allows(acls, client{principal, anyHost}, operation) ||
			slices.ContainsFunc(acls, func(a security.ACL) bool { return c.allows(acls, client{principal, a.Host}, operation) })
	}
	switch {
	case principal == c.Operator:
		warnings = append(warnings, "This change locks you out if you logged in with this user's SCRAM password. That password stops working immediately.")
	case c.Operator == "" && allowed(kmsg.ACLOperationAlter):
		warnings = append(warnings, principal+" is an administrator. If your session uses this password, you are locked out.")
	}
	switch {
	case allowed(kmsg.ACLOperationClusterAction):
		warnings = append(warnings, "This change can lock out the nodes. "+principal+" has the CLUSTER_ACTION permission. "+nodeImpact)
	case c.Authorizer == nil:
		warnings = append(warnings, "The cluster does not report its super users, so check that no node uses "+principal+". "+nodeImpact)
	}
	return warnings
}

func (c Cluster) allows(acls []security.ACL, who client, operation kmsg.ACLOperation) bool {
	if who.host == anyHost {
		who.host = "" // a host that no ACL names
	} else if hosts, err := netip.ParsePrefix(who.host); err == nil {
		who.host = hosts.Masked().Addr().String()
	}
	return c.Authorizer.Rule(acls, who.principal, who.host, []security.ACL{{ACLResource: clusterResource, Operation: operation}})[0].Allowed
}

func onCluster(all []security.ACL) []security.ACL {
	return slices.DeleteFunc(slices.Clone(all), func(a security.ACL) bool { return a.Type != kmsg.ACLResourceTypeCluster })
}
