package declared

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"kvorum/internal/kafka"
)

// Owned lists the names that the files manage. When pruning, Compare deletes the owned resources that exist in the cluster but are not declared.
type Owned struct {
	// Topics are topic names, or prefixes followed by *.
	Topics []string
	// Users are user names, or prefixes followed by *. Owning a user includes its ACLs and quotas, even if the user does not authenticate with SCRAM.
	Users []string
	// Guardrails are guardrail names, or prefixes followed by *.
	Guardrails []string
}

func (r *reader) owns(n *yaml.Node) {
	read := func(what string, to *[]string) field {
		return newField(what, func(n *yaml.Node) {
			for _, item := range r.items(n) {
				text := strings.TrimPrefix(r.text(item, what), "User:")
				if strings.Contains(strings.TrimSuffix(text, "*"), "*") {
					r.errorf(item, "invalid pattern %q: * is allowed only at the end", text)
				}
				*to = append(*to, text)
			}
		})
	}
	r.object(n, "owns", read("topics", &r.out.Owns.Topics), read("users", &r.out.Owns.Users), read("guardrails", &r.out.Owns.Guardrails))
}

// MatchesAny reports whether name matches one of the patterns. A pattern that ends with * matches by prefix.
//
// Unstable: MatchesAny is exported only for kvorum's own packages.
func MatchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		prefix, open := strings.CutSuffix(p, "*")
		return name == p || open && strings.HasPrefix(name, prefix)
	})
}

// ownedTopic is like MatchesAny, but protects topics that applications create for themselves and that no file declares. A Kafka Streams internal topic,
// whose name starts with the application ID, matches only by its exact name. A topic that starts with an underscore, such as the schema registry's
// _schemas, matches only a pattern that also starts with an underscore.
func ownedTopic(patterns []string, topic string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		appInternal := kafka.StreamsTopic.MatchString(topic) || strings.HasPrefix(topic, "_") && !strings.HasPrefix(p, "_")
		return p == topic || !appInternal && MatchesAny([]string{p}, topic)
	})
}
