// Package guardrail defines guardrails, which are named rules that constrain topics, and evaluates them against a metadata image. The active
// controller checks each request with a Checker. Describe lists the rules and reports existing violations, outside of the controller's event loop.
// docs/internals/formats/guardrails.md describes the stored entries.
//
//kvorum:pure
package guardrail

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The limits of a rule set. They bound the work that a request causes on the controller's event loop.
const (
	// MaxRules is the maximum number of rules in a cluster.
	MaxRules = 100
	// maxListItems limits each list of a rule: its patterns, its configs, and the allowed values of a config.
	maxListItems = 32
	// maxTextBytes limits a pattern, an allowed value and the description.
	maxTextBytes = 256
	// maxRuleBytes limits the stored form of a rule. Apache Kafka brokers cannot read a config value of more than 32,767 bytes.
	maxRuleBytes = 16 << 10
)

// Mode determines what happens to a request that violates a rule.
type Mode string

// The modes of a rule.
const (
	Enforce Mode = "enforce" // reject the request with POLICY_VIOLATION
	Warn    Mode = "warn"    // accept the request, and log and count the violation
)

// Rule is a guardrail. It applies to a request if it selects both the topic and the principal that sends the request. A constraint with a zero value
// does not apply.
//
// Package admin exposes Rule, Allowed and Mode through package declared, so their names, fields and JSON tags must remain compatible.
type Rule struct {
	Name string `json:"name,omitempty"`
	// Description is shown to clients whose requests the rule rejects.
	Description string `json:"description,omitempty"`
	// Mode is Enforce if empty.
	Mode Mode `json:"mode,omitempty"`

	// Topics and Principals select what the rule applies to, and select everything if they are empty. In a pattern, * matches any characters.
	Topics           []string `json:"topics,omitempty"`
	ExceptTopics     []string `json:"except_topics,omitempty"`
	Principals       []string `json:"principals,omitempty"`
	ExceptPrincipals []string `json:"except_principals,omitempty"`

	// AllowedNames are the patterns of which the name of a new topic must match one. {user} stands for the name of the principal. A pattern between
	// slashes is a regular expression that must match the whole name.
	AllowedNames         []string `json:"allowed_names,omitempty"`
	MinReplicationFactor int      `json:"min_replication_factor,omitempty"`
	MinInsyncReplicas    int      `json:"min_insync_replicas,omitempty"`
	MaxPartitions        int      `json:"max_partitions,omitempty"`
	// MaxPartitionsPerPrincipal limits the total partition count of the selected topics that one principal owns.
	MaxPartitionsPerPrincipal int `json:"max_partitions_per_principal,omitempty"`
	// Configs constrains the effective values of topic configs, which include inherited defaults.
	Configs         map[string]Allowed `json:"configs,omitempty"`
	ProtectDeletion bool               `json:"protect_deletion,omitempty"`
}

// Allowed is the set of values that a config may have: either an inclusive range with at least one bound, or a list of values. For the retention
// configs, -1 means unlimited and is greater than every other value.
type Allowed struct {
	Min    json.Number `json:"min,omitempty"`
	Max    json.Number `json:"max,omitempty"`
	Values []string    `json:"values,omitempty"`
}

// String describes the values, such as "at least 2" or "compact or delete".
func (a Allowed) String() string {
	switch {
	case len(a.Values) > 0:
		values := slices.Clone(a.Values)
		for i, v := range values {
			values[i] = cmp.Or(v, `""`)
		}
		return strings.Join(values, " or ")
	case a.Max == "":
		return "at least " + string(a.Min)
	case a.Min == "":
		return "at most " + string(a.Max)
	}
	return string(a.Min) + " to " + string(a.Max)
}

var ruleName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,63}$`)

// Normalize validates a rule and returns it in the form in which a cluster stores it, so that equal rules compare as equal.
func Normalize(r Rule) (Rule, error) {
	c, err := compile(r)
	if err != nil {
		return Rule{}, err
	}
	return c.Rule, nil
}

// compiled is a valid, normalized rule that is ready for evaluation.
type compiled struct {
	Rule
	topics, exceptTopics, principals, exceptPrincipals globs

	names   []namePattern
	configs []configConstraint // includes MinInsyncReplicas
}

func compile(r Rule) (*compiled, error) {
	if !ruleName.MatchString(r.Name) {
		return nil, fmt.Errorf("invalid guardrail name %q: use up to 64 letters, digits, '.', '_' and '-', starting with a letter or digit", shorten(r.Name))
	}
	c := &compiled{Rule: r}
	c.Mode = cmp.Or(c.Mode, Enforce)
	for _, step := range []func() error{c.checkScalars, c.compileSelectors, c.compileNames, c.compileConfigs, c.checkWhole} {
		if err := step(); err != nil {
			return nil, fmt.Errorf("invalid guardrail %s: %w", r.Name, err)
		}
	}
	return c, nil
}

func (c *compiled) checkScalars() error {
	if c.Mode != Enforce && c.Mode != Warn {
		return fmt.Errorf("mode %q must be %s or %s", shorten(string(c.Mode)), Enforce, Warn)
	}
	if min(c.MinReplicationFactor, c.MinInsyncReplicas, c.MaxPartitions, c.MaxPartitionsPerPrincipal) < 0 {
		return errors.New("a replica or partition limit must not be negative")
	}
	return checkText("the description", c.Description)
}

func (c *compiled) checkWhole() error {
	if len(c.names)+len(c.configs) == 0 && max(c.MinReplicationFactor, c.MaxPartitions, c.MaxPartitionsPerPrincipal) == 0 && !c.ProtectDeletion {
		return errors.New("it has no constraint: set allowed names, a replica or partition limit, allowed configs or deletion protection")
	}
	if size := len(encode(c.Rule)); size > maxRuleBytes {
		return fmt.Errorf("its size of %d bytes exceeds the limit of %d: split it into several guardrails", size, maxRuleBytes)
	}
	return nil
}

// checkText validates text that appears in error messages and logs.
func checkText(what, text string) error {
	switch {
	case len(text) > maxTextBytes:
		return fmt.Errorf("%s is longer than %d bytes", what, maxTextBytes)
	case !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl):
		return fmt.Errorf("%s must be a single line of UTF-8 text without control characters", what)
	}
	return nil
}

// needsOwners reports whether the rule can be evaluated for an existing topic only if the owner of the topic is known.
func (c *compiled) needsOwners() bool {
	return c.MaxPartitionsPerPrincipal > 0 || len(c.principals)+len(c.exceptPrincipals) > 0 || c.namesDependOnUser()
}

func (c *compiled) selectsPrincipal(principal string) bool {
	return (len(c.principals) == 0 || c.principals.match(principal)) && !c.exceptPrincipals.match(principal)
}

func (c *compiled) selectsTopic(name string) bool {
	return (len(c.topics) == 0 || c.topics.match(name)) && !c.exceptTopics.match(name)
}

// Field is one field of a rule, formatted for people.
type Field struct{ Name, Value string }

// Fields lists the fields that are set in a rule, except for its name. They have the names that they have in JSON.
func Fields(r Rule) []Field {
	var fields []Field
	add := func(name, value string) {
		if value != "" && value != "0" && value != "false" {
			fields = append(fields, Field{name, value})
		}
	}
	add("description", r.Description)
	add("mode", string(r.Mode))
	add("topics", strings.Join(r.Topics, ", "))
	add("except_topics", strings.Join(r.ExceptTopics, ", "))
	add("principals", strings.Join(r.Principals, ", "))
	add("except_principals", strings.Join(r.ExceptPrincipals, ", "))
	add("allowed_names", strings.Join(r.AllowedNames, " or "))
	add("min_replication_factor", fmt.Sprint(r.MinReplicationFactor))
	add("min_insync_replicas", fmt.Sprint(r.MinInsyncReplicas))
	add("max_partitions", fmt.Sprint(r.MaxPartitions))
	add("max_partitions_per_principal", fmt.Sprint(r.MaxPartitionsPerPrincipal))
	for _, key := range slices.Sorted(maps.Keys(r.Configs)) {
		fields = append(fields, Field{key, r.Configs[key].String()})
	}
	add("protect_deletion", fmt.Sprint(r.ProtectDeletion))
	return fields
}

// Equal reports whether two normalized rules are the same.
func Equal(a, b Rule) bool { return encode(a) == encode(b) }
