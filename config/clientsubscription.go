package config

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"kvorum/internal/bounded/regex"
)

// ClientSubscription is a parsed client metrics subscription (KIP-714).
type ClientSubscription struct {
	// Metrics holds the name prefixes of the requested metrics. The entry "*" requests all metrics.
	Metrics  []string
	Interval time.Duration
	// Match maps selectors, such as client_id, to patterns. Each pattern matches only a complete value, and all of them must match.
	Match map[string]*regexp.Regexp
}

// ParseClientSubscription parses the stored configs of a subscription and ignores unknown names. Controllers accept all Java regular expressions,
// because Apache Kafka's brokers may use them. ParseClientSubscription returns an error for those that kvorum's brokers cannot evaluate.
func ParseClientSubscription(configs map[string]string) (ClientSubscription, error) {
	values := map[string]Value{}
	for i := range clientMetricsKeys {
		k := &clientMetricsKeys[i]
		text, ok := configs[k.Name]
		if !ok {
			text = k.Default.Text
		}
		v, err := k.Parse(text)
		if err != nil {
			return ClientSubscription{}, err
		}
		values[k.Name] = v
	}
	s := ClientSubscription{
		Metrics: values["metrics"].List, Interval: time.Duration(max(values["interval.ms"].Int, minIntervalMs)) * time.Millisecond,
		Match: map[string]*regexp.Regexp{},
	}
	for _, pattern := range values["match"].List {
		selector, expr, err := splitMatch(pattern)
		if err != nil {
			return ClientSubscription{}, err
		}
		// As in Apache Kafka, the last pattern for a selector wins.
		if s.Match[selector], err = compileFullMatch(expr); err != nil {
			return ClientSubscription{}, fmt.Errorf("match pattern %q is not valid in RE2 syntax: %w", pattern, err)
		}
	}
	return s, nil
}

// compileFullMatch compiles a Java regular expression so that it matches like Java's Matcher.matches.
func compileFullMatch(expr string) (*regexp.Regexp, error) {
	if combinesClasses(expr) {
		return nil, errors.New("nested character classes and && are not supported")
	}
	return regex.Remote.CompileWhole(expr)
}

// characterClass matches a quoted section, an escape, or a character class. It captures the contents of a class.
var characterClass = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\.|\[(\^?\]?(?:\\.|[^\]\\])*)\]`)

// escapeSequence matches a backslash and the character after it.
var escapeSequence = regexp.MustCompile(`(?s)\\.`)

// combinesClasses reports whether expr has a union or an intersection of character classes. Go compiles both, but reads their operators as literals.
func combinesClasses(expr string) bool {
	for _, m := range characterClass.FindAllStringSubmatch(expr, -1) {
		if members := escapeSequence.ReplaceAllString(m[1], "x"); strings.Contains(members, "[") || strings.Contains(members, "&&") {
			return true
		}
	}
	return false
}
