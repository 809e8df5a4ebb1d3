//go:build processes

package responses

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// tokens runs the delegation token scenario. The user alice may create tokens for bob, and mallory has no access to other users' tokens.
func (a *recorder) tokens() {
	created := a.createTokens()
	a.describeTokens()
	a.renewAndExpireToken(created)
	a.as("root")
	a.token("a token for a group", tokenFor("Group", "bob"))
}

// createTokens creates several tokens and returns the token that bob may renew.
func (a *recorder) createTokens() *kmsg.CreateDelegationTokenResponse {
	a.as("root")
	for _, entry := range []string{"User:alice 7 3 User:bob 13", "User:somebody 6 3 * 8", "User:somebody 7 3 * 13"} {
		a.allow(entry)
	}
	a.as("mallory")
	a.until("the ACLs to take effect", 3, func() kmsg.Request { return tokenFor("User", "root") },
		func(r kmsg.Response) bool { return r.(*kmsg.CreateDelegationTokenResponse).ErrorCode == 65 })

	a.as("alice")
	for version := int16(1); version < 3; version++ {
		a.token(fmt.Sprintf("a token of one's own, version %d", version), &kmsg.CreateDelegationTokenRequest{Version: version})
	}
	own := tokenFor("", "")
	own.Renewers = []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "User", PrincipalName: "bob"}}
	created := a.token("a token that another user renews", own).(*kmsg.CreateDelegationTokenResponse)
	a.token("a token for bob", tokenFor("User", "bob"))
	a.token("a token for carol", tokenFor("User", "carol"))
	groups := tokenFor("", "")
	groups.Renewers = []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "Group", PrincipalName: "g"}}
	a.token("a token that a group renews", groups)
	a.as("root")
	a.until("the tokens", 3, func() kmsg.Request { return &kmsg.DescribeDelegationTokenRequest{} },
		func(r kmsg.Response) bool { return len(r.(*kmsg.DescribeDelegationTokenResponse).TokenDetails) == 4 })
	a.waitForAuth(tokenMechanism(created.TokenID, created.HMAC))
	return created
}

func (a *recorder) describeTokens() {
	for _, user := range []string{"alice", "bob", "mallory", "root"} {
		a.as(user)
		a.token("all tokens, to "+user, &kmsg.DescribeDelegationTokenRequest{Version: 3})
		a.token("bob's tokens, to "+user, &kmsg.DescribeDelegationTokenRequest{Version: 3,
			Owners: []kmsg.DescribeDelegationTokenRequestOwner{{PrincipalType: "User", PrincipalName: "bob"}}})
		a.token("nobody's tokens, to "+user, &kmsg.DescribeDelegationTokenRequest{Version: 3, Owners: []kmsg.DescribeDelegationTokenRequestOwner{}})
	}
}

// renewAndExpireToken renews a token, authenticates with it, and expires it.
func (a *recorder) renewAndExpireToken(created *kmsg.CreateDelegationTokenResponse) {
	renew, expire := &kmsg.RenewDelegationTokenRequest{Version: 2, HMAC: created.HMAC, RenewTimeMillis: -1},
		&kmsg.ExpireDelegationTokenRequest{Version: 2, HMAC: created.HMAC, ExpiryPeriodMillis: -1}
	a.as("alice")
	a.until("the controller to know the token", 2, func() kmsg.Request { return renew },
		func(r kmsg.Response) bool { return r.(*kmsg.RenewDelegationTokenResponse).ErrorCode == 0 })
	a.exchange("who has come in by a token", tokenMechanism(created.TokenID, created.HMAC), tokenFor("User", "bob"), renew, expire,
		&kmsg.DescribeDelegationTokenRequest{Version: 3}, describeCluster())
	a.as("")
	a.token("a token without a login", tokenFor("User", "bob"))
	for _, user := range []string{"mallory", "root", "bob"} {
		a.as(user)
		a.token("a token that is renewed by "+user, renew)
	}
	a.as("mallory")
	a.token("a token that is ended by mallory", expire)
	a.as("alice")
	a.token("no token that is renewed", &kmsg.RenewDelegationTokenRequest{Version: 2, HMAC: []byte("x")})
	a.token("no token that is ended", &kmsg.ExpireDelegationTokenRequest{Version: 2, HMAC: []byte("x")})
	a.token("a token that is ended by alice", expire)
	a.until("the token to expire", 2, func() kmsg.Request { return renew },
		func(r kmsg.Response) bool { return r.(*kmsg.RenewDelegationTokenResponse).ErrorCode == 62 })
}

// tokenFor builds a request for a token owned by the given principal, or by the requester if name is empty.
func tokenFor(kind, name string) *kmsg.CreateDelegationTokenRequest {
	req := &kmsg.CreateDelegationTokenRequest{Version: 3, MaxLifetimeMillis: -1}
	if name != "" {
		req.OwnerPrincipalType, req.OwnerPrincipalName = &kind, &name
	}
	return req
}

// token sends a delegation token request and records a summary of the response.
func (a *recorder) token(name string, req kmsg.Request) kmsg.Response {
	a.Helper()
	resp := a.request(req.GetVersion(), func() kmsg.Request { return req })
	a.note(name, []string{summarizeTokenResponse(resp)})
	return resp
}

func summarizeTokenResponse(resp kmsg.Response) string {
	switch r := resp.(type) {
	case *kmsg.CreateDelegationTokenResponse:
		return fmt.Sprintf("error %d, for %s:%s, by %s:%s, to be renewed within %s, ends in %s, %d bytes", r.ErrorCode, r.PrincipalType,
			r.PrincipalName, r.TokenRequesterPrincipalType, r.TokenRequesterPrincipalName, hours(r.ExpiryTimestamp-r.IssueTimestamp),
			hours(r.MaxTimestamp-r.IssueTimestamp), len(r.HMAC))
	case *kmsg.RenewDelegationTokenResponse:
		return fmt.Sprintf("error %d, a time %t", r.ErrorCode, r.ExpiryTimestamp > 0)
	case *kmsg.ExpireDelegationTokenResponse:
		return fmt.Sprintf("error %d, a time %t", r.ErrorCode, r.ExpiryTimestamp > 0)
	case *kmsg.DescribeDelegationTokenResponse:
		var all []string
		for _, t := range r.TokenDetails {
			who := fmt.Sprintf("%s:%s by %s", t.PrincipalType, t.PrincipalName, t.TokenRequesterPrincipalName)
			for _, r := range t.Renewers {
				who += ", renewed by " + r.PrincipalName
			}
			all = append(all, who)
		}
		slices.Sort(all)
		return fmt.Sprintf("error %d [%s]", r.ErrorCode, strings.Join(all, "; "))
	}
	return fmt.Sprintf("a %T", resp)
}
