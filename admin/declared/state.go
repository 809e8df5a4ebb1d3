package declared

import "kvorum/metadatalog/guardrail"

// State is the part of a cluster's current state that a plan needs (see Desired.Needs).
type State struct {
	Topics map[string]TopicState
	// TopicDefaults are the values of RetentionConfigs for a topic that does not override them. A missing key is unknown.
	TopicDefaults map[string]string
	Users         map[string][]Credential
	// ComparedPasswords holds the result for each existing user whose declared password is available.
	ComparedPasswords map[string]PasswordState
	ACLs              []ACL
	// NoAuthorizer is set if the cluster has no authorizer, and therefore no ACLs.
	NoAuthorizer bool
	Quotas       map[QuotaEntity]map[string]float64
	// Guardrails holds the guardrails by name. A nil value is a guardrail that the cluster cannot decode.
	Guardrails map[string]*guardrail.Rule
	// GuardrailsErr is the reason why Guardrails is unknown. It matches errors.ErrUnsupported if the cluster does not support guardrails.
	GuardrailsErr error
	// Asker lists the names under which the cluster may know the calling user. A plan does not prune that user, because it could then no longer
	// authenticate to undo the change.
	Asker []string
}

// TopicState is the current state of a topic.
type TopicState struct {
	Internal bool
	// Mirrored is true for a mirror topic that is not promoted. Neither the topic nor its configs are pruned.
	Mirrored bool
	// Replicas lists the brokers of each partition, preferred leader first.
	Replicas [][]int32
	// Configs are the topic's config overrides.
	Configs map[string]string
}

func (t TopicState) prunable() bool { return !t.Internal && !t.Mirrored }

// PasswordState is the result of comparing a declared password with the cluster.
type PasswordState string

// The results of a comparison.
const (
	PasswordSame    PasswordState = "same"
	PasswordDiffers PasswordState = "differs"
	// PasswordUnknown means that the comparison was impossible. The plan sets the password, because it may differ.
	PasswordUnknown PasswordState = "unknown"
)

// Credential describes a SCRAM credential of a user.
type Credential struct {
	Mechanism  string
	Iterations int
}

// Needs specifies which parts of a cluster's state a plan requires.
type Needs struct {
	Topics, Users, ACLs, Quotas, Guardrails bool
	// Topic reports whether a topic is needed. If it is nil, all topics are needed. The caller may have fewer permissions on the other topics.
	Topic func(name string) bool
}

// Needs returns the parts of the cluster's state that Compare requires for d.
func (d *Desired) Needs() Needs {
	owns := len(d.Owns.Users) > 0
	named := map[string]bool{}
	for _, t := range d.Topics {
		named[t.Name] = true
	}
	return Needs{
		Topics: len(d.Topics)+len(d.Owns.Topics) > 0, Users: len(d.Users) > 0 || owns, ACLs: len(d.ACLs) > 0 || owns, Quotas: len(d.Quotas) > 0 || owns,
		Guardrails: len(d.Guardrails)+len(d.Owns.Guardrails) > 0,
		Topic:      func(name string) bool { return named[name] || ownedTopic(d.Owns.Topics, name) },
	}
}
