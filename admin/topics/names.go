package topics

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/internal/bounded/regex"
)

// Names is a list of topic names and patterns. ParseNames creates one.
type Names []topicName

// topicName is a name, or a pattern that must match a whole name.
type topicName struct {
	text    string
	pattern *regexp.Regexp // nil for a name
}

// anyOf holds the wildcards, which are invalid in a topic name: * matches any sequence and ? matches one character.
const anyOf = "*?"

// ParseNames parses topic names and glob patterns with * and ?. If isRegex is set, every word is a regular expression that must match a whole
// name.
func ParseNames(words []string, isRegex bool) (Names, error) {
	names := make(Names, len(words))
	for i, word := range words {
		names[i].text = word
		expression := word
		switch {
		case isRegex:
		case strings.ContainsAny(word, anyOf):
			expression = regex.FromGlob(word)
		default:
			continue
		}
		var err error
		if names[i].pattern, err = regex.Local.CompileWhole(expression); err != nil {
			return nil, fmt.Errorf("pattern %q: %w", word, err)
		}
	}
	return names, nil
}

// Patterns reports whether n contains a pattern.
func (n Names) Patterns() bool {
	return slices.ContainsFunc(n, func(one topicName) bool { return one.pattern != nil })
}

// Select returns the topics that match n. A pattern matches internal topics only if internal is set, but an exact name always matches. If some names or
// patterns match nothing, the error is [failure.Failures].
func (n Names) Select(topics []Topic, internal bool) ([]Topic, error) {
	met := make([]bool, len(n))
	found := []Topic{}
	for _, topic := range topics {
		wanted := false
		for i, one := range n {
			if one.Matches(topic, internal) {
				met[i], wanted = true, true
			}
		}
		if wanted {
			found = append(found, topic)
		}
	}
	failed := failure.Failures{}
	for i, one := range n {
		switch {
		case met[i]:
		case one.pattern == nil:
			failed[one.text] = conn.NoTopic(one.text)
		default:
			failed[one.text] = advice.Errorf(advice.ListTopics, "no topic matches %s", one.text)
		}
	}
	return found, failed.Err()
}

func (one topicName) Matches(topic Topic, internal bool) bool {
	if one.pattern == nil {
		return one.text == topic.Name
	}
	return (internal || !topic.Internal) && one.pattern.MatchString(topic.Name)
}

// Expressions returns a regular expression for each name and pattern.
//
// Unstable: Expressions is exported only for kvorum's own packages.
func Expressions(n Names) []string {
	all := make([]string, len(n))
	for i, one := range n {
		if all[i] = "^" + regexp.QuoteMeta(one.text) + "$"; one.pattern != nil {
			all[i] = one.pattern.String()
		}
	}
	return all
}

// Find returns the cluster's topics that match names, as Names.Select does. Patterns do not match internal topics.
func Find(ctx context.Context, c connection.Cluster, names Names) ([]Topic, error) {
	all, err := List(ctx, c, true)
	if err != nil {
		return nil, err
	}
	return names.Select(all, false)
}
