package declared

import (
	"maps"
	"slices"
)

// Action is what a plan does to a thing.
type Action string

// The actions.
const (
	Create Action = "create"
	Change Action = "change"
	Delete Action = "delete"
)

// Plan is what has to change in a cluster so that it has what is desired. What is as it shall be
// is not in it.
type Plan struct {
	Topics []TopicChange `json:"topics"`
	Users  []UserChange  `json:"users"`
	ACLs   []ACLChange   `json:"acls"`
	Quotas []QuotaChange `json:"quotas"`
	// Kept counts what else the files own and do not name: it goes with prune.
	Kept int `json:"kept,omitempty"`
	// Spared is the user who asks, if the files own them and do not name them: they stay, with what they have.
	Spared string `json:"spared,omitempty"`
}

// Empty reports whether nothing has to change.
func (p *Plan) Empty() bool { return p.size() == 0 }

func (p *Plan) size() int { return len(p.Topics) + len(p.Users) + len(p.ACLs) + len(p.Quotas) }

// Count says how many things are created, changed and deleted.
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
	return n
}

// Compare plans the way from what a cluster has to what is desired. With prune, what the files own
// and do not name goes, too. The error is Mistakes: what no cluster can do, or this one cannot,
// or the gaps in the input that make pruning unsafe.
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
	return c.plan, c.wrong.err()
}

// comparison is what Compare works with. Of want, Owns are what may be deleted.
type comparison struct {
	want  *Desired
	have  *State
	plan  *Plan
	wrong Mistakes
}

// prunes reports whether what a user has may go where no file names it: the files own the user, who is not the one who asks. What
// that one has goes only if the files list the user.
func (c *comparison) prunes(user string) bool {
	if !Named(c.want.Owns.Users, user) || c.want.Unmanaged.Users[user] {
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
		state, there := c.have.Topics[t.Name]
		if ownedTopic(c.want.Owns.Topics, t.Name) && !state.Internal {
			t.Configs = withDefaults(t.Configs, state.Configs)
		}
		if change, ok := compareTopic(t, state, there, &c.wrong); ok {
			change.DataLoss = dataLoss(change, state.Configs, c.have.TopicDefaults)
			c.plan.Topics = append(c.plan.Topics, change)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.have.Topics)) {
		if !named[name] && !c.want.Unmanaged.Topics[name] && !c.have.Topics[name].Internal && ownedTopic(c.want.Owns.Topics, name) {
			c.plan.Topics = append(c.plan.Topics, TopicChange{Action: Delete, Name: name, DataLoss: []string{topicDeleted}})
		}
	}
}
