package jwt

import (
	"encoding/base64"
	"strings"

	"kvorum/internal/bounded/jsondoc"
)

// UnverifiedSubject returns the sub claim of a token, or "" if the token is not a JWT. The result can be trusted only after a broker has accepted the token.
func UnverifiedSubject(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	var c claims
	if err != nil || jsondoc.Request(len(token)).Decode(payload, &c) != nil {
		return ""
	}
	subject, _ := c["sub"].(string)
	return subject
}
