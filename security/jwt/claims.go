package jwt

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/config"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/security/sasl"
)

// claims holds the JWT claims of a token by name.
type claims map[string]any

// validateClaims validates the payload of a token whose signature has been verified.
func validateClaims(payload []byte, rules *config.OAuth, now time.Time) (subject string, ends time.Time, err error) {
	var c claims
	if err := jsondoc.Request(maxDocumentBytes).Decode(payload, &c); err != nil {
		return "", ends, fmt.Errorf("payload is not valid JSON: %w", err)
	}
	ends, err = c.expiry(rules.ClockSkew, now)
	if err == nil {
		err = c.checkIssuerAndAudience(rules)
	}
	if err == nil {
		err = c.checkScope(rules.Scope)
	}
	subject, _ = c[rules.Subject].(string)
	if subject = strings.TrimSpace(subject); err == nil && subject == "" {
		err = fmt.Errorf("claim %s, which names the user, is missing or empty (sasl.oauthbearer.sub.claim.name)", rules.Subject)
	}
	return subject, ends, err
}

// expiry checks the time claims and returns when the token expires. A token that has just expired remains valid within the allowed clock skew.
func (c claims) expiry(skew time.Duration, now time.Time) (ends time.Time, err error) {
	ends, ok := c.time("exp")
	if !ok {
		return ends, errors.New("missing expiration time (exp)")
	}
	if _, ok := c.time("iat"); !ok {
		return ends, errors.New("missing issue time (iat)")
	}
	if begins, ok := c.time("nbf"); ok && begins.After(now.Add(skew)) {
		return ends, fmt.Errorf("not valid before %s (nbf)", begins.Format(time.DateTime))
	}
	if ends.Sub(now) < sasl.MinLifetime {
		ends = ends.Add(skew)
	}
	if ends.Sub(now) < sasl.MinLifetime {
		return ends, fmt.Errorf("expired on %s (exp)", ends.Add(-skew).Format(time.DateTime))
	}
	return ends, nil
}

// maxTimestamp is the latest supported time in a claim, the end of the year 9999, in Unix seconds.
const maxTimestamp = 253402300799

// time returns a claim as a time, and false if it is missing or not a valid time.
func (c claims) time(name string) (time.Time, bool) {
	seconds, ok := c[name].(float64)
	return time.UnixMilli(int64(min(seconds, maxTimestamp) * 1000)).UTC(), ok && seconds >= 0
}

// stringList returns a claim that is either a string or a list of strings.
func (c claims) stringList(name string) []string {
	switch v := c[name].(type) {
	case string:
		return []string{v}
	case []any:
		var all []string
		for _, one := range v {
			text, _ := one.(string)
			all = append(all, text)
		}
		return all
	}
	return nil
}

// checkIssuerAndAudience validates the iss and aud claims.
func (c claims) checkIssuerAndAudience(rules *config.OAuth) error {
	if issuer, _ := c["iss"].(string); rules.Issuer != "" && issuer != rules.Issuer {
		return fmt.Errorf("issuer %.200q (iss) does not match sasl.oauthbearer.expected.issuer", issuer)
	}
	named := c.stringList("aud")
	expected := func(one string) bool { return slices.Contains(rules.Audience, one) }
	if len(rules.Audience) > 0 && !slices.ContainsFunc(named, expected) {
		return fmt.Errorf("audience %.200q (aud) does not match sasl.oauthbearer.expected.audience", named)
	}
	return nil
}

// checkScope rejects a scope with empty or duplicate values.
func (c claims) checkScope(name string) error {
	seen := map[string]bool{}
	for _, part := range c.stringList(name) {
		if part = strings.TrimSpace(part); part == "" || seen[part] {
			return fmt.Errorf("scope claim (%s) has an empty or duplicate value", name)
		}
		seen[part] = true
	}
	return nil
}
