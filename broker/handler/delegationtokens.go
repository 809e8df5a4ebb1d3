package handler

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener"
	"kvorum/metadatalog/describe"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// tokenRequest handles CreateDelegationToken (key 38, versions 1 to 3), RenewDelegationToken (key 39, versions 1 to 2) and ExpireDelegationToken (key
// 40, versions 1 to 2) by forwarding them to the active controller. describeTokens serves DescribeDelegationToken (key 41, versions 1 to 3) from the
// image.
//
// Only a client that has authenticated, and not with a token, may send these requests. Other clients get DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
// (KIP-48, KafkaApis.allowTokenRequests).
func (h *Handlers) tokenRequest(ctx context.Context, c *call) (listener.Response, error) {
	if !c.mayUseTokens() {
		return listener.Reply(c.rejectToken()), nil
	}
	return h.forward(ctx, c)
}

// rejectToken returns the DELEGATION_TOKEN_REQUEST_NOT_ALLOWED response. It contains the requester and the owner, and -1 for all timestamps.
func (c *call) rejectToken() kmsg.Response {
	resp := c.failure(errcode.DelegationTokenRequestNotAllowed.Err())
	switch a := resp.(type) {
	case *kmsg.CreateDelegationTokenResponse:
		a.PrincipalType, a.PrincipalName, _ = strings.Cut(describe.TokenOwner(c.Principal.String(), c.Body.(*kmsg.CreateDelegationTokenRequest)), ":")
		a.TokenRequesterPrincipalType, a.TokenRequesterPrincipalName = c.Principal.Type, c.Principal.Name
		a.IssueTimestamp, a.ExpiryTimestamp, a.MaxTimestamp = -1, -1, -1
	case *kmsg.RenewDelegationTokenResponse:
		a.ExpiryTimestamp = -1
	case *kmsg.ExpireDelegationTokenResponse:
		a.ExpiryTimestamp = -1
	}
	return resp
}

func (h *Handlers) describeTokens(_ context.Context, c *call) (listener.Response, error) {
	if !c.mayUseTokens() {
		return listener.Reply(c.failure(errcode.DelegationTokenRequestNotAllowed.Err())), nil
	}
	reader := describe.TokenReader{Principal: c.Principal.String(), May: c.may}
	return listener.Reply(describe.DelegationTokens(c.image, h.cfg.TokenSecret, reader, c.Body.(*kmsg.DescribeDelegationTokenRequest))), nil
}

func (c *call) mayUseTokens() bool {
	return !c.Principal.TokenAuthenticated && c.Principal != protocol.Anonymous
}
