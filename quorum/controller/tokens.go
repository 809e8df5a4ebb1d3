package controller

import (
	"cmp"
	"crypto/hmac"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/fair"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/zkmode"
	"kvorum/protocol/errcode"
)

// noTokenTime is the timestamp in the response to a rejected request.
const noTokenTime = -1

const (
	// maxTokens limits the delegation tokens of a cluster, because every node holds them in memory and creating one needs no ACL.
	maxTokens = 100_000
	// tokenUnitBytes is the size of the principals in a token for which it counts as one more token.
	tokenUnitBytes = 1 << 10
)

// tokenUnits returns how much a token counts toward maxTokens.
func tokenUnits(owner string, renewers []string) int {
	const renewerOverhead = 32
	size := len(owner)
	for _, r := range renewers {
		size += renewerOverhead + len(r)
	}
	return 1 + size/tokenUnitBytes
}

// tokenFits reports whether a new token is within its requester's share of maxTokens.
func tokenFits(im *image.Image, token *record.DelegationTokenRecord) bool {
	var usage fair.Usage
	for t := range im.DelegationTokens() {
		units := tokenUnits(t.Owner, t.Renewers)
		if usage.Total += units; t.Requester == token.Requester {
			usage.Held += units
		}
	}
	size := tokenUnits(token.Owner, token.Renewers)
	if usage.Total+size > maxTokens && usage.Allows(size, maxTokens) { // Only now does the result depend on the number of requesters.
		requesters := map[string]bool{token.Requester: true}
		for t := range im.DelegationTokens() {
			requesters[t.Requester] = true
		}
		usage.Others = len(requesters) - 1
	}
	return usage.Allows(size, maxTokens)
}

// tokensEnabled applies the checks that every delegation token request must pass first (DelegationTokenControlManager).
func tokensEnabled(in Input) *errcode.Error {
	switch {
	case !in.Caller.MayUseTokens:
		return codeOnlyError(errcode.DelegationTokenRequestNotAllowed)
	case in.Settings.DelegationTokenSecret == nil:
		return codeOnlyError(errcode.DelegationTokenAuthDisabled)
	case in.Image.MetadataVersion().Before(image.MV36IV2):
		return codeOnlyError(errcode.UnsupportedVersion)
	}
	return nil
}

// CreateDelegationToken handles a CreateDelegationToken request (key 38, versions 1 to 3). Any principal may create a token for itself (KIP-48,
// KIP-373).
func CreateDelegationToken(in Input, req *kmsg.CreateDelegationTokenRequest) (Decision, *kmsg.CreateDelegationTokenResponse) {
	res := req.ResponseKind().(*kmsg.CreateDelegationTokenResponse)
	owner := describe.TokenOwner(in.Caller.Principal, req)
	res.PrincipalType, res.PrincipalName = splitPrincipal(owner)
	res.TokenRequesterPrincipalType, res.TokenRequesterPrincipalName = splitPrincipal(in.Caller.Principal)
	res.IssueTimestamp, res.ExpiryTimestamp, res.MaxTimestamp = noTokenTime, noTokenTime, noTokenTime
	res.HMAC = []byte{}
	token, err := newToken(in, owner, req)
	if err != nil {
		res.ErrorCode = int16(err.Code)
		return Decision{}, res
	}
	res.IssueTimestamp, res.ExpiryTimestamp, res.MaxTimestamp = token.IssueTimestamp, token.ExpirationTimestamp, token.MaxTimestamp
	res.TokenID, res.HMAC = token.TokenID, image.TokenHMAC(in.Settings.DelegationTokenSecret, token.TokenID)
	return Decision{Records: []record.Message{message(token)}, Atomic: true}, res
}

// newToken returns the record of a new token for owner, or the reason why it cannot be created.
func newToken(in Input, owner string, req *kmsg.CreateDelegationTokenRequest) (*record.DelegationTokenRecord, *errcode.Error) {
	if !in.Caller.MayUseTokens {
		return nil, codeOnlyError(errcode.DelegationTokenRequestNotAllowed)
	}
	if owner != in.Caller.Principal && !in.Caller.authorized(opCreateTokens, resourceUser, owner) {
		return nil, codeOnlyError(errcode.DelegationTokenAuthorizationFailed)
	}
	if err := tokensEnabled(in); err != nil {
		return nil, err
	}
	if owner != in.Caller.Principal && !strings.HasPrefix(owner, "User:") { // a client that authenticates with the token would act as the user of that name
		return nil, codeOnlyError(errcode.InvalidPrincipalType)
	}
	token := &record.DelegationTokenRecord{Owner: owner, Requester: in.Caller.Principal, IssueTimestamp: in.WallMs()}
	for _, r := range req.Renewers {
		if r.PrincipalType != "User" {
			return nil, codeOnlyError(errcode.InvalidPrincipalType)
		}
		token.Renewers = append(token.Renewers, r.PrincipalType+":"+r.PrincipalName)
	}
	principals := append([]string{token.Owner, token.Requester}, token.Renewers...)
	if err := in.untilFinalized(errcode.InvalidRequest, "create this token", zkmode.CheckToken(principals)); err != nil {
		return nil, err
	}
	if !tokenFits(in.Image, token) {
		return nil, codeOnlyError(errcode.PolicyViolation)
	}
	life := in.Settings.DelegationTokenMaxMs
	if req.MaxLifetimeMillis > 0 {
		life = min(life, req.MaxLifetimeMillis)
	}
	token.MaxTimestamp = addMs(in.WallMs(), life)
	token.ExpirationTimestamp = min(token.MaxTimestamp, addMs(in.WallMs(), in.Settings.DelegationTokenExpiryMs))
	token.TokenID = randomUUID(in.Rand).String()
	return token, nil
}

// addMs adds a duration to a time, saturating instead of overflowing.
func addMs(now, duration int64) int64 {
	if duration > 0 && now > math.MaxInt64-duration {
		return math.MaxInt64
	}
	return now + duration
}

// RenewDelegationToken handles a RenewDelegationToken request (key 39, versions 1 and 2).
func RenewDelegationToken(in Input, req *kmsg.RenewDelegationTokenRequest) (Decision, *kmsg.RenewDelegationTokenResponse) {
	res := req.ResponseKind().(*kmsg.RenewDelegationTokenResponse)
	res.ExpiryTimestamp = noTokenTime
	token, err := findToken(in, req.HMAC)
	switch {
	case err != nil:
	case tokenExpired(token, in.WallMs()):
		err = codeOnlyError(errcode.DelegationTokenExpired)
	case !token.RenewedBy(in.Caller.Principal):
		err = codeOnlyError(errcode.DelegationTokenOwnerMismatch)
	}
	if err != nil {
		res.ErrorCode = int16(err.Code)
		return Decision{}, res
	}
	life := in.Settings.DelegationTokenExpiryMs
	if req.RenewTimeMillis > 0 {
		life = min(life, req.RenewTimeMillis)
	}
	res.ExpiryTimestamp = min(token.MaxTimestamp, addMs(in.WallMs(), life))
	return Decision{Records: []record.Message{tokenWithExpiry(token, res.ExpiryTimestamp)}, Atomic: true}, res
}

// ExpireDelegationToken handles an ExpireDelegationToken request (key 40, versions 1 and 2). A negative period removes the token. Any other period
// sets its expiry time.
func ExpireDelegationToken(in Input, req *kmsg.ExpireDelegationTokenRequest) (Decision, *kmsg.ExpireDelegationTokenResponse) {
	res := req.ResponseKind().(*kmsg.ExpireDelegationTokenResponse)
	res.ExpiryTimestamp = noTokenTime
	token, err := findToken(in, req.HMAC)
	switch {
	case err != nil:
	case !token.RenewedBy(in.Caller.Principal):
		err = codeOnlyError(errcode.DelegationTokenOwnerMismatch)
	case req.ExpiryPeriodMillis >= 0 && tokenExpired(token, in.WallMs()):
		err = codeOnlyError(errcode.DelegationTokenExpired)
	}
	if err != nil {
		res.ErrorCode = int16(err.Code)
		return Decision{}, res
	}
	if req.ExpiryPeriodMillis < 0 {
		res.ExpiryTimestamp = in.WallMs()
		return Decision{Records: []record.Message{tokenRemoval(token)}, Atomic: true}, res
	}
	res.ExpiryTimestamp = min(token.MaxTimestamp, addMs(in.WallMs(), req.ExpiryPeriodMillis))
	return Decision{Records: []record.Message{tokenWithExpiry(token, res.ExpiryTimestamp)}, Atomic: true}, res
}

// findToken returns the token with the given HMAC, by comparing it with the HMAC of every token. The HMACs are cached because deriving them for each
// request would block the event loop for 40 ms with 10,000 tokens, and any authenticated client can create tokens and send such requests.
func findToken(in Input, mac []byte) (*image.DelegationToken, *errcode.Error) {
	if err := tokensEnabled(in); err != nil {
		return nil, err
	}
	for token := range in.Image.DelegationTokens() {
		if hmac.Equal(mac, in.Memo.tokenHMAC(in.Settings.DelegationTokenSecret, token.TokenID)) {
			return token, nil
		}
	}
	return nil, codeOnlyError(errcode.DelegationTokenNotFound)
}

func tokenExpired(token *image.DelegationToken, nowMs int64) bool {
	return token.MaxTimestamp < nowMs || token.ExpirationTimestamp < nowMs
}

// tokenWithExpiry returns a record that rewrites a token with a new expiry time.
func tokenWithExpiry(t *image.DelegationToken, expiryMs int64) record.Message {
	return message(&record.DelegationTokenRecord{
		Owner: t.Owner, Requester: t.Requester, Renewers: t.Renewers, TokenID: t.TokenID,
		IssueTimestamp: t.IssueTimestamp, MaxTimestamp: t.MaxTimestamp, ExpirationTimestamp: expiryMs,
	})
}

func tokenRemoval(t *image.DelegationToken) record.Message {
	return message(&record.RemoveDelegationTokenRecord{TokenID: t.TokenID})
}

// ExpireTokens removes the expired tokens. The event loop calls it periodically (delegation.token.expiry.check.interval.ms). Until an expired token
// is removed, it is rejected when it is used.
func ExpireTokens(in Input) Decision {
	var d Decision
	for token := range in.Image.DelegationTokens() {
		if tokenExpired(token, min(cmp.Or(in.PeerWallMs, in.NowMs), in.WallMs())) { // One wrong clock must not remove a token.
			d.Records = append(d.Records, tokenRemoval(token))
		}
	}
	return d
}

// splitPrincipal splits "Type:name" into its two parts.
func splitPrincipal(principal string) (kind, name string) {
	kind, name, _ = strings.Cut(principal, ":")
	return kind, name
}
