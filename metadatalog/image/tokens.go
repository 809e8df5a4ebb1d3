package image

import (
	"crypto/hmac"
	"crypto/sha512"
	"slices"
)

// TokenHMAC returns the password of a delegation token: the HMAC-SHA512 of its ID, keyed with the cluster's secret. It is derived when needed and
// never stored.
func TokenHMAC(secret []byte, tokenID string) []byte {
	h := hmac.New(sha512.New, secret)
	h.Write([]byte(tokenID))
	return h.Sum(nil)
}

// RenewedBy reports whether a principal may renew or expire the token.
func (t *DelegationToken) RenewedBy(principal string) bool {
	return t.Owner == principal || slices.Contains(t.Renewers, principal)
}
