package security

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
)

// Token is a delegation token. A client that authenticates with it acts as the token's owner.
type Token struct {
	ID        string    `json:"token_id"`
	Owner     string    `json:"owner"`
	Requester string    `json:"requester"`
	Renewers  []string  `json:"renewers,omitempty"`
	Issued    time.Time `json:"issued"`
	// Expires is when the token expires unless it is renewed. Ends is the limit for renewals.
	Expires time.Time `json:"expires"`
	Ends    time.Time `json:"ends"`
	// HMAC is the token's secret. Its base64 encoding is the SASL password for ID.
	HMAC []byte `json:"-"`
}

// NewToken holds the options for CreateToken. An empty Owner means the caller. Life is the token's maximum lifetime; 0 means the longest that the
// cluster allows.
type NewToken struct {
	Owner    string
	Renewers []string
	Life     time.Duration
}

// CreateToken creates a delegation token.
func CreateToken(ctx context.Context, cl connection.Cluster, n NewToken) (Token, error) {
	c := conn.Of(cl)
	req := kadm.CreateDelegationToken{MaxLifetime: -time.Millisecond}
	if n.Life > 0 {
		req.MaxLifetime = n.Life
	}
	if n.Owner != "" {
		owner := principalOf(n.Owner)
		req.Owner = &owner
	}
	for _, r := range n.Renewers {
		req.Renewers = append(req.Renewers, principalOf(r))
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	created, err := c.Admin.CreateDelegationToken(ctx, req)
	if err != nil {
		return Token{}, tokenError("create a delegation token", err)
	}
	return tokenOf(created), nil
}

// Tokens returns the delegation tokens that the caller may describe. If owners are given, it returns only their tokens.
func Tokens(ctx context.Context, cl connection.Cluster, owners ...string) ([]Token, error) {
	c := conn.Of(cl)
	var wanted []kadm.Principal
	for _, o := range owners {
		wanted = append(wanted, principalOf(o))
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	found, err := c.Admin.DescribeDelegationTokens(ctx, wanted...)
	if err != nil {
		return nil, tokenError("list delegation tokens", err)
	}
	tokens := []Token{}
	for _, t := range found {
		tokens = append(tokens, tokenOf(t))
	}
	return tokens, nil
}

// RenewToken renews a token for the given period, or for the cluster's default period if by is 0. It returns the new expiry time.
func RenewToken(ctx context.Context, cl connection.Cluster, id string, by time.Duration) (time.Time, error) {
	c := conn.Of(cl)
	return changeToken(ctx, c, "renew", id, by, c.Admin.RenewDelegationToken)
}

// ExpireToken expires a token after the given period, or immediately if after is 0. It returns the new expiry time.
func ExpireToken(ctx context.Context, cl connection.Cluster, id string, after time.Duration) (time.Time, error) {
	c := conn.Of(cl)
	return changeToken(ctx, c, "expire", id, after, c.Admin.ExpireDelegationToken)
}

// changeToken looks up a token's HMAC and passes it to change, because Kafka identifies the token to change only by its HMAC.
func changeToken(ctx context.Context, c *conn.Cluster, verb, id string, by time.Duration,
	change func(context.Context, []byte, time.Duration) (time.Time, error),
) (time.Time, error) {
	tokens, err := Tokens(ctx, c)
	if err != nil {
		return time.Time{}, err
	}
	if by == 0 {
		by = -time.Millisecond
	}
	for _, t := range tokens {
		if t.ID != id {
			continue
		}
		ctx, cancel := c.Within(ctx)
		defer cancel()
		until, err := change(ctx, t.HMAC, by)
		if err != nil {
			return time.Time{}, tokenError(verb+" delegation token "+id, err)
		}
		return until, nil
	}
	return time.Time{}, advice.Errorf(advice.ListTokens, "%s delegation token %s: token not found, or you are not authorized to describe it", verb, id)
}

// tokenError adds the cause and the fix to delegation token errors.
func tokenError(what string, err error) error {
	switch {
	case errors.Is(err, kerr.DelegationTokenAuthDisabled):
		err = brokererror.FromBroker(kerr.DelegationTokenAuthDisabled,
			"delegation tokens are disabled: set delegation.token.secret.key to the same value on all nodes", err)
	case errors.Is(err, kerr.DelegationTokenRequestNotAllowed):
		err = brokererror.FromBroker(kerr.DelegationTokenRequestNotAllowed,
			"this request requires authentication with a password or a certificate, not with a token", err)
	case errors.Is(err, kerr.PolicyViolation):
		err = brokererror.FromBroker(kerr.PolicyViolation,
			"the cluster has reached its limit of delegation tokens: expire the tokens that are no longer in use", err)
	case errors.Is(err, kerr.DelegationTokenOwnerMismatch):
		err = brokererror.FromBroker(kerr.DelegationTokenOwnerMismatch,
			"only the token's owner and renewers may do this, not even super users: authenticate as the owner or a renewer", err)
	}
	return fmt.Errorf("%s: %w", what, err)
}

func tokenOf(t kadm.DelegationToken) Token {
	out := Token{
		ID: t.TokenID, Owner: principalText(t.Owner), Requester: principalText(t.TokenRequesterPrincipal),
		Issued: t.IssueTimestamp, Expires: t.ExpiryTimestamp, Ends: t.MaxTimestamp, HMAC: t.HMAC,
	}
	for _, r := range t.Renewers {
		out.Renewers = append(out.Renewers, principalText(r))
	}
	return out
}

func principalOf(text string) kadm.Principal {
	kind, name, _ := strings.Cut(text, ":")
	return kadm.Principal{Type: kind, Name: name}
}

func principalText(p kadm.Principal) string { return p.Type + ":" + p.Name }
