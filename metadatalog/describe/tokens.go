package describe

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// TokenReader is the principal that requests a list of delegation tokens.
type TokenReader struct {
	// Principal is "Type:name".
	Principal string
	// May reports whether the principal is authorized to perform an operation on a resource.
	May func(operation kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) bool
}

// TokenOwner returns the owner of a new token as "Type:name". The owner is the requester unless the request names another principal.
func TokenOwner(requester string, req *kmsg.CreateDelegationTokenRequest) string {
	if req.OwnerPrincipalName == nil || *req.OwnerPrincipalName == "" {
		return requester
	}
	kind := ""
	if req.OwnerPrincipalType != nil {
		kind = *req.OwnerPrincipalType
	}
	return kind + ":" + *req.OwnerPrincipalName
}

// DelegationTokens handles DescribeDelegationToken (key 41, versions 1 to 3). It returns the tokens that the principal owns, requested, may renew, or
// is authorized to describe (DelegationTokenManager.filterToken). A null owner list matches all owners, and an empty list matches none. secret is the
// key from which token HMACs are derived; without it, delegation tokens are disabled.
func DelegationTokens(im *image.Image, secret []byte, reader TokenReader, req *kmsg.DescribeDelegationTokenRequest) *kmsg.DescribeDelegationTokenResponse {
	res := req.ResponseKind().(*kmsg.DescribeDelegationTokenResponse)
	if len(secret) == 0 {
		res.ErrorCode = int16(errcode.DelegationTokenAuthDisabled)
		return res
	}
	for token := range im.DelegationTokens() {
		if matchesOwners(req, token) && reader.canDescribe(token) {
			res.TokenDetails = append(res.TokenDetails, describedToken(secret, token))
		}
	}
	return res
}

func matchesOwners(req *kmsg.DescribeDelegationTokenRequest, t *image.DelegationToken) bool {
	return req.Owners == nil || slices.ContainsFunc(req.Owners, func(o kmsg.DescribeDelegationTokenRequestOwner) bool {
		return concerns(t, o.PrincipalType+":"+o.PrincipalName)
	})
}

// concerns implements TokenInformation.ownerOrRenewer, which also includes the requester.
func concerns(t *image.DelegationToken, principal string) bool {
	return t.RenewedBy(principal) || t.Requester == principal
}

func (r TokenReader) canDescribe(t *image.DelegationToken) bool {
	return concerns(t, r.Principal) ||
		r.May(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeDelegationToken, t.TokenID) ||
		r.May(kmsg.ACLOperationDescribeTokens, kmsg.ACLResourceTypeUser, t.Owner)
}

func describedToken(secret []byte, t *image.DelegationToken) kmsg.DescribeDelegationTokenResponseTokenDetail {
	d := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
	d.PrincipalType, d.PrincipalName, _ = strings.Cut(t.Owner, ":")
	d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName, _ = strings.Cut(t.Requester, ":")
	d.IssueTimestamp, d.ExpiryTimestamp, d.MaxTimestamp = t.IssueTimestamp, t.ExpirationTimestamp, t.MaxTimestamp
	d.TokenID, d.HMAC = t.TokenID, image.TokenHMAC(secret, t.TokenID)
	for _, renewer := range t.Renewers {
		r := kmsg.NewDescribeDelegationTokenResponseTokenDetailRenewer()
		r.PrincipalType, r.PrincipalName, _ = strings.Cut(renewer, ":")
		d.Renewers = append(d.Renewers, r)
	}
	return d
}
