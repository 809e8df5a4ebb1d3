package securitypages

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// grant is the effective permissions of a principal on a resource, considering all ACLs.
type grant struct {
	Principal string `json:"principal"`
	Host      string `json:"host"`
	security.ACLResource
	// Allowed lists the permitted operations, and Denied lists the operations that an ACL explicitly denies.
	Allowed []kmsg.ACLOperation `json:"allowed"`
	Denied  []kmsg.ACLOperation `json:"denied"`
}

// grantsOf returns one grant for each principal, host and resource in the ACLs, sorted by resource type.
func grantsOf(entries []security.ACL) (all []grant) {
	for _, e := range entries {
		all = append(all, grant{Principal: e.Principal, Host: e.Host, ACLResource: e.ACLResource})
	}
	compare := func(a, b grant) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), strings.Compare(a.Principal, b.Principal), strings.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern),
			strings.Compare(a.Host, b.Host))
	}
	slices.SortFunc(all, compare)
	return slices.CompactFunc(all, func(a, b grant) bool { return compare(a, b) == 0 })
}

// searchText returns the text that the filter ?q= searches.
func (g grant) searchText() string { return g.Principal + " " + g.String() }

// evaluateGrants evaluates each grant. Pass only the visible grants, because each one scans all ACLs.
func evaluateGrants(grants []grant, by *security.Authorizer, entries []security.ACL) {
	for i := range grants {
		g := &grants[i]
		// Rule indexes its ACLs on every call, so it gets only those that can match the resource.
		var applicable []security.ACL
		for _, e := range entries {
			if e.Type == g.Type && (e.Name == "*" || strings.HasPrefix(g.Name, e.Name)) {
				applicable = append(applicable, e)
			}
		}
		g.evaluate(by, applicable)
	}
}

// evaluate fills in Allowed and Denied with the brokers' authorization logic. A wildcard host is evaluated as a host that no ACL names.
func (g *grant) evaluate(by *security.Authorizer, entries []security.ACL) {
	var requests []security.ACL
	for _, operation := range operationsOn(g.Type) {
		requests = append(requests, security.ACL{ACLResource: g.ACLResource, Operation: operation})
	}
	host := g.Host
	if host == "*" {
		host = ""
	}
	g.Allowed, g.Denied = []kmsg.ACLOperation{}, []kmsg.ACLOperation{}
	for _, r := range by.Rule(entries, g.Principal, host, requests) {
		switch {
		case r.Allowed:
			g.Allowed = append(g.Allowed, r.Operation)
		case r.By == security.ByACL:
			g.Denied = append(g.Denied, r.Operation)
		}
	}
}

// operationsOn returns the operations that apply to a resource type, excluding ALL.
func operationsOn(kind kmsg.ACLResourceType) []kmsg.ACLOperation {
	return slices.DeleteFunc(security.ACLOperations(kind), func(o kmsg.ACLOperation) bool { return o == kmsg.ACLOperationAll })
}

// grantsTables renders one permission matrix per resource type, with the sort order and pages that query selects.
func grantsTables(query url.Values, all []grant, by *security.Authorizer, entries []security.ACL) markup.Part {
	if len(entries) == 0 {
		return widget.Table("Permissions", "No ACLs are defined.", nil, nil)
	} else if len(all) == 0 {
		return widget.Table("Permissions", "No names match the filter.", nil, nil)
	}
	var tables markup.Parts
	for len(all) > 0 {
		kind := all[0].Type
		n := slices.IndexFunc(all, func(g grant) bool { return g.Type != kind })
		if n < 0 {
			n = len(all)
		}
		tables = append(tables, grantsTable(widget.PagingOf(query, strings.ToLower(kind.String())), all[:n], by, entries))
		all = all[n:]
	}
	return tables
}

var grantOrders = map[string]func(a, b grant) int{
	"principal": func(a, b grant) int { return strings.Compare(a.Principal, b.Principal) },
	"resource":  func(a, b grant) int { return strings.Compare(a.Name, b.Name) },
}

// grantsTable renders the current page of the grants on one resource type.
func grantsTable(paging widget.Paging, all []grant, by *security.Authorizer, entries []security.ACL) markup.Part {
	kind, columns := all[0].Type, widget.TextColumns("Principal", "Resource")
	shown := web.VisibleItems(&paging, all, grantOrders)
	evaluateGrants(shown, by, entries)
	for _, operation := range operationsOn(kind) {
		columns = append(columns, widget.Column{Name: web.DisplayName(operation.String()), Unsorted: true})
	}
	var lines [][]markup.Part
	for i := range shown {
		g := &shown[i]
		on := g.String()
		if g.Host != "*" {
			on += " from " + g.Host
		}
		line := []markup.Part{markup.Text(g.Principal), markup.Text(on)}
		for _, operation := range operationsOn(kind) {
			switch {
			case slices.Contains(g.Allowed, operation):
				line = append(line, widget.Badge("good", "yes"))
			case slices.Contains(g.Denied, operation):
				line = append(line, widget.Badge("bad", "denied"))
			default:
				line = append(line, markup.El("span", markup.Class("quiet"), markup.Text("no")))
			}
		}
		lines = append(lines, line)
	}
	return paging.Page("Permissions: "+strings.ToLower(web.DisplayName(kind.String())), "", columns, lines, len(all))
}
