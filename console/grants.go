package console

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/internal/sorting"
)

// grant is what a principal may do with a resource, by all entries together.
type grant struct {
	Principal string `json:"principal"`
	Host      string `json:"host"`
	admin.ACLResource
	// Allowed are the operations that it may do, Denied those that an entry forbids.
	Allowed []kmsg.ACLOperation `json:"allowed"`
	Denied  []kmsg.ACLOperation `json:"denied"`
}

// grantsOf has one for each principal, host and resource that entries name, by the kind of resource.
func grantsOf(entries []admin.ACL) (all []grant) {
	for _, e := range entries {
		all = append(all, grant{Principal: e.Principal, Host: e.Host, ACLResource: e.ACLResource})
	}
	key := func(g grant) string {
		return strings.Join([]string{string(rune(g.Type)), g.Principal, g.Name, string(rune(g.Pattern)), g.Host}, "\x00")
	}
	sorting.By(all, func(a, b grant) int { return strings.Compare(key(a), key(b)) })
	return slices.CompactFunc(all, func(a, b grant) bool { return key(a) == key(b) })
}

// rule decides as brokers do. What holds for every address is asked for one that no entry names.
func (g *grant) rule(by *admin.Authorizer, entries []admin.ACL) {
	var things []admin.ACL
	for _, operation := range operationsOn(g.Type) {
		things = append(things, admin.ACL{ACLResource: g.ACLResource, Operation: operation})
	}
	host := g.Host
	if host == "*" {
		host = ""
	}
	g.Allowed, g.Denied = []kmsg.ACLOperation{}, []kmsg.ACLOperation{}
	for _, r := range by.Rule(entries, g.Principal, host, things) {
		switch {
		case r.Allowed:
			g.Allowed = append(g.Allowed, r.Operation)
		case r.By == admin.ByACL:
			g.Denied = append(g.Denied, r.Operation)
		}
	}
}

// operationsOn are those that there are, without the word for all of them.
func operationsOn(kind kmsg.ACLResourceType) []kmsg.ACLOperation {
	return slices.DeleteFunc(admin.ACLOperations(kind), func(o kmsg.ACLOperation) bool { return o == kmsg.ACLOperationAll })
}

// grantsTables are a matrix for each kind of resource.
func grantsTables(all []grant) markup.Part {
	if len(all) == 0 {
		return table("Who may do what", "The access control list has no entries.", nil, nil)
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
	columns := words("Principal", "On")
	for _, operation := range operationsOn(kind) {
		columns = append(columns, column{name: worded(operation.String())})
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
				line = append(line, mark("good", "yes"))
			case slices.Contains(g.Denied, operation):
				line = append(line, mark("bad", "denied"))
			default:
				line = append(line, markup.El("span", markup.Class("quiet"), markup.Text("no")))
			}
		}
		lines = append(lines, line)
	}
	return table("Who may do what: "+strings.ToLower(worded(kind.String())), "", columns, lines)
}

// worded is one of Kafka's constants as a word.
func worded(constant string) string {
	text := strings.ToLower(strings.ReplaceAll(constant, "_", " "))
	return strings.ToUpper(text[:1]) + text[1:]
}
