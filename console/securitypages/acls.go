package securitypages

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/internal/kafka"
)

const aclsPath = "/security/acls"

// aclResourceTypes lists the resource types that an ACL can apply to.
var aclResourceTypes = []kmsg.ACLResourceType{
	kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeCluster, kmsg.ACLResourceTypeTransactionalId,
	kmsg.ACLResourceTypeDelegationToken, kmsg.ACLResourceTypeUser,
}

// listedACL is an ACL with the ID that identifies it in paths. Kafka identifies an ACL by all of its fields, which a form would not return unaltered if
// they contain line breaks or invalid characters.
type listedACL struct {
	ID string `json:"id"`
	security.ACL
}

// ACLID returns the path segment that identifies an ACL. Kafka's ACLs have no ID that a client can see.
func ACLID(a security.ACL) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %q %d %q %q %d %d", a.Type, a.Name, a.Pattern, a.Principal, a.Host, a.Operation, a.Permission))
	return hex.EncodeToString(sum[:16])
}

// aclList is the data of the ACL list.
type aclList struct {
	// Authorizer is false if the cluster has no authorizer, and therefore no ACLs.
	Authorizer bool `json:"authorizer"`
	web.Rows[*listedACL]
}

var aclOrders = web.Orders[listedACL]{
	"principal":  web.ByText(func(a *listedACL) string { return a.Principal }),
	"permission": web.ByText(func(a *listedACL) string { return a.Permission.String() }),
	"operation":  web.ByText(func(a *listedACL) string { return a.Operation.String() }),
	"host":       web.ByText(func(a *listedACL) string { return a.Host }),
	"resource": func(a, b *listedACL) int {
		return cmp.Or(strings.Compare(a.Type.String(), b.Type.String()), strings.Compare(a.Name, b.Name))
	},
}

func loadACLs(v *web.Request) (list aclList, err error) {
	all, err := security.ACLs(v.Ctx, v.Cluster, security.ACL{})
	if list.Authorizer = !errors.Is(err, kerr.SecurityDisabled); err != nil && list.Authorizer {
		return list, err
	}
	listed := []*listedACL{}
	for _, a := range web.Matching(v, all, security.ACL.String) {
		listed = append(listed, &listedACL{ACL: a})
	}
	list.Rows, err = aclOrders.Page(v, listed)
	for _, a := range list.Items {
		a.ID = ACLID(a.ACL)
	}
	return list, err
}

func showACLs(v *web.Request, list aclList) markup.Part {
	if !list.Authorizer {
		return markup.Parts{securityViews(v), unsecuredState()}
	}
	cells := func(a *listedACL) []markup.Part {
		kind := "good"
		if a.Permission == kmsg.ACLPermissionTypeDeny {
			kind = "bad"
		}
		// The phone layout hides the other columns, so the first column shows the whole ACL.
		principal := markup.Parts{markup.El("span", markup.Class("optional"), markup.Text(a.Principal)),
			markup.El("span", markup.Class("phone-only"), markup.Text(a.ACL.String()))}
		return []markup.Part{principal, widget.Badge(kind, a.Permission.String()), markup.Text(a.Operation.String()),
			markup.Text(a.ACLResource.String()), markup.Text(a.Host)}
	}
	actions := func(a *listedACL) markup.Part {
		return v.RowActions("Edit", aclsPath+"/"+a.ID, aclsPath+"/"+a.ID+"/delete")
	}
	details := []string{"Permission", "Operation", "Resource", "Host"}
	columns := web.WithOptional(widget.TextColumns(append([]string{"Principal"}, details...)...), details...)
	return markup.Parts{securityViews(v), web.ListToolbar(v, "Create an ACL", "/security/create-acl"),
		web.EditableTable(v, list.Rows, "ACLs", "No ACLs are defined.", columns, cells, actions)}
}

// findACL returns the ACL in the request's path.
func findACL(v *web.Request, all []security.ACL) (security.ACL, error) {
	i := slices.IndexFunc(all, func(a security.ACL) bool { return ACLID(a) == v.PathValue("acl") })
	if i < 0 {
		return security.ACL{}, web.NotFound(errors.New("ACL not found: it may have been changed or deleted"))
	}
	return all[i], nil
}

func loadACL(v *web.Request) (security.ACL, error) {
	all, err := security.ACLs(v.Ctx, v.Cluster, security.ACL{})
	if err != nil {
		return security.ACL{}, err
	}
	return findACL(v, all)
}

func showACL(v *web.Request, a security.ACL) markup.Part {
	return aclEditor(v, web.Inputs{Values: url.Values{
		"principal": {a.Principal}, "host": {a.Host}, "permission": {a.Permission.String()}, "operation": {a.Operation.String()},
		"resource_type": {a.Type.String()}, "resource": {a.Name}, "pattern": {a.Pattern.String()},
	}})
}

// loadACLOperations returns the operations that apply to each resource type.
func loadACLOperations(*web.Request) (map[kmsg.ACLResourceType][]kmsg.ACLOperation, error) {
	operations := map[kmsg.ACLResourceType][]kmsg.ACLOperation{}
	for _, kind := range aclResourceTypes {
		operations[kind] = security.ACLOperations(kind)
	}
	return operations, nil
}

func showNewACL(v *web.Request, _ map[kmsg.ACLResourceType][]kmsg.ACLOperation) markup.Part {
	return aclEditor(v, web.Inputs{})
}

// aclEditor renders the form that creates ACLs or, if the path names an ACL, replaces that ACL.
func aclEditor(v *web.Request, in web.Inputs) markup.Part {
	var kinds, operations []string
	var applicable markup.Parts // configs.js hides the operations that do not apply to the selected resource type.
	for _, kind := range aclResourceTypes {
		var names []string
		for _, o := range security.ACLOperations(kind) {
			if names = append(names, o.String()); !slices.Contains(operations, o.String()) {
				operations = append(operations, o.String())
			}
		}
		kinds = append(kinds, kind.String())
		applicable = append(applicable, markup.A("data-"+strings.ToLower(kind.String()), strings.Join(names, " ")))
	}
	path := aclsPath
	if id := v.PathValue("acl"); id != "" {
		path = markup.Path("security", "acls", id)
	}
	return v.Editor(path, "Preview", aclsPath,
		widget.Card("Principal", web.InputGrid(in.Text("Principal", "principal", "User:alice", "`User:*` matches every principal."),
			in.Choice("Permission", "permission", "A DENY takes precedence over every ALLOW.", "ALLOW", "DENY"),
			in.Text("Host", "host", "*", "The client's IP address, or `*` for any host."))),
		widget.Card("Resource and operations", web.InputGrid(in.Choice("Resource type", "resource_type", "", kinds...),
			in.Text("Resource name", "resource", "orders", "`*` matches every resource of the type. The cluster needs no name."),
			in.Choice("Pattern", "pattern", "A prefixed ACL matches every name that starts with the resource name.", "LITERAL", "PREFIXED")),
			markup.El("div", markup.Class("operations"), applicable, in.Checkboxes("Operations (one ACL each)", "operation", operations...))))
}

// postedACLs returns one ACL for each operation in a submitted form. A name is not trimmed if the replaced ACL has exactly that name.
func postedACLs(v *web.Request, replaced security.ACL) (all []security.ACL, err error) {
	text := func(field, was string) string {
		if v.Posted(field) == was {
			return was
		}
		return strings.TrimSpace(v.Posted(field))
	}
	a := security.ACL{Principal: text("principal", replaced.Principal), Host: cmp.Or(text("host", replaced.Host), "*")}
	if kind, name, _ := strings.Cut(a.Principal, ":"); kind == "" || name == "" {
		return nil, web.InvalidInput("principal", fmt.Errorf("invalid principal %q: must have the form User:NAME", a.Principal))
	}
	if a.Host != replaced.Host {
		if a.Host, err = parseACLHost(a.Host); err != nil {
			return nil, web.InvalidInput("host", err)
		}
	}
	if a.Permission, err = postedConstant(v, "permission", kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny); err != nil {
		return nil, err
	}
	if a.ACLResource, err = postedResource(v, text("resource", replaced.Name)); err != nil {
		return nil, err
	}
	valid := security.ACLOperations(a.Type)
	for _, name := range v.PostForm["operation"] {
		if a.Operation, err = kmsg.ParseACLOperation(name); err != nil || !slices.Contains(valid, a.Operation) {
			return nil, web.InvalidInput("operation", fmt.Errorf("invalid operation %q for a resource of type %s: must be one of %v", name, a.Type, valid))
		}
		if !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	if len(all) == 0 {
		return nil, web.InvalidInput("operation", errors.New("no operation specified: select at least one"))
	}
	return all, nil
}

// parseACLHost rejects host names and expands IPv6 addresses, because Apache Kafka compares the host with the text of the client's IP address.
func parseACLHost(host string) (string, error) {
	if address, err := netip.ParseAddr(host); err == nil {
		return kafka.HostText(address), nil
	}
	if _, err := netip.ParsePrefix(host); err != nil && host != "*" {
		return "", fmt.Errorf("invalid host %q: must be an IP address, a CIDR range or *", host)
	}
	return host, nil
}

func postedResource(v *web.Request, name string) (r security.ACLResource, err error) {
	if r.Type, err = postedConstant(v, "resource_type", aclResourceTypes...); err != nil {
		return r, err
	}
	if r.Type == kmsg.ACLResourceTypeCluster {
		return security.ParseACLResource("cluster")
	}
	if r.Pattern, err = postedConstant(v, "pattern", kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed); err != nil {
		return r, err
	}
	switch r.Name = name; {
	case name == "":
		err = errors.New("no resource name specified: enter a name, or * for every resource of the type")
	case r.Type == kmsg.ACLResourceTypeTopic && strings.Contains(name, "*") && (name != "*" || r.Pattern != kmsg.ACLResourcePatternTypeLiteral):
		err = fmt.Errorf("invalid resource name %q: it matches no topic; for a prefix, omit the * and select the pattern PREFIXED", name)
	default:
		return r, nil
	}
	return r, web.InvalidInput("resource", err)
}

// postedConstant returns the valid constant that a field names. The first one is the default.
func postedConstant[T fmt.Stringer](v *web.Request, field string, valid ...T) (T, error) {
	text := cmp.Or(v.Posted(field), valid[0].String())
	if i := slices.IndexFunc(valid, func(c T) bool { return strings.EqualFold(c.String(), text) }); i >= 0 {
		return valid[i], nil
	}
	return valid[0], web.InvalidInput(field, fmt.Errorf("invalid %s %q: must be one of %v", field, text, valid))
}

// planSaveACLs plans to create one ACL for each field "operation", from the fields "principal", "host", "permission", "resource_type", "resource" and
// "pattern". If the path names an ACL, the new ACLs replace it.
func planSaveACLs(v *web.Request) (*web.Plan, error) {
	state, err := loadAuthorization(v)
	if err != nil {
		return nil, err
	}
	p := &web.Plan{Title: "Create an ACL", Button: "Create"}
	var replaced security.ACL
	var deleted []security.ACL
	if v.PathValue("acl") != "" {
		if replaced, err = findACL(v, state.ACLs); err != nil {
			return nil, err
		}
		p.Title, p.Button, deleted = "Edit an ACL", "Apply changes", []security.ACL{replaced}
	}
	wanted, err := postedACLs(v, replaced)
	if err != nil {
		return nil, web.Redisplay(err, p.Title, aclEditor(v, web.Inputs{Values: v.PostForm, Err: err}))
	}
	if slices.Contains(wanted, replaced) {
		deleted = nil
	}
	created := slices.DeleteFunc(wanted, func(a security.ACL) bool { return slices.Contains(state.ACLs, a) })
	p.Warnings = state.ChangeACLs(created, deleted)
	return p, addACLChanges(p, v, created, deleted)
}

// planDeleteACL plans to delete the ACL in the path.
func planDeleteACL(v *web.Request) (*web.Plan, error) {
	state, err := loadAuthorization(v)
	if err != nil {
		return nil, err
	}
	a, err := findACL(v, state.ACLs)
	if err != nil {
		return nil, err
	}
	p := &web.Plan{Title: "Delete an ACL", Button: "Delete ACL", Destructive: true, Warnings: state.ChangeACLs(nil, []security.ACL{a})}
	return p, addACLChanges(p, v, nil, []security.ACL{a})
}

// addACLChanges completes a plan that creates and then deletes ACLs. In that order, a client does not lose its access while an ALLOW is replaced.
func addACLChanges(p *web.Plan, v *web.Request, created, deleted []security.ACL) error {
	for _, a := range deleted {
		// A deletion is a filter in which an empty or unknown field matches every value.
		if a.Name == "" || a.Principal == "" || a.Host == "" || a.Type == 0 || a.Pattern == 0 || a.Operation == 0 || a.Permission == 0 {
			return web.BadRequest(fmt.Errorf("cannot delete only the ACL %s: it has an empty field, which would match other ACLs too", a))
		}
		p.Steps = append(p.Steps, web.Step{What: "ACL", Before: new(a.String())})
	}
	for _, a := range created {
		p.Steps = append(p.Steps, web.Step{What: "ACL", After: new(a.String())})
	}
	p.Then, p.Back, p.Destructive = aclsPath, aclsPath, p.Destructive || len(p.Warnings) > 0
	p.Do = func(ctx context.Context) (err error) {
		if len(created) > 0 {
			err = security.CreateACLs(ctx, v.Cluster, created)
		}
		if err == nil && len(deleted) > 0 {
			if _, err = security.DeleteACLs(ctx, v.Cluster, deleted); err != nil && len(created) > 0 {
				err = fmt.Errorf("the new ACLs were created, but the old ACL remains: %w", err)
			}
		}
		return v.AwaitRevoked(err)
	}
	return nil
}
