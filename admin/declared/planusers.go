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
	// Compared is the result of comparing the password of an existing user, or empty if the password was not available.
	Compared PasswordState `json:"password,omitempty"`
	// Password is a reference to the password (see User.Password).
	Password string `json:"-"`
	At       Place  `json:"-"`
}

func (c *comparison) users() {
	named := map[string]bool{}
	for _, u := range c.want.Users {
		named[u.Name] = true
		if change, ok := compareUser(u, c.have.Users[u.Name], c.have.ComparedPasswords[u.Name]); ok {
			c.plan.Users = append(c.plan.Users, change)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.have.Users)) {
		if !named[name] && c.prunes(name) {
			c.plan.Users = append(c.plan.Users, UserChange{Action: Delete, Name: name})
		}
	}
}

// compareUser compares the mechanisms and iteration counts of a user, and takes the result for its password from the caller.
func compareUser(want User, have []Credential, password PasswordState) (UserChange, bool) {
	c := UserChange{Action: Change, Name: want.Name, Iterations: want.Iterations, Compared: password, Password: want.Password, At: want.At}
	switch {
	case want.Delete:
		return UserChange{Action: Delete, Name: want.Name, At: want.At}, len(have) > 0
	case len(have) == 0:
		c.Action, c.Mechanisms = Create, want.Mechanisms
		if len(c.Mechanisms) == 0 {
			c.Mechanisms = Mechanisms
		}
		return c, true
	case password == PasswordDiffers || password == PasswordUnknown:
		c.Mechanisms = slices.Clone(want.Mechanisms)
		for _, h := range have { // The previous password must not remain valid for an undeclared mechanism.
			if !slices.Contains(c.Mechanisms, h.Mechanism) {
				c.Mechanisms = append(c.Mechanisms, h.Mechanism)
			}
			if want.Iterations == 0 {
				c.Iterations = max(c.Iterations, h.Iterations)
			}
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
