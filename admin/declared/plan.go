package declared

import (
	"maps"
	"slices"
)

// Action is what a plan does to a resource.
type Action string

// The actions of a plan.
const (
	Create Action = "create"
	Change Action = "change"
	Delete Action = "delete"
)

// Plan lists the changes that bring a cluster to the desired state. It omits resources that are already up to date.
type Plan struct {
	Topics []TopicChange `json:"topics"`
	Users  []UserChange  `json:"users"`
	ACLs   []ACLChange   `json:"acls"`
	Quotas []QuotaChange `json:"quotas"`
	// Guardrails take effect before the changes to topics, except that new topics are created before new guardrails.
	Guardrails []GuardrailChange `json:"guardrails,omitempty"`
	// Kept is the number of additional changes that pruning would make to owned but undeclared resources.
	Kept int `json:"kept,omitempty"`
	// Uncompared lists the existing users whose declared passwords were not available, and may therefore differ.
	Uncompared []string `json:"uncompared_passwords,omitempty"`
	// Spared is the calling user, if the files own that user but do not declare it. The user is not pruned, and neither are its ACLs and quotas.
	Spared string `json:"spared,omitempty"`
}

// Empty reports whether the plan has no changes.
func (p *Plan) Empty() bool { return p.size() == 0 }

func (p *Plan) size() int {
	return len(p.Topics) + len(p.Users) + len(p.ACLs) + len(p.Quotas) + len(p.Guardrails)
}

// Count returns the number of resources that the plan creates, changes and deletes.
func (p *Plan) Count() map[Action]int {
	n := map[Action]int{}
	for _, c := range p.Topics {
		n[c.Action]++
	}
	for _, c := range p.Users {
		n[c.Action]++
	}
	for _, c := range p.ACLs {
		n[c.Action]++
	}
	for _, c := range p.Quotas {
		n[c.Action]++
	}
	for _, c := range p.Guardrails {
		n[c.Action]++
	}
	return n
}

// Compare returns the plan that takes a cluster from its current state to the desired state. If prune is set, the plan also deletes owned resources
// that the files do not declare. The error is of type FileErrors. It lists the changes that are impossible, in general or on this cluster, or the gaps
// in the input that make pruning unsafe.
func Compare(want *Desired, have *State, prune bool) (*Plan, error) {
	all, err := compare(want, have)
	if err != nil {
		return all, err
	}
	unowned := *want
	unowned.Owns = Owned{}
	plan, err := compare(&unowned, have)
	if prune {
		return all, blockingGaps(want.Gaps, all, plan)
	}
	plan.Kept = all.size() - plan.size()
	return plan, err
}

func compare(want *Desired, have *State) (*Plan, error) {
	c := comparison{want: want, have: have, plan: &Plan{Topics: []TopicChange{}, Users: []UserChange{}, ACLs: []ACLChange{}, Quotas: []QuotaChange{}}}
	c.topics()
	c.users()
	c.acls()
	c.quotas()
	c.guardrails()
	return c.plan, c.errs.err()
}

// comparison holds the working state of Compare. Only resources that match want.Owns can be pruned.
type comparison struct {
	want *Desired
	have *State
	plan *Plan
	errs FileErrors
}

// prunes reports whether a user's undeclared credentials, ACLs and quotas may be deleted, which requires that the files own the user. The calling
// user is pruned only if the files also declare it.
func (c *comparison) prunes(user string) bool {
	if !MatchesAny(c.want.Owns.Users, user) || c.want.Unmanaged.Users[user] {
		return false
	}
	declared := slices.ContainsFunc(c.want.Users, func(u User) bool { return u.Name == user })
	if !declared && slices.Contains(c.have.Asker, user) {
		c.plan.Spared = user
		return false
	}
	return true
}

func (c *comparison) topics() {
	named := map[string]bool{}
	for _, t := range c.want.Topics {
		named[t.Name] = true
		state, exists := c.have.Topics[t.Name]
		if ownedTopic(c.want.Owns.Topics, t.Name) && state.prunable() {
			t.Configs = withDefaults(t.Configs, state.Configs)
		}
		if change, ok := compareTopic(t, state, exists, &c.errs); ok {
			change.DataLoss = dataLoss(change, state.Configs, c.have.TopicDefaults)
			c.plan.Topics = append(c.plan.Topics, change)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.have.Topics)) {
		if !named[name] && !c.want.Unmanaged.Topics[name] && c.have.Topics[name].prunable() && ownedTopic(c.want.Owns.Topics, name) {
			c.plan.Topics = append(c.plan.Topics, TopicChange{Action: Delete, Name: name, DataLoss: []string{topicDeleted}})
		}
	}
}
