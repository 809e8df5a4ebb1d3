package security

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/security"
)

// Authorizer holds the broker settings that decide authorization in addition to ACLs.
type Authorizer struct {
	SuperUsers []string
	// AllowEveryone is allow.everyone.if.no.acl.found.
	AllowEveryone bool
}

// authorizerKeys are the authorizer configs. A kvorum broker reports all of them to a principal that may describe configs.
var authorizerKeys = []string{"super.users", "allow.everyone.if.no.acl.found"}

// DescribeAuthorizer returns the authorizer settings of the first broker that responds. It returns nil if the settings are unavailable; Apache Kafka brokers
// do not report them.
func DescribeAuthorizer(ctx context.Context, c connection.Cluster) *Authorizer {
	brokers, err := cluster.Registered(ctx, c)
	if err != nil {
		return nil
	}
	for i := range brokers {
		req := rawconfigs.BrokerConfigsRequest(brokers[i].ID, authorizerKeys...)
		resp, err := conn.Send[*kmsg.DescribeConfigsResponse](ctx, brokers[i].Address(), conn.ResponseTimeout, req, conn.Of(c).Access.ConnectOptions()...)
		if err == nil {
			return authorizerOf(resp)
		}
	}
	return nil
}

func authorizerOf(resp *kmsg.DescribeConfigsResponse) *Authorizer {
	reported := rawconfigs.ConfigValues(resp)
	if len(reported) < len(authorizerKeys) {
		return nil
	}
	return &Authorizer{SuperUsers: rawconfigs.Principals(reported["super.users"]), AllowEveryone: reported["allow.everyone.if.no.acl.found"] == "true"}
}

// May reports whether the caller's principal is authorized for an operation on the cluster resource. For example, fetching the metadata log from the
// controllers requires CLUSTER_ACTION.
func May(ctx context.Context, c connection.Cluster, operation kmsg.ACLOperation) (bool, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, conn.Of(c).Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return false, fmt.Errorf("describe the authorized cluster operations: %w", err)
	}
	return resp.ClusterAuthorizedOperations&(1<<operation) != 0, nil
}

// Ruling is an authorization decision and its reason.
type Ruling struct {
	Operation kmsg.ACLOperation    `json:"operation"`
	Type      kmsg.ACLResourceType `json:"resource_type"`
	Name      string               `json:"resource"`
	Allowed   bool                 `json:"allowed"`
	// By is the reason for the decision.
	By Reason `json:"by"`
	// ACL is the deciding ACL, if any.
	ACL *ACL `json:"acl,omitempty"`
}

// Reason is the basis of a Ruling.
type Reason string

// Reasons for a Ruling.
const (
	ByACL     Reason = "acl"
	BySuper   Reason = "super.users"
	ByDefault Reason = "allow.everyone.if.no.acl.found"
	ByNothing Reason = "nothing" // denied because nothing allows it
)

// Rule evaluates ACLs as a broker does. It returns one Ruling for each element of things, which specifies a resource and an operation. Pass an empty
// host for a host that no ACL names. The receiver may be nil.
func (a *Authorizer) Rule(entries []ACL, principal, host string, things []ACL) []Ruling {
	if a == nil {
		a = &Authorizer{}
	}
	rules, acls := security.NewRules(a.SuperUsers, a.AllowEveryone), indexed(entries)
	rulings := make([]Ruling, len(things))
	for i, t := range things {
		response := rules.Authorize(acls, security.Action{
			Principal: principal, Host: host, Operation: int8(t.Operation), ResourceType: int8(t.Type), Resource: t.Name,
			Secured: true, // a named principal has authenticated with SASL or a certificate
		})
		r := Ruling{Operation: t.Operation, Type: t.Type, Name: t.Name, Allowed: response.Allowed, By: ByNothing}
		switch {
		case response.SuperUser:
			r.By = BySuper
		case response.By != nil:
			r.By, r.ACL = ByACL, ofImage(response.By)
		case response.Allowed:
			r.By = ByDefault
		}
		rulings[i] = r
	}
	return rulings
}

// Open reports whether every principal can access a resource because no ACL applies to it and AllowEveryone is set.
func (a *Authorizer) Open(entries []ACL, r ACLResource) bool {
	thing := ACL{ACLResource: r, Operation: kmsg.ACLOperationRead}
	return a != nil && a.AllowEveryone && a.Rule(entries, "", "", []ACL{thing})[0].By == ByDefault
}

// indexed builds the lookup index for ACLs. It generates ACL IDs, which responses do not include.
func indexed(entries []ACL) security.ACLs {
	all := make([]*image.ACL, len(entries))
	for i, e := range entries {
		all[i] = &image.ACL{
			ID: kafka.UUID{byte(i >> 24), byte(i >> 16), byte(i >> 8), byte(i)}, ResourceType: int8(e.Type), ResourceName: e.Name,
			PatternType: int8(e.Pattern), Principal: e.Principal, Host: e.Host, Operation: int8(e.Operation), PermissionType: int8(e.Permission),
		}
	}
	return security.NewACLs(slices.Values(all))
}

func ofImage(a *image.ACL) *ACL {
	return &ACL{
		ACLResource{kmsg.ACLResourceType(a.ResourceType), a.ResourceName, kmsg.ACLResourcePatternType(a.PatternType)},
		a.Principal, a.Host, kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.PermissionType),
	}
}
