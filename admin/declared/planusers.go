package declared

import (
	"maps"
	"slices"
)

// UserChange creates or deletes a user, or changes its credentials.
type UserChange struct {
	Action Action `json:"action"`
	Name   string `json:"user"`
	// Mechanisms are the SCRAM mechanisms to set a password for. Iterations is 0 for Kafka's default.
	Mechanisms []string `json:"mechanisms,omitempty"`
	Iterations int      `json:"iterations,omitempty"`
	// Password is a reference to the password (see User.Password).
	Password string `json:"-"`
	At       Place  `json:"-"`
}

func (c *comparison) users() {
	named := map[string]bool{}
	for _, u := range c.want.Users {
		named[u.Name] = true
		if change, ok := compareUser(u, c.have.Users[u.Name]); ok {
			c.plan.Users = append(c.plan.Users, change)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.have.Users)) {
		if !named[name] && c.prunes(name) {
			c.plan.Users = append(c.plan.Users, UserChange{Action: Delete, Name: name})
		}
	}
}

// compareUser compares only mechanisms and iteration counts, because that is all a cluster reports about credentials. It cannot detect a changed
// password.
func compareUser(want User, have []Credential) (UserChange, bool) {
	c := UserChange{Action: Change, Name: want.Name, Iterations: want.Iterations, Password: want.Password, At: want.At}
	switch {
	case want.Delete:
		return UserChange{Action: Delete, Name: want.Name, At: want.At}, len(have) > 0
	case len(have) == 0:
		c.Action, c.Mechanisms = Create, want.Mechanisms
		if len(c.Mechanisms) == 0 {
			c.Mechanisms = Mechanisms
		}
		return c, true
	}
	wanted := want.Mechanisms
	if len(wanted) == 0 {
		for _, h := range have {
			wanted = append(wanted, h.Mechanism)
		}
	}
	for _, mechanism := range wanted {
		as := func(h Credential) bool {
			return h.Mechanism == mechanism && (want.Iterations == 0 || want.Iterations == h.Iterations)
		}
		if !slices.ContainsFunc(have, as) {
			c.Mechanisms = append(c.Mechanisms, mechanism)
		}
	}
	return c, len(c.Mechanisms) > 0
}
