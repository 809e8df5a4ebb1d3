package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/declared"
	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/protocol"
)

// ACLResource identifies the resources that an ACL applies to. A LITERAL pattern matches the resource with that name, and a PREFIXED pattern matches
// every resource whose name starts with Name. The literal name * matches all resources of the type.
type ACLResource struct {
	Type    kmsg.ACLResourceType        `json:"resource_type"`
	Name    string                      `json:"resource"`
	Pattern kmsg.ACLResourcePatternType `json:"pattern"`
}

// ACL allows or denies a principal an operation on a resource from a host. If an ACL is used as a filter, a field with the zero value matches any
// value.
type ACL struct {
	ACLResource
	Principal  string                 `json:"principal"`
	Host       string                 `json:"host"`
	Operation  kmsg.ACLOperation      `json:"operation"`
	Permission kmsg.ACLPermissionType `json:"permission"`
}

// anyHost is the host of an ACL that applies to all hosts.
const anyHost = "*"

// ParseACLResource parses the format that ACLResource.String returns: "topic:orders" for one topic, "topic:orders-*" for a prefix, "topic:*" for all
// topics, or "cluster".
func ParseACLResource(text string) (ACLResource, error) {
	r, err := declared.ParseResource(text)
	return ACLResource(r), err
}

// String formats the resource as type:name, with a trailing * for a prefix. A literal name that itself ends with *, which a topic name cannot, is
// marked "(literal)".
func (r ACLResource) String() string {
	kind := lowerCase(r.Type.String())
	switch {
	case r.Type == kmsg.ACLResourceTypeCluster:
		return kind
	case r.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return kind + ":" + r.Name + "*"
	case r.Name != "*" && strings.HasSuffix(r.Name, "*"):
		return kind + ":" + r.Name + " (literal)"
	}
	return kind + ":" + r.Name
}

// lowerCase converts a Kafka constant such as TRANSACTIONAL_ID to the form that users type, transactional-id.
func lowerCase(constant string) string {
	return strings.ToLower(strings.ReplaceAll(constant, "_", "-"))
}

// String formats the ACL as in "DENY User:bob ALL on topic:*". It appends "from HOST" if the ACL applies to one host.
func (a ACL) String() string {
	permission, from := "ALLOW", ""
	if a.Permission == kmsg.ACLPermissionTypeDeny {
		permission = "DENY"
	}
	if a.Host != anyHost {
		from = " from " + a.Host
	}
	return fmt.Sprintf("%s %s %s on %s%s", permission, a.Principal, a.Operation, a.ACLResource, from)
}

// ACLOperations returns the operations that apply to a resource type, followed by ALL.
func ACLOperations(of kmsg.ACLResourceType) []kmsg.ACLOperation {
	return append(slices.Clone(protocol.ACLOperations(of)), kmsg.ACLOperationAll)
}

// compareACLs orders ACLs by resource, then by principal.
func compareACLs(a, b ACL) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Principal, b.Principal),
		cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host))
}

// ACLs returns the ACLs that match the filter, sorted by resource and principal. If the filter's pattern is MATCH, ACLs returns every ACL that
// applies to the named resource, including prefixed and wildcard ACLs.
func ACLs(ctx context.Context, cl connection.Cluster, filter ACL) ([]ACL, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	resp, err := DescribeACLsRequest(filter).RequestWith(ctx, c.Client)
	if err == nil {
		err = brokererror.WithMessage(kerr.ErrorForCode(resp.ErrorCode), conn.OrEmpty(resp.ErrorMessage))
	}
	if err != nil {
		return nil, aclError("list ACLs", err)
	}
	found := DescribedACLs(resp)
	slices.SortFunc(found, compareACLs)
	return found, nil
}

// DescribeACLsRequest builds the request for the ACLs that match the filter.
func DescribeACLsRequest(filter ACL) *kmsg.DescribeACLsRequest {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourceName, req.ResourcePatternType = orAny(filter.Type), orNull(filter.Name), orAny(filter.Pattern)
	req.Principal, req.Host = orNull(filter.Principal), orNull(filter.Host)
	req.Operation, req.PermissionType = orAny(filter.Operation), orAny(filter.Permission)
	return req
}

// DescribedACLs returns the ACLs in a response, in the order of the response.
func DescribedACLs(resp *kmsg.DescribeACLsResponse) []ACL {
	found := []ACL{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			found = append(found, ACL{ACLResource{r.ResourceType, r.ResourceName, r.ResourcePatternType}, a.Principal, a.Host, a.Operation, a.PermissionType})
		}
	}
	return found
}

// orAny returns code, or Kafka's filter value ANY if code is zero.
func orAny[T ~int8](code T) T { return cmp.Or(code, 1) }

func orNull(name string) *string {
	if name == "" {
		return nil
	}
	return &name
}

// aclError wraps err with the operation that failed and explains SECURITY_DISABLED.
func aclError(what string, err error) error {
	if errors.Is(err, kerr.SecurityDisabled) {
		err = brokererror.FromBroker(kerr.SecurityDisabled,
			"the cluster has no authorizer, so all operations are allowed: set authorizer.class.name in server.properties on every node", err)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// CreateACLs creates ACLs. An ACL that already exists is not an error. The ACLs take effect together, so a principal in the list is never locked out by a
// partly applied list. If only some ACLs are rejected, the error is [failure.Failures], keyed by ACL.String.
func CreateACLs(ctx context.Context, cl connection.Cluster, entries []ACL) error {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	resp, err := CreateACLsRequest(entries).RequestWith(ctx, c.Client)
	if err != nil {
		return aclError("create ACLs", err)
	}
	failed := failure.Failures{}
	for i, r := range resp.Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil && i < len(entries) {
			failed[entries[i].String()] = aclError("create ACL "+entries[i].String(), brokererror.WithMessage(err, conn.OrEmpty(r.ErrorMessage)))
		}
	}
	return failed.Err()
}

// CreateACLsRequest builds the request that creates the ACLs. The response has one result per ACL, in the same order.
func CreateACLsRequest(entries []ACL) *kmsg.CreateACLsRequest {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range entries {
		n := kmsg.NewCreateACLsRequestCreation()
		n.ResourceType, n.ResourceName, n.ResourcePatternType = a.Type, a.Name, a.Pattern
		n.Principal, n.Host, n.Operation, n.PermissionType = a.Principal, a.Host, a.Operation, a.Permission
		req.Creations = append(req.Creations, n)
	}
	return req
}

// DeleteACLs deletes the ACLs that match any of the filters and returns the deleted ACLs.
func DeleteACLs(ctx context.Context, cl connection.Cluster, filters []ACL) ([]ACL, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	resp, err := DeleteACLsRequest(filters).RequestWith(ctx, c.Client)
	if err != nil {
		return nil, aclError("delete ACLs", err)
	}
	var gone []ACL
	var failed []error
	for _, r := range resp.Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			failed = append(failed, aclError("delete ACLs", brokererror.WithMessage(err, conn.OrEmpty(r.ErrorMessage))))
		}
		for _, m := range r.MatchingACLs {
			if err := kerr.ErrorForCode(m.ErrorCode); err != nil {
				failed = append(failed, aclError("delete ACL", brokererror.WithMessage(err, conn.OrEmpty(m.ErrorMessage))))
				continue
			}
			gone = append(gone, ACL{ACLResource{m.ResourceType, m.ResourceName, m.ResourcePatternType}, m.Principal, m.Host, m.Operation, m.PermissionType})
		}
	}
	slices.SortFunc(gone, compareACLs)
	return slices.Compact(gone), errors.Join(failed...) // two filters may match the same ACL
}

// DeleteACLsRequest builds the request that deletes the ACLs that match any of the filters.
func DeleteACLsRequest(filters []ACL) *kmsg.DeleteACLsRequest {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range filters {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourceName, f.ResourcePatternType = orAny(a.Type), orNull(a.Name), orAny(a.Pattern)
		f.Principal, f.Host = orNull(a.Principal), orNull(a.Host)
		f.Operation, f.PermissionType = orAny(a.Operation), orAny(a.Permission)
		req.Filters = append(req.Filters, f)
	}
	return req
}
