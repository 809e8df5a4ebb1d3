package declared

import (
	"strings"

	"kvorum/internal/sorting"
)

// ACLChange is an entry of the access control list that comes or goes.
type ACLChange struct {
	Action Action `json:"action"`
	ACL
}

func (c *comparison) acls() {
	if c.have.NoAuthorizer {
		if len(c.want.ACLs) > 0 {
			c.wrong = append(c.wrong, Mistake{c.want.ACLs[0].At, "the cluster has no authorizer, and everybody may do everything: " +
				"set authorizer.class.name in server.properties of all nodes, or leave the entries out"})
		}
		return
	}
	there := map[ACL]bool{}
	for _, a := range c.have.ACLs {
		there[a] = true
	}
	named := map[ACL]*Entry{}
	for i, e := range c.want.ACLs {
		if first := named[e.ACL]; first != nil {
			if first.Delete != e.Delete {
				c.wrong = append(c.wrong, twice(e.At, "this entry", first.At))
			}
			continue
		}
		named[e.ACL] = &c.want.ACLs[i]
		if e.Delete && there[e.ACL] {
			c.plan.ACLs = append(c.plan.ACLs, ACLChange{Delete, e.ACL})
		} else if !e.Delete && !there[e.ACL] {
			c.plan.ACLs = append(c.plan.ACLs, ACLChange{Create, e.ACL})
		}
	}
	for _, a := range c.have.ACLs {
		// User:* is everybody, and nobody's.
		if name, user := strings.CutPrefix(a.Principal, "User:"); named[a] == nil && user && name != "*" && c.prunes(name) {
			c.plan.ACLs = append(c.plan.ACLs, ACLChange{Delete, a})
		}
	}
	sorting.Stably(c.plan.ACLs, func(a, b ACLChange) int { // those that come first
		return map[Action]int{Delete: 1}[a.Action] - map[Action]int{Delete: 1}[b.Action]
	})
}
