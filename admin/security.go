package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
)

// ACLResource identifies the resources that an ACL applies to. See [security.ACLResource].
type ACLResource = security.ACLResource

// ACL allows or denies a principal an operation on a resource from a host. See [security.ACL].
type ACL = security.ACL

// ParseACLResource parses the format that ACLResource.String returns: "topic:orders" for one topic, "topic:orders-*" for a prefix, "topic:*" for all
// topics, or "cluster". See [security.ParseACLResource].
func ParseACLResource(text string) (ACLResource, error) { return security.ParseACLResource(text) }

// ACLOperations returns the operations that apply to a resource type, followed by ALL. See [security.ACLOperations].
func ACLOperations(of kmsg.ACLResourceType) []kmsg.ACLOperation { return security.ACLOperations(of) }

// ACLs returns the ACLs that match the filter, sorted by resource and principal. See [security.ACLs].
func (c *Cluster) ACLs(ctx context.Context, filter ACL) ([]ACL, error) {
	return security.ACLs(ctx, c, filter)
}

// DescribeACLsRequest builds the request for the ACLs that match the filter. See [security.DescribeACLsRequest].
func DescribeACLsRequest(filter ACL) *kmsg.DescribeACLsRequest {
	return security.DescribeACLsRequest(filter)
}

// DescribedACLs returns the ACLs in a response, in the order of the response. See [security.DescribedACLs].
func DescribedACLs(resp *kmsg.DescribeACLsResponse) []ACL { return security.DescribedACLs(resp) }

// CreateACLs creates ACLs. See [security.CreateACLs].
func (c *Cluster) CreateACLs(ctx context.Context, entries []ACL) error {
	return security.CreateACLs(ctx, c, entries)
}

// CreateACLsRequest builds the request that creates the ACLs. See [security.CreateACLsRequest].
func CreateACLsRequest(entries []ACL) *kmsg.CreateACLsRequest {
	return security.CreateACLsRequest(entries)
}

// DeleteACLs deletes the ACLs that match any of the filters and returns the deleted ACLs. See [security.DeleteACLs].
func (c *Cluster) DeleteACLs(ctx context.Context, filters []ACL) ([]ACL, error) {
	return security.DeleteACLs(ctx, c, filters)
}

// DeleteACLsRequest builds the request that deletes the ACLs that match any of the filters. See [security.DeleteACLsRequest].
func DeleteACLsRequest(filters []ACL) *kmsg.DeleteACLsRequest {
	return security.DeleteACLsRequest(filters)
}

// Authorizer holds the broker settings that decide authorization in addition to ACLs. See [security.Authorizer].
type Authorizer = security.Authorizer

// Authorizer returns the authorizer settings of the first broker that responds. See [security.DescribeAuthorizer].
func (c *Cluster) Authorizer(ctx context.Context) *Authorizer {
	return security.DescribeAuthorizer(ctx, c)
}

// May reports whether the caller's principal is authorized for an operation on the cluster resource. See [security.May].
func (c *Cluster) May(ctx context.Context, operation kmsg.ACLOperation) (bool, error) {
	return security.May(ctx, c, operation)
}

// Ruling is an authorization decision and its reason. See [security.Ruling].
type Ruling = security.Ruling

// Reason is the basis of a Ruling. See [security.Reason].
type Reason = security.Reason

// Reasons for a Ruling.
const (
	ByACL     Reason = security.ByACL
	BySuper   Reason = security.BySuper
	ByDefault Reason = security.ByDefault
	ByNothing Reason = security.ByNothing // denied because nothing allows it
)

// DefaultQuota is the entity name for all users, client IDs or IP addresses without a quota of their own. See [security.DefaultQuota].
const DefaultQuota = security.DefaultQuota

// QuotaEntity is the subject of a quota: a user, a client ID, both, or an IP address. See [security.QuotaEntity].
type QuotaEntity = security.QuotaEntity

// Quota holds the limits of an entity, keyed by quota name. See [security.Quota].
type Quota = security.Quota

// Quotas returns the quotas whose entity matches every non-empty field of the filter. See [security.Quotas].
func (c *Cluster) Quotas(ctx context.Context, of QuotaEntity) ([]Quota, error) {
	return security.Quotas(ctx, c, of)
}

// AlterQuota sets and removes limits of an entity. See [security.AlterQuota].
func (c *Cluster) AlterQuota(ctx context.Context, of QuotaEntity, set map[string]float64, remove []string, dryRun bool) error {
	return security.AlterQuota(ctx, c, of, set, remove, dryRun)
}

// Token is a delegation token. See [security.Token].
type Token = security.Token

// NewToken holds the options for CreateToken. See [security.NewToken].
type NewToken = security.NewToken

// CreateToken creates a delegation token. See [security.CreateToken].
func (c *Cluster) CreateToken(ctx context.Context, n NewToken) (Token, error) {
	return security.CreateToken(ctx, c, n)
}

// Tokens returns the delegation tokens that the caller may describe. See [security.Tokens].
func (c *Cluster) Tokens(ctx context.Context, owners ...string) ([]Token, error) {
	return security.Tokens(ctx, c, owners...)
}

// RenewToken renews a token for the given period, or for the cluster's default period if by is 0. See [security.RenewToken].
func (c *Cluster) RenewToken(ctx context.Context, id string, by time.Duration) (time.Time, error) {
	return security.RenewToken(ctx, c, id, by)
}

// ExpireToken expires a token after the given period, or immediately if after is 0. See [security.ExpireToken].
func (c *Cluster) ExpireToken(ctx context.Context, id string, after time.Duration) (time.Time, error) {
	return security.ExpireToken(ctx, c, id, after)
}

// User is a user with SCRAM credentials. See [security.User].
type User = security.User

// Credential holds the public parameters of a SCRAM credential. See [security.Credential].
type Credential = security.Credential

// Users returns all SCRAM users, or only the named ones. See [security.Users].
func (c *Cluster) Users(ctx context.Context, names ...string) ([]User, error) {
	return security.Users(ctx, c, names...)
}

// SetPassword sets a user's password for each of the mechanisms, creating the user if necessary. See [security.SetPassword].
func (c *Cluster) SetPassword(ctx context.Context, user, password string, mechanisms []string, iterations int32) error {
	return security.SetPassword(ctx, c, user, password, mechanisms, iterations)
}

// DeleteUser deletes all SCRAM credentials of a user. See [security.DeleteUser].
func (c *Cluster) DeleteUser(ctx context.Context, user string) error {
	return security.DeleteUser(ctx, c, user)
}
