package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/declared"
	"kvorum/internal/sorting"
	"kvorum/protocol"
)

// ACLResource is what an entry of the access control list is about: what has the name, or, where
// the pattern is PREFIXED, all whose names begin with it. The literal name * is everything.
type ACLResource struct {
	Type    kmsg.ACLResourceType        `json:"resource_type"`
	Name    string                      `json:"resource"`
	Pattern kmsg.ACLResourcePatternType `json:"pattern"`
}

// ACL is an entry of the access control list: what a principal may do from a host, or may not.
// Where entries are looked for, a field without a value stands for all values.
type ACL struct {
	ACLResource
	Principal  string                 `json:"principal"`
	Host       string                 `json:"host"`
	Operation  kmsg.ACLOperation      `json:"operation"`
	Permission kmsg.ACLPermissionType `json:"permission"`
}

// anyHost is the host of entries that hold from everywhere.
const anyHost = "*"

// ParseACLResource reads what String writes: topic:orders, 'topic:orders-*' for all that begin
// so, 'topic:*' for all, cluster.
func ParseACLResource(text string) (ACLResource, error) {
	r, err := declared.ParseResource(text)
	return ACLResource(r), err
}

// String names the resource. Names that end with * themselves, which topics cannot, are marked.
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

// lowerCase is one of Kafka's constants as people type it.
func lowerCase(constant string) string {
	return strings.ToLower(strings.ReplaceAll(constant, "_", "-"))
}

// String says what the entry means.
func (a ACL) String() string {
	may, from := "may", ""
	if a.Permission == kmsg.ACLPermissionTypeDeny {
		may = "may not"
	}
	if a.Host != anyHost {
		from = " from " + a.Host
	}
	what := lowerCase(a.Operation.String())
	if a.Operation == kmsg.ACLOperationAll {
		what = "do everything with"
	}
	return fmt.Sprintf("%s %s %s %s%s", a.Principal, may, what, a.ACLResource, from)
}

// ACLOperations are what can be done with the resources of a type, of which ALL is all.
func ACLOperations(of kmsg.ACLResourceType) []kmsg.ACLOperation {
	return append(slices.Clone(protocol.ACLOperations(of)), kmsg.ACLOperationAll)
}

// compareACLs orders entries by resource, then by principal.
func compareACLs(a, b ACL) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Principal, b.Principal),
		cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host))
}

// ACLs lists the entries that are like one. Where its pattern is MATCH, they are those that
// hold for what has the name.
func (c *Cluster) ACLs(ctx context.Context, like ACL) ([]ACL, error) {
	ctx, cancel := c.within(ctx)
	defer cancel()
	resp, err := DescribeACLsRequest(like).RequestWith(ctx, c.client)
	if err == nil {
		err = refused(kerr.ErrorForCode(resp.ErrorCode), text(resp.ErrorMessage))
	}
	if err != nil {
		return nil, aclError("list access control entries", err)
	}
	found := DescribedACLs(resp)
	sorting.By(found, compareACLs)
	return found, nil
}

// DescribeACLsRequest is the request for the entries that are like one.
func DescribeACLsRequest(like ACL) *kmsg.DescribeACLsRequest {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourceName, req.ResourcePatternType = orAny(like.Type), orNull(like.Name), orAny(like.Pattern)
	req.Principal, req.Host = orNull(like.Principal), orNull(like.Host)
	req.Operation, req.PermissionType = orAny(like.Operation), orAny(like.Permission)
	return req
}

// DescribedACLs are the entries of an answer, in its order.
func DescribedACLs(resp *kmsg.DescribeACLsResponse) []ACL {
	found := []ACL{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			found = append(found, ACL{ACLResource{r.ResourceType, r.ResourceName, r.ResourcePatternType}, a.Principal, a.Host, a.Operation, a.PermissionType})
		}
	}
	return found
}

// orAny is the code by which Kafka looks for all values, where there is none.
func orAny[T ~int8](code T) T { return cmp.Or(code, 1) }

func orNull(name string) *string {
	if name == "" {
		return nil
	}
	return &name
}

// aclError says what it means that nobody would read entries.
func aclError(what string, err error) error {
	if errors.Is(err, kerr.SecurityDisabled) {
		err = refused(err, "the cluster has no authorizer, and everybody may do everything: set authorizer.class.name in server.properties of all nodes")
	}
	return fmt.Errorf("%s: %w", what, err)
}

// CreateACLs adds entries; one that is there already is no error. They take effect at the same
// time, so that nobody is kept out who is in the list. Where some are refused and the others are
// made, the error is Failures, by the entries' String.
func (c *Cluster) CreateACLs(ctx context.Context, entries []ACL) error {
	ctx, cancel := c.within(ctx)
	defer cancel()
	resp, err := CreateACLsRequest(entries).RequestWith(ctx, c.client)
	if err != nil {
		return aclError("create access control entries", err)
	}
	failed := Failures{}
	for i, r := range resp.Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil && i < len(entries) {
			failed[entries[i].String()] = aclError("create the entry that "+entries[i].String(), refused(err, text(r.ErrorMessage)))
		}
	}
	return failed.err()
}

// CreateACLsRequest is the request that adds entries; its answer has a result for each, in their
// order.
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

// DeleteACLs removes the entries that are like one of those given, and returns what it removed.
func (c *Cluster) DeleteACLs(ctx context.Context, like []ACL) ([]ACL, error) {
	ctx, cancel := c.within(ctx)
	defer cancel()
	resp, err := DeleteACLsRequest(like).RequestWith(ctx, c.client)
	if err != nil {
		return nil, aclError("delete access control entries", err)
	}
	var gone []ACL
	var failed []error
	for _, r := range resp.Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			failed = append(failed, aclError("delete access control entries", refused(err, text(r.ErrorMessage))))
		}
		for _, m := range r.MatchingACLs {
			if err := kerr.ErrorForCode(m.ErrorCode); err != nil {
				failed = append(failed, aclError("delete an access control entry", refused(err, text(m.ErrorMessage))))
				continue
			}
			gone = append(gone, ACL{ACLResource{m.ResourceType, m.ResourceName, m.ResourcePatternType}, m.Principal, m.Host, m.Operation, m.PermissionType})
		}
	}
	sorting.By(gone, compareACLs)
	return slices.Compact(gone), errors.Join(failed...) // two may be like the same entry
}

// DeleteACLsRequest is the request that removes all entries that are like one of those given.
func DeleteACLsRequest(like []ACL) *kmsg.DeleteACLsRequest {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range like {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourceName, f.ResourcePatternType = orAny(a.Type), orNull(a.Name), orAny(a.Pattern)
		f.Principal, f.Host = orNull(a.Principal), orNull(a.Host)
		f.Operation, f.PermissionType = orAny(a.Operation), orAny(a.Permission)
		req.Filters = append(req.Filters, f)
	}
	return req
}
