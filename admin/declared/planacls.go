package declared

import (
	"slices"
	"strings"
)

// ACLChange is an ACL to create or delete.
type ACLChange struct {
	Action Action `json:"action"`
	ACL
}

func (c *comparison) acls() {
	if c.have.NoAuthorizer {
		if len(c.want.ACLs) > 0 {
			c.errs = append(c.errs, Mistake{c.want.ACLs[0].At,
				"the cluster has no authorizer, so all operations are allowed: set authorizer.class.name in server.properties on all nodes, or remove the ACLs"})
		}
		return
	}
	exists := map[ACL]bool{}
	for _, a := range c.have.ACLs {
		exists[a] = true
	}
	named := map[ACL]*Entry{}
	for i, e := range c.want.ACLs {
		if first := named[e.ACL]; first != nil {
			if first.Delete != e.Delete {
				c.errs = append(c.errs, duplicateError(e.At, "this ACL", first.At))
			}
			continue
		}
		named[e.ACL] = &c.want.ACLs[i]
		if e.Delete && exists[e.ACL] {
			c.plan.ACLs = append(c.plan.ACLs, ACLChange{Delete, e.ACL})
		} else if !e.Delete && !exists[e.ACL] {
			c.plan.ACLs = append(c.plan.ACLs, ACLChange{Create, e.ACL})
		}
	}
	for _, a := range c.have.ACLs {
		// User:* matches every user, so its ACLs are never owned.
		if name, user := strings.CutPrefix(a.Principal, "User:"); named[a] == nil && user && name != "*" && c.prunes(name) {
			c.plan.ACLs = append(c.plan.ACLs, ACLChange{Delete, a})
		}
	}
	slices.SortStableFunc(c.plan.ACLs, func(a, b ACLChange) int { // Creations come before deletions.
		return map[Action]int{Delete: 1}[a.Action] - map[Action]int{Delete: 1}[b.Action]
	})
}
