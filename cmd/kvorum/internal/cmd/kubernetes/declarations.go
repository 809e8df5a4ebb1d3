package kubernetes

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"kvorum/admin/declared"
)

const (
	// declarationsKey is the key of the declarations in their ConfigMap. Errors use it as the file name.
	declarationsKey = "declarations.yaml"
	// adminUser is the user as which the chart's jobs authenticate.
	adminUser = "admin"
)

// readDeclarations parses the data of the chart's ConfigMap. The key "errors" has the mistakes that the template has found.
func readDeclarations(data map[string]string) (*declared.Desired, error) {
	if found := data["errors"]; found != "" {
		return nil, errors.New(found)
	}
	text := data[declarationsKey]
	want, err := declared.Read([]declared.Source{{Name: declarationsKey, Text: text}}, func(string) (string, bool) { return "", false })
	var document yaml.Node
	var mistakes declared.FileErrors
	if yaml.Unmarshal([]byte(text), &document) == nil { // Read has reported a syntax error.
		mistakes = conversions(&document, nil)
	}
	for _, u := range want.Users {
		if u.Name == adminUser {
			mistakes = append(mistakes, declared.Mistake{Place: u.At, Text: "user admin belongs to the chart: remove it, and use security.adminSecret for its password"})
		}
	}
	for _, q := range want.Quotas {
		if q.User == adminUser {
			mistakes = append(mistakes, declared.Mistake{Place: q.At, Text: "a quota for user admin would throttle the chart's jobs: remove it"})
		}
	}
	if len(mistakes) > 0 {
		return nil, mistakes
	}
	// In an unsecured cluster, the command does not authenticate as admin, so the rule that spares the calling user does not apply.
	want.Unmanaged.Users[adminUser] = true
	return want, err
}

var (
	// convertedKey matches what Helm makes of an unquoted key such as on, 2024_01, 010 or 1.10. A quoted key with the same spelling looks the same.
	convertedKey = regexp.MustCompile(`^(true|false|-?[0-9]+(\.[0-9]+)?(e[-+][0-9]+)?)$`)
	// roundNumber matches an integer that Helm cannot have rounded unless it had more than 15 significant digits, as in the chart's _values.tpl.
	roundNumber = regexp.MustCompile(`^-?[0-9]{1,6}0+$`)
)

// conversions reports the names and numbers that Helm may have changed when it parsed the values as YAML 1.1. path holds the keys that lead to n.
func conversions(n *yaml.Node, path []string) (found declared.FileErrors) {
	report := func(at *yaml.Node, format string, args ...any) {
		text := strings.Join(path, ".") + ": " + fmt.Sprintf(format, args...)
		found = append(found, declared.Mistake{Place: declared.Place{File: declarationsKey, Line: at.Line}, Text: text})
	}
	switch {
	case n.Kind == yaml.MappingNode:
		for pair := range slices.Chunk(n.Content, 2) {
			if len(path) == 1 && convertedKey.MatchString(pair[0].Value) {
				report(pair[0], `YAML may have changed the name %s: write the section as a list, with the name in quotes, as in - {name: "NAME"}`, pair[0].Value)
			}
			found = append(found, conversions(pair[1], append(slices.Clip(path), pair[0].Value))...)
		}
	case n.Kind != yaml.ScalarNode:
		for _, item := range n.Content {
			found = append(found, conversions(item, path)...)
		}
	case len(path) == 0 || n.ShortTag() == "!!str" || n.ShortTag() == "!!null":
	case slices.Contains([]string{"name", "user", "client", "topics", "users", "guardrails"}, path[len(path)-1]):
		report(n, "YAML reads a name as the boolean or number %s: put the name in quotes", n.Value)
	default:
		number, err := strconv.ParseFloat(n.Value, 64)
		if size := math.Abs(number); err == nil && size >= 1<<53 && (size >= 1<<63 || !roundNumber.MatchString(n.Value)) {
			report(n, "Helm rounds integers of this size: put the value in quotes")
		}
	}
	return found
}

// forRollback returns the declarations without the partition counts that a later revision has raised, because Kafka cannot remove partitions.
func forRollback(want *declared.Desired, have *declared.State) *declared.Desired {
	possible := *want
	possible.Topics = slices.Clone(want.Topics)
	for i, t := range possible.Topics {
		if t.Partitions < len(have.Topics[t.Name].Replicas) {
			possible.Topics[i].Partitions = 0
		}
	}
	return &possible
}

// keepUndeclaredTopics removes the pruned topics from a plan, and returns their names. Helm drops a key without a value, such as a bare `orders:`, so a
// topic's absence from the values does not show that the operator wants it deleted.
func keepUndeclaredTopics(plan *declared.Plan, want *declared.Desired) (kept []string) {
	plan.Topics = slices.DeleteFunc(plan.Topics, func(change declared.TopicChange) bool {
		undeclared := !slices.ContainsFunc(want.Topics, func(t declared.Topic) bool { return t.Name == change.Name })
		if undeclared {
			kept = append(kept, change.Name)
		}
		return undeclared
	})
	return kept
}
