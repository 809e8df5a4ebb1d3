package config

import (
	"errors"
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"kvorum/config/configdef"
	"kvorum/internal/bounded/regex"
)

// The valid range of interval.ms (ClientMetricsConfigs).
const (
	minIntervalMs = 100
	maxIntervalMs = 3_600_000
)

// matchParams lists the client attributes that a subscription can match on.
var matchParams = []string{
	"client_instance_id", "client_id", "client_software_name",
	"client_software_version", "client_source_address", "client_source_port",
}

// ClientMatchSelectors returns the client attributes that a subscription can match on.
func ClientMatchSelectors() []string { return slices.Clone(matchParams) }

// ValidateClientMetrics checks the proposed configs of the named client metrics subscription (ClientMetricsConfigs.validate).
func ValidateClientMetrics(name string, proposed map[string]string) error {
	if name == "" {
		return &Error{Kind: InvalidRequest, Text: "Subscription name can't be empty"}
	}
	for _, key := range slices.Sorted(maps.Keys(proposed)) {
		if clientMetricsIndex[key] == nil {
			return &Error{Kind: InvalidRequest, Text: "Unknown client metrics configuration: " + key}
		}
	}
	for i := range clientMetricsKeys {
		k := &clientMetricsKeys[i]
		text, ok := proposed[k.Name]
		if !ok {
			continue
		}
		v, err := k.Parse(text)
		if err != nil {
			return err
		}
		if k.Name == "interval.ms" && (v.Int < minIntervalMs || v.Int > maxIntervalMs) {
			return &Error{Kind: InvalidRequest, Text: "Invalid value " + v.String() +
				" for interval.ms, interval must be between 100 and 3600000 (1 hour)"}
		}
		if k.Name == "match" {
			if err := checkMatch(v.List); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkMatch(patterns []string) error {
	for _, pattern := range patterns {
		if _, _, err := splitMatch(pattern); err != nil {
			return err
		}
	}
	return nil
}

// splitMatch validates one selector=regex pair and returns its parts.
func splitMatch(pattern string) (selector, expr string, err error) {
	// Java's String.split drops trailing empty strings.
	if parts := strings.Split(strings.TrimRight(pattern, "="), "="); len(parts) == 2 {
		selector, expr = strings.TrimFunc(parts[0], configdef.IsJavaSpace), strings.TrimFunc(parts[1], configdef.IsJavaSpace)
	}
	if !slices.Contains(matchParams, selector) || !validPattern(expr) {
		return "", "", invalid("Illegal client matching pattern: %s", pattern)
	}
	return selector, expr, nil
}

// validBraceUse matches the constructs in which Java allows an opening brace: escapes, character classes and well-formed repetition counts.
var validBraceUse = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pPxN]\{[^}]*\}|\\k<[^>]*>|\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\{[0-9]+(?:,[0-9]*)?\}`)

// validPattern reports whether s is valid as a Java regular expression, which is how Apache Kafka's brokers interpret it. It accepts patterns that Go
// cannot compile only because they use Java features: lookaround, backreferences, possessive quantifiers and large repetition counts.
func validPattern(s string) bool {
	if strings.ContainsRune(validBraceUse.ReplaceAllString(s, ""), '{') {
		return false // Go treats a stray brace as a literal, but Java rejects it
	}
	_, err := regex.Remote.Parse(s)
	var bad *syntax.Error
	if !errors.As(err, &bad) {
		return err == nil
	}
	switch bad.Code {
	case syntax.ErrInvalidPerlOp, syntax.ErrInvalidEscape, syntax.ErrInvalidRepeatSize:
		return true
	case syntax.ErrInvalidRepeatOp:
		return strings.HasSuffix(bad.Expr, "+")
	default:
		return false
	}
}
