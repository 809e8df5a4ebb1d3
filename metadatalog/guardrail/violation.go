package guardrail

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// The constraints that a Violation can name, apart from configs.
const (
	constraintName       = "name"
	constraintReplicas   = "replication factor"
	constraintPartitions = "partition count"
	constraintTotal      = "total partition count"
	constraintDeletion   = "deletion"
)

// Violation is a value that a rule does not allow, in a request or in an existing topic.
type Violation struct {
	Rule string `json:"guardrail"`
	Mode Mode   `json:"mode"`
	// Topic is empty if the total partition count of a principal is too high.
	Topic string `json:"topic,omitempty"`
	// Owner is the principal that owns the topic or the partitions, if the violation was found in a report or concerns a total.
	Owner string `json:"owner,omitempty"`
	// Constraint is name, replication factor, partition count, total partition count, deletion, or the name of a config.
	Constraint string `json:"constraint"`
	Value      string `json:"value,omitempty"`
	Allowed    string `json:"allowed,omitempty"`
	// Description is the description of the rule. Reports omit it.
	Description string `json:"description,omitempty"`
}

// Message explains to a client why the violation rejects its request.
func (v Violation) Message() string {
	var text string
	switch v.Constraint {
	case constraintDeletion:
		text = fmt.Sprintf("protects topic %s from deletion", v.Topic)
	case constraintTotal:
		text = fmt.Sprintf("restricts the %s of %s: requested %s, allowed %s", v.Constraint, shorten(v.Owner), v.Value, v.Allowed)
	case constraintName:
		text = fmt.Sprintf("restricts topic names: requested %s, allowed %s", v.Value, v.Allowed)
	case constraintReplicas, constraintPartitions:
		text = fmt.Sprintf("restricts the %s of topic %s: requested %s, allowed %s", v.Constraint, v.Topic, v.Value, v.Allowed)
	default:
		text = fmt.Sprintf("restricts config %s of topic %s: requested %s, allowed %s", v.Constraint, v.Topic, v.Value, v.Allowed)
	}
	if v.Description != "" {
		text += " (" + v.Description + ")"
	}
	return fmt.Sprintf("Guardrail %q %s.", v.Rule, text)
}

var ruleInMessage = regexp.MustCompile(`Guardrail "([\w.-]+)" (?:restricts|protects) `)

// RulesIn returns the names of the rules that an error message reports as violated. Kafka's responses have no other place for the names.
func RulesIn(message string) []string {
	var names []string
	for _, match := range ruleInMessage.FindAllStringSubmatch(message, -1) {
		names = append(names, match[1])
	}
	return names
}

// shorten truncates text from a client or a rule, so that an error message always fits in a response.
func shorten(text string) string {
	const limit = 512
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}

func (c *compiled) violation(topic, constraint, value, allowed string) Violation {
	return Violation{Rule: c.Name, Mode: c.Mode, Topic: topic, Constraint: constraint, Value: value, Allowed: shorten(allowed), Description: c.Description}
}

// Topic is the state of a topic that rules constrain.
type Topic struct {
	Name       string
	Partitions int
	// ReplicationFactor is the lowest replication factor of any partition.
	ReplicationFactor int
	Configs           map[string]string // the overrides
}

// The following methods each append the violations of one constraint to found.

func (c *compiled) checkName(found []Violation, topic, principal string) []Violation {
	if c.allowsName(topic, principal) {
		return found
	}
	return append(found, c.violation(topic, constraintName, topic, forUser(strings.Join(c.AllowedNames, " or "), principal)))
}

func (c *compiled) checkReplicas(found []Violation, topic string, factor int) []Violation {
	if factor >= c.MinReplicationFactor {
		return found
	}
	return append(found, c.violation(topic, constraintReplicas, strconv.Itoa(factor), "at least "+strconv.Itoa(c.MinReplicationFactor)))
}

func (c *compiled) checkPartitions(found []Violation, topic string, count int) []Violation {
	if c.MaxPartitions == 0 || count <= c.MaxPartitions {
		return found
	}
	return append(found, c.violation(topic, constraintPartitions, strconv.Itoa(count), "at most "+strconv.Itoa(c.MaxPartitions)))
}

func (c *compiled) checkTotal(found []Violation, owner string, total int) []Violation {
	if total <= c.MaxPartitionsPerPrincipal {
		return found
	}
	v := c.violation("", constraintTotal, strconv.Itoa(total), "at most "+strconv.Itoa(c.MaxPartitionsPerPrincipal))
	v.Owner = owner
	return append(found, v)
}

// checkConfigs reports each constrained config once, with the first of the defaults under which accepts returns false.
func (c *compiled) checkConfigs(found []Violation, topic string, overrides map[string]string, v *view,
	accepts func(*configConstraint, defaults, setting) bool) []Violation {
	for i := range c.configs {
		constraint := &c.configs[i]
		for _, d := range v.defaults() {
			if s := constraint.effective(overrides, d); !accepts(constraint, d, s) {
				found = append(found, c.violation(topic, constraint.key, constraint.describe(s), constraint.describeAllowed()))
				break
			}
		}
	}
	return found
}

// checkState checks the replication factor, the partition count and the configs of a topic, regardless of its earlier state.
func (c *compiled) checkState(found []Violation, t Topic, v *view) []Violation {
	found = c.checkReplicas(found, t.Name, t.ReplicationFactor)
	found = c.checkPartitions(found, t.Name, t.Partitions)
	return c.checkConfigs(found, t.Name, t.Configs, v, func(constraint *configConstraint, _ defaults, s setting) bool { return constraint.permits(s.Value) })
}
