package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/security"
)

// ACLResource identifies the resources that an ACL applies to. A LITERAL pattern matches the resource with that name, and a PREFIXED pattern matches
// every resource whose name starts with Name. The literal name * matches all resources of the type. See [security.ACLResource].
type ACLResource = security.ACLResource

// ACL allows or denies a principal an operation on a resource from a host. If an ACL is used as a filter, a field with the zero value matches any
// value. See [security.ACL].
type ACL = security.ACL

// ParseACLResource parses the format that ACLResource.String returns: "topic:orders" for one topic, "topic:orders-*" for a prefix, "topic:*" for all
// topics, or "cluster".
func ParseACLResource(text string) (ACLResource, error) { return security.ParseACLResource(text) }

// ACLOperations returns the operations that apply to a resource type, followed by ALL.
func ACLOperations(of kmsg.ACLResourceType) []kmsg.ACLOperation { return security.ACLOperations(of) }

// ACLs returns the ACLs that match the filter, sorted by resource and principal. If the filter's pattern is MATCH, ACLs returns every ACL that
// applies to the named resource, including prefixed and wildcard ACLs.
func (c *Cluster) ACLs(ctx context.Context, filter ACL) ([]ACL, error) {
	return security.ACLs(ctx, c.conn, filter)
}

// DescribeACLsRequest builds the request for the ACLs that match the filter.
func DescribeACLsRequest(filter ACL) *kmsg.DescribeACLsRequest {
	return security.DescribeACLsRequest(filter)
}

// DescribedACLs returns the ACLs in a response, in the order of the response.
func DescribedACLs(resp *kmsg.DescribeACLsResponse) []ACL { return security.DescribedACLs(resp) }

// CreateACLs creates ACLs. An ACL that already exists is not an error. The ACLs take effect together, so a principal in the list is never locked out
// by a partly applied list. If only some ACLs are rejected, the error is Failures, keyed by ACL.String.
func (c *Cluster) CreateACLs(ctx context.Context, entries []ACL) error {
	return security.CreateACLs(ctx, c.conn, entries)
}

// CreateACLsRequest builds the request that creates the ACLs. The response has one result per ACL, in the same order.
func CreateACLsRequest(entries []ACL) *kmsg.CreateACLsRequest {
	return security.CreateACLsRequest(entries)
}

// DeleteACLs deletes the ACLs that match any of the filters and returns the deleted ACLs.
func (c *Cluster) DeleteACLs(ctx context.Context, filters []ACL) ([]ACL, error) {
	return security.DeleteACLs(ctx, c.conn, filters)
}

// DeleteACLsRequest builds the request that deletes the ACLs that match any of the filters.
func DeleteACLsRequest(filters []ACL) *kmsg.DeleteACLsRequest {
	return security.DeleteACLsRequest(filters)
}

// Authorizer holds the broker settings that decide authorization in addition to ACLs. See [security.Authorizer].
type Authorizer = security.Authorizer

// Authorizer returns the authorizer settings of the first broker that responds. It returns nil if the settings are unavailable; Apache Kafka brokers
// do not report them.
func (c *Cluster) Authorizer(ctx context.Context) *Authorizer {
	return security.DescribeAuthorizer(ctx, c.conn)
}

// May reports whether the caller's principal is authorized for an operation on the cluster resource. For example, fetching the metadata log from the
// controllers requires CLUSTER_ACTION.
func (c *Cluster) May(ctx context.Context, operation kmsg.ACLOperation) (bool, error) {
	return security.May(ctx, c.conn, operation)
}

// Ruling is an authorization decision and its reason. See [security.Ruling].
type Ruling = security.Ruling

// Reason is the basis of a Ruling.
type Reason = security.Reason

// Reasons for a Ruling.
const (
	ByACL     Reason = security.ByACL
	BySuper   Reason = security.BySuper
	ByDefault Reason = security.ByDefault
	ByNothing Reason = security.ByNothing // denied because nothing allows it
)

// DefaultQuota is the entity name for all users, client IDs or IP addresses without a quota of their own.
const DefaultQuota = security.DefaultQuota

// QuotaEntity is the subject of a quota: a user, a client ID, both, or an IP address. Any field may be DefaultQuota. See [security.QuotaEntity].
type QuotaEntity = security.QuotaEntity

// Quota holds the limits of an entity, keyed by quota name. See [security.Quota].
type Quota = security.Quota

// Quotas returns the quotas whose entity matches every non-empty field of the filter. An empty filter matches all quotas.
func (c *Cluster) Quotas(ctx context.Context, of QuotaEntity) ([]Quota, error) {
	return security.Quotas(ctx, c.conn, of)
}

// AlterQuota sets and removes limits of an entity. If dryRun is set, it only validates the change.
func (c *Cluster) AlterQuota(ctx context.Context, of QuotaEntity, set map[string]float64, remove []string, dryRun bool) error {
	return security.AlterQuota(ctx, c.conn, of, set, remove, dryRun)
}

// Token is a delegation token. A client that authenticates with it acts as the token's owner. See [security.Token].
type Token = security.Token

// NewToken holds the options for CreateToken. An empty Owner means the caller. Life is the token's maximum lifetime; 0 means the longest that the
// cluster allows. See [security.NewToken].
type NewToken = security.NewToken

// CreateToken creates a delegation token.
func (c *Cluster) CreateToken(ctx context.Context, n NewToken) (Token, error) {
	return security.CreateToken(ctx, c.conn, n)
}

// Tokens returns the delegation tokens that the caller may describe. If owners are given, it returns only their tokens.
func (c *Cluster) Tokens(ctx context.Context, owners ...string) ([]Token, error) {
	return security.Tokens(ctx, c.conn, owners...)
}

// RenewToken renews a token for the given period, or for the cluster's default period if by is 0. It returns the new expiry time.
func (c *Cluster) RenewToken(ctx context.Context, id string, by time.Duration) (time.Time, error) {
	return security.RenewToken(ctx, c.conn, id, by)
}

// ExpireToken expires a token after the given period, or immediately if after is 0. It returns the new expiry time.
func (c *Cluster) ExpireToken(ctx context.Context, id string, after time.Duration) (time.Time, error) {
	return security.ExpireToken(ctx, c.conn, id, after)
}

// User is a user with SCRAM credentials. See [security.User].
type User = security.User

// Credential holds the public parameters of a SCRAM credential. See [security.Credential].
type Credential = security.Credential

// Users returns all SCRAM users, or only the named ones. Users that do not exist are omitted.
func (c *Cluster) Users(ctx context.Context, names ...string) ([]User, error) {
	return security.Users(ctx, c.conn, names...)
}

// SetPassword sets a user's password for each of the mechanisms, creating the user if necessary. More iterations make the stored credential harder to
// brute-force; 0 means Kafka's default.
func (c *Cluster) SetPassword(ctx context.Context, user, password string, mechanisms []string, iterations int32) error {
	return security.SetPassword(ctx, c.conn, user, password, mechanisms, iterations)
}

// DeleteUser deletes all SCRAM credentials of a user. It does not delete the user's ACLs.
func (c *Cluster) DeleteUser(ctx context.Context, user string) error {
	return security.DeleteUser(ctx, c.conn, user)
}
