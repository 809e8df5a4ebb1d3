package console

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

// grant is the effective permissions of a principal on a resource, considering all ACLs.
type grant struct {
	Principal string `json:"principal"`
	Host      string `json:"host"`
	admin.ACLResource
	// Allowed lists the permitted operations, and Denied lists the operations that an ACL explicitly denies.
	Allowed []kmsg.ACLOperation `json:"allowed"`
	Denied  []kmsg.ACLOperation `json:"denied"`
}

// grantsOf returns one grant for each principal, host and resource in the ACLs, sorted by resource type.
func grantsOf(entries []admin.ACL) (all []grant) {
	for _, e := range entries {
		all = append(all, grant{Principal: e.Principal, Host: e.Host, ACLResource: e.ACLResource})
	}
	key := func(g grant) string {
		return strings.Join([]string{string(rune(g.Type)), g.Principal, g.Name, string(rune(g.Pattern)), g.Host}, "\x00")
	}
	slices.SortFunc(all, func(a, b grant) int { return strings.Compare(key(a), key(b)) })
	return slices.CompactFunc(all, func(a, b grant) bool { return key(a) == key(b) })
}

// evaluate fills in Allowed and Denied with the brokers' authorization logic. A wildcard host is evaluated as a host that no ACL names.
func (g *grant) evaluate(by *admin.Authorizer, entries []admin.ACL) {
	var requests []admin.ACL
	for _, operation := range operationsOn(g.Type) {
		requests = append(requests, admin.ACL{ACLResource: g.ACLResource, Operation: operation})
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
		case r.By == admin.ByACL:
			g.Denied = append(g.Denied, r.Operation)
		}
	}
}

// operationsOn returns the operations that apply to a resource type, excluding ALL.
func operationsOn(kind kmsg.ACLResourceType) []kmsg.ACLOperation {
	return slices.DeleteFunc(admin.ACLOperations(kind), func(o kmsg.ACLOperation) bool { return o == kmsg.ACLOperationAll })
}

// grantsTables renders one permission matrix per resource type.
func grantsTables(all []grant) markup.Part {
	if len(all) == 0 {
		return widget.Table("Permissions", "No ACLs are defined.", nil, nil)
	}
	var tables markup.Parts
	for len(all) > 0 {
		kind := all[0].Type
		n := slices.IndexFunc(all, func(g grant) bool { return g.Type != kind })
		if n < 0 {
			n = len(all)
		}
		tables = append(tables, grantsTable(kind, all[:n]))
		all = all[n:]
	}
	return tables
}

func grantsTable(kind kmsg.ACLResourceType, all []grant) markup.Part {
	columns := widget.TextColumns("Principal", "Resource")
	for _, operation := range operationsOn(kind) {
		columns = append(columns, widget.Column{Name: displayName(operation.String())})
	}
	var lines [][]markup.Part
	for i := range all {
		g := &all[i]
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
	return widget.Table("Permissions: "+strings.ToLower(displayName(kind.String())), "", columns, lines)
}

// displayName converts a Kafka constant such as DESCRIBE_CONFIGS to "Describe configs".
func displayName(constant string) string {
	text := strings.ToLower(strings.ReplaceAll(constant, "_", " "))
	return strings.ToUpper(text[:1]) + text[1:]
}
