package declared

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// Resource is the resource pattern of an ACL. It matches the resource with the given name or, if the pattern is PREFIXED, every resource whose name
// starts with it.
type Resource struct {
	Type    kmsg.ACLResourceType        `json:"resource_type"`
	Name    string                      `json:"resource"`
	Pattern kmsg.ACLResourcePatternType `json:"pattern"`
}

// ACL is a Kafka ACL binding.
type ACL struct {
	Resource
	Principal  string                 `json:"principal"`
	Host       string                 `json:"host"`
	Operation  kmsg.ACLOperation      `json:"operation"`
	Permission kmsg.ACLPermissionType `json:"permission"`
}

// Entry is an ACL that must exist or, if Delete is set, must not exist.
type Entry struct {
	ACL
	Delete bool
	At     Place
}

// ParseResource parses a resource pattern: topic:orders (literal), 'topic:orders-*' (prefixed), 'topic:*' (all topics) or cluster.
//
// Unstable: ParseResource is exported only for kvorum's own packages.
func ParseResource(text string) (Resource, error) {
	kind, name, named := strings.Cut(text, ":")
	r := Resource{Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	var err error
	if r.Type, err = kmsg.ParseACLResourceType(kind); err != nil || r.Type == kmsg.ACLResourceTypeAny {
		return r, fmt.Errorf("invalid resource %q: use topic:NAME, group:NAME, transactional-id:NAME, cluster, delegation-token:ID or user:User:NAME", text)
	}
	switch {
	case r.Type == kmsg.ACLResourceTypeCluster && named:
		return r, fmt.Errorf("invalid resource %q: the cluster resource takes no name, use cluster", text)
	case r.Type == kmsg.ACLResourceTypeCluster:
		r.Name = kafka.ClusterResource
	case name == "":
		return r, fmt.Errorf("resource %q has no name: use %s:NAME, or '%s:*' for all", text, kind, kind)
	case name != "*" && strings.HasSuffix(name, "*"):
		r.Name, r.Pattern = strings.TrimSuffix(name, "*"), kmsg.ACLResourcePatternTypePrefixed
	}
	return r, nil
}

// aclItem is one item of an ACL list. It expands to every combination of its principals, resources, operations and hosts.
type aclItem struct {
	*reader
	allow, deny, principals, hosts []string
	denies, delete                 bool
	pairs                          []ACL // resource and operation pairs
	resources                      []Resource
	operations                     []kmsg.ACLOperation
	// kind and pattern apply to resources that are given as bare names.
	kind, pattern string
	scalars       []*yaml.Node
}

// acls reads a list of ACLs. principals is the default for items that do not specify a principal.
func (r *reader) acls(n *yaml.Node, principals ...string) {
	for _, item := range r.items(n) {
		a := aclItem{reader: r, principals: principals}
		r.object(item, "the ACL", a.fields()...)
		a.add(item)
	}
}

func (a *aclItem) fields() []field {
	list := func(to *[]string, what string) func(*yaml.Node) {
		return func(n *yaml.Node) { *to = a.texts(n, what) }
	}
	return []field{
		newField("allow", list(&a.allow, "allow")).holding(ScopeUsers),
		newField("deny", list(&a.deny, "deny")).holding(ScopeUsers),
		newField("principals principal", list(&a.principals, "principals")).holding(ScopeUsers),
		newField("permission type permission_type", a.readPermission).nullable(),
		newField("operations operation", a.readOperations).holding(ScopeUsers),
		newField("resources resource", a.readResources).holding(ScopeUsers),
		newField("produce", func(n *yaml.Node) { a.readRole(n, producing) }).holding(ScopeUsers),
		newField("consume", func(n *yaml.Node) { a.readRole(n, consuming) }).holding(ScopeUsers),
		newField("hosts host", a.readHosts).nullable(),
		newField("resource_type", func(n *yaml.Node) { a.kind = a.text(n, "resource_type") }),
		newField("pattern pattern_type", func(n *yaml.Node) { a.pattern = a.text(n, "pattern") }).holding(ScopeUsers),
		newField("delete", func(n *yaml.Node) { a.delete = a.boolean(n, "delete") }),
		ignored("description"),
	}
}

// texts returns the values of a list of scalars. A single scalar counts as a list of one.
func (r *reader) texts(n *yaml.Node, what string) []string {
	var found []string
	for _, item := range r.items(n) {
		found = append(found, r.text(item, what))
	}
	return found
}

// readHosts rejects an empty list, which would otherwise extend the ACL to all hosts.
func (a *aclItem) readHosts(n *yaml.Node) {
	if isEmpty(n) {
		a.errorf(n, "hosts is empty: list the hosts, or remove the field to match all hosts")
		return
	}
	for _, item := range a.items(n) {
		a.hosts = append(a.hosts, a.required(item, "host"))
	}
}

func (a *aclItem) readPermission(n *yaml.Node) {
	switch text := a.textOrNone(n, "permission"); strings.ToLower(text) {
	case "": // The lost value may have been deny, and pruning would then delete the DENY ACL.
		a.tolerate(n, ScopeUsers, "the permission type has no value, so the ACL allows access: set allow or deny")
	case "allow":
	case "deny":
		a.denies = true
	default:
		a.errorf(n, "invalid permission %q: use allow or deny", text)
	}
}

func (a *aclItem) readOperations(n *yaml.Node) {
	for _, item := range a.items(n) {
		for _, text := range strings.Split(a.text(item, "operations"), ",") {
			o, err := kmsg.ParseACLOperation(strings.TrimSpace(text))
			if err != nil || o == kmsg.ACLOperationAny {
				a.errorf(item, "unknown operation %q%s", text, nearestOperation(text))
				continue
			}
			a.operations = append(a.operations, o)
		}
	}
}

func nearestOperation(text string) string {
	var names []string
	for _, t := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeCluster, kmsg.ACLResourceTypeUser} {
		for _, o := range protocol.ACLOperations(t) {
			names = append(names, operationName(o))
		}
	}
	if suggestion, ok := config.Nearest(strings.ToLower(text), append(names, "all")); ok {
		return ": did you mean " + suggestion + "?"
	}
	return ": valid operations are " + strings.Join(slices.Compact(names), ", ") + " and all"
}

func operationName(o kmsg.ACLOperation) string {
	return strings.ToLower(strings.ReplaceAll(o.String(), "_", "-"))
}

// readResources reads resources in any of three forms: topic:orders, {type: topic, name: orders}, or a bare name with a separate resource_type field.
func (a *aclItem) readResources(n *yaml.Node) {
	for _, item := range a.items(n) {
		if item.Kind == yaml.MappingNode {
			a.resourceObject(item)
		} else {
			a.scalars = append(a.scalars, item)
		}
	}
}

// resolveScalars parses the resources that were given as scalars. It must run after all fields are read, because resource_type can come later.
func (a *aclItem) resolveScalars() {
	for _, n := range a.scalars {
		text := a.text(n, "the resource")
		if a.kind != "" {
			a.addResource(n, a.kind, text, a.pattern)
		} else if r, err := ParseResource(text); err != nil {
			a.errorf(n, "%v", err)
		} else {
			a.resources = append(a.resources, r)
		}
	}
}

// resourceObject reads a resource in the format of Strimzi or topicctl. topicctl also puts the principal, host and permission there.
func (a *aclItem) resourceObject(n *yaml.Node) {
	kind, name, pattern := "", "", ""
	a.object(n, "the resource",
		newField("type", func(n *yaml.Node) { kind = a.text(n, "type") }),
		newField("name", func(n *yaml.Node) { name = a.text(n, "name") }),
		newField("pattern_type pattern", func(n *yaml.Node) { pattern = a.text(n, "pattern") }).holding(ScopeUsers),
		newField("principal", func(n *yaml.Node) { a.principals = a.texts(n, "principal") }),
		newField("host", func(n *yaml.Node) {
			if n.Kind != yaml.ScalarNode || n.Value != "" { // For topicctl, an empty host means all hosts.
				a.readHosts(n)
			}
		}),
		newField("permission", a.readPermission).nullable(),
	)
	a.addResource(n, kind, name, pattern)
}

func (a *aclItem) addResource(n *yaml.Node, kind, name, pattern string) {
	r := Resource{Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	var err error
	if r.Type, err = kmsg.ParseACLResourceType(kind); err != nil || r.Type == kmsg.ACLResourceTypeAny {
		a.errorf(n, "invalid resource type %q: use topic, group, transactionalId, cluster, delegationToken or user", kind)
		return
	}
	switch strings.ToLower(pattern) {
	case "", "literal":
	case "prefix", "prefixed":
		r.Pattern = kmsg.ACLResourcePatternTypePrefixed
	default:
		a.errorf(n, "invalid resource pattern %q: use literal or prefixed", pattern)
	}
	switch {
	case r.Type == kmsg.ACLResourceTypeCluster:
		r.Name = kafka.ClusterResource
	case name == "":
		a.errorf(n, "the resource has no name: set name: NAME, or name: '*' for all")
		return
	}
	a.resources = append(a.resources, r)
}

// The operation that producers and consumers need on each resource type. Read and Write imply Describe.
var (
	producing = map[kmsg.ACLResourceType]kmsg.ACLOperation{
		kmsg.ACLResourceTypeTopic: kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTransactionalId: kmsg.ACLOperationWrite,
	}
	consuming = map[kmsg.ACLResourceType]kmsg.ACLOperation{
		kmsg.ACLResourceTypeTopic: kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup: kmsg.ACLOperationRead,
	}
)

// readRole reads the resources of a produce or consume field.
func (a *aclItem) readRole(n *yaml.Node, role map[kmsg.ACLResourceType]kmsg.ACLOperation) {
	for _, item := range a.items(n) {
		r, err := ParseResource(a.text(item, "the resource"))
		if err != nil {
			a.errorf(item, "%v", err)
			continue
		}
		operation, needed := role[r.Type]
		if !needed {
			a.errorf(item, "resource %s does not apply to this role: produce takes topics and transactional IDs, consume takes topics and groups", item.Value)
			continue
		}
		a.pairs = append(a.pairs, ACL{Resource: r, Operation: operation})
	}
}
