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

// Resource is what an entry of the access control list is about: what has the name, or, where the
// pattern is PREFIXED, all whose names begin with it.
type Resource struct {
	Type    kmsg.ACLResourceType        `json:"resource_type"`
	Name    string                      `json:"resource"`
	Pattern kmsg.ACLResourcePatternType `json:"pattern"`
}

// ACL is an entry of the access control list.
type ACL struct {
	Resource
	Principal  string                 `json:"principal"`
	Host       string                 `json:"host"`
	Operation  kmsg.ACLOperation      `json:"operation"`
	Permission kmsg.ACLPermissionType `json:"permission"`
}

// Entry is an ACL that shall be there, or with Delete not.
type Entry struct {
	ACL
	Delete bool
	At     Place
}

// ParseResource reads topic:orders, 'topic:orders-*' for all that begin so, 'topic:*' for all,
// cluster.
func ParseResource(text string) (Resource, error) {
	kind, name, named := strings.Cut(text, ":")
	r := Resource{Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	var err error
	if r.Type, err = kmsg.ParseACLResourceType(kind); err != nil || r.Type == kmsg.ACLResourceTypeAny {
		return r, fmt.Errorf("%q is no resource: write topic:NAME, group:NAME, transactional-id:NAME, cluster, delegation-token:ID or user:User:NAME", text)
	}
	switch {
	case r.Type == kmsg.ACLResourceTypeCluster && named:
		return r, fmt.Errorf("%q: the cluster has no name here, write cluster", text)
	case r.Type == kmsg.ACLResourceTypeCluster:
		r.Name = kafka.ClusterResource
	case name == "":
		return r, fmt.Errorf("%q names none: write %s:NAME, or '%s:*' for all", text, kind, kind)
	case name != "*" && strings.HasSuffix(name, "*"):
		r.Name, r.Pattern = strings.TrimSuffix(name, "*"), kmsg.ACLResourcePatternTypePrefixed
	}
	return r, nil
}

// aclItem is one item of a list of entries: every principal with every resource, operation and host.
type aclItem struct {
	*reader
	allow, deny, principals, hosts []string
	denies, delete                 bool
	done                           []ACL // resources, with what is done
	resources                      []Resource
	operations                     []kmsg.ACLOperation
	// kind and pattern stand beside resources that are bare names.
	kind, pattern string
	words         []*yaml.Node
}

// acls reads entries. principals are whom they are about where they do not say it.
func (r *reader) acls(n *yaml.Node, principals ...string) {
	for _, item := range r.items(n) {
		a := aclItem{reader: r, principals: principals}
		r.object(item, "the entry", a.fields()...)
		a.add(item)
	}
}

func (a *aclItem) fields() []field {
	list := func(to *[]string, what string) func(*yaml.Node) {
		return func(n *yaml.Node) { *to = a.texts(n, what) }
	}
	hosts := one("hosts host", a.readHosts)
	hosts.null = true
	return []field{
		one("allow", list(&a.allow, "allow")).holding(ScopeUsers),
		one("deny", list(&a.deny, "deny")).holding(ScopeUsers),
		one("principals principal", list(&a.principals, "principals")).holding(ScopeUsers),
		one("permission type permission_type", a.readPermission),
		one("operations operation", a.readOperations).holding(ScopeUsers),
		one("resources resource", a.readResources).holding(ScopeUsers),
		one("produce", func(n *yaml.Node) { a.readRole(n, producing) }).holding(ScopeUsers),
		one("consume", func(n *yaml.Node) { a.readRole(n, consuming) }).holding(ScopeUsers),
		hosts,
		one("resource_type", func(n *yaml.Node) { a.kind = a.text(n, "resource_type") }),
		one("pattern pattern_type", func(n *yaml.Node) { a.pattern = a.text(n, "pattern") }).holding(ScopeUsers),
		one("delete", func(n *yaml.Node) { a.delete = a.yes(n, "delete") }),
		ignored("description"),
	}
}

// texts are the scalars of a list, or of one in its place.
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
		a.wrong(n, "hosts is empty: list the hosts, or remove the field to match all hosts")
		return
	}
	for _, item := range a.items(n) {
		a.hosts = append(a.hosts, a.required(item, "host"))
	}
}

func (a *aclItem) readPermission(n *yaml.Node) {
	switch text := a.text(n, "permission"); strings.ToLower(text) {
	case "allow", "":
	case "deny":
		a.denies = true
	default:
		a.wrong(n, "permission is %q: write allow or deny", text)
	}
}

func (a *aclItem) readOperations(n *yaml.Node) {
	for _, item := range a.items(n) {
		for _, text := range strings.Split(a.text(item, "operations"), ",") {
			o, err := kmsg.ParseACLOperation(strings.TrimSpace(text))
			if err != nil || o == kmsg.ACLOperationAny {
				a.wrong(item, "%q is no operation%s", text, nearestOperation(text))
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
			names = append(names, operationWord(o))
		}
	}
	if meant, ok := config.Nearest(strings.ToLower(text), append(names, "all")); ok {
		return ": did you mean " + meant + "?"
	}
	return ": " + strings.Join(slices.Compact(names), ", ") + " and all are"
}

func operationWord(o kmsg.ACLOperation) string {
	return strings.ToLower(strings.ReplaceAll(o.String(), "_", "-"))
}

// readResources reads topic:orders, or {type: topic, name: orders}, or a bare name whose type stands
// beside it.
func (a *aclItem) readResources(n *yaml.Node) {
	for _, item := range a.items(n) {
		if item.Kind == yaml.MappingNode {
			a.resourceObject(item)
		} else {
			a.words = append(a.words, item)
		}
	}
}

// settle reads the resources that are no objects, when all fields are known.
func (a *aclItem) settle() {
	for _, n := range a.words {
		text := a.text(n, "the resource")
		if a.kind != "" {
			a.addResource(n, a.kind, text, a.pattern)
		} else if r, err := ParseResource(text); err != nil {
			a.wrong(n, "%v", err)
		} else {
			a.resources = append(a.resources, r)
		}
	}
}

// resourceObject is a resource as Strimzi writes it, and topicctl, which says there who may, too.
func (a *aclItem) resourceObject(n *yaml.Node) {
	kind, name, pattern := "", "", ""
	a.object(n, "the resource",
		one("type", func(n *yaml.Node) { kind = a.text(n, "type") }),
		one("name", func(n *yaml.Node) { name = a.text(n, "name") }),
		one("pattern_type pattern", func(n *yaml.Node) { pattern = a.text(n, "pattern") }),
		one("principal", func(n *yaml.Node) { a.principals = a.texts(n, "principal") }),
		one("host", func(n *yaml.Node) {
			if n.Kind != yaml.ScalarNode || n.Value != "" { // For topicctl, an empty host means all hosts.
				a.readHosts(n)
			}
		}),
		one("permission", a.readPermission),
	)
	a.addResource(n, kind, name, pattern)
}

func (a *aclItem) addResource(n *yaml.Node, kind, name, pattern string) {
	r := Resource{Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	var err error
	if r.Type, err = kmsg.ParseACLResourceType(kind); err != nil || r.Type == kmsg.ACLResourceTypeAny {
		a.wrong(n, "the resource has the type %q: write topic, group, transactionalId, cluster, delegationToken or user", kind)
		return
	}
	switch strings.ToLower(pattern) {
	case "", "literal":
	case "prefix", "prefixed":
		r.Pattern = kmsg.ACLResourcePatternTypePrefixed
	default:
		a.wrong(n, "the resource has the pattern %q: write literal or prefixed", pattern)
	}
	switch {
	case r.Type == kmsg.ACLResourceTypeCluster:
		r.Name = kafka.ClusterResource
	case name == "":
		a.wrong(n, "the resource has no name: write name: NAME, or name: '*' for all")
		return
	}
	a.resources = append(a.resources, r)
}

// What producers and consumers do with resources of each type. Who may read or write may also
// describe.
var (
	producing = map[kmsg.ACLResourceType]kmsg.ACLOperation{
		kmsg.ACLResourceTypeTopic: kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTransactionalId: kmsg.ACLOperationWrite,
	}
	consuming = map[kmsg.ACLResourceType]kmsg.ACLOperation{
		kmsg.ACLResourceTypeTopic: kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup: kmsg.ACLOperationRead,
	}
)

// readRole reads resources that a producer or a consumer needs.
func (a *aclItem) readRole(n *yaml.Node, role map[kmsg.ACLResourceType]kmsg.ACLOperation) {
	for _, item := range a.items(n) {
		r, err := ParseResource(a.text(item, "the resource"))
		if err != nil {
			a.wrong(item, "%v", err)
			continue
		}
		operation, needed := role[r.Type]
		if !needed {
			a.wrong(item, "%s is nothing that they need: name topics, groups of consumers, and transactional ids of producers", item.Value)
			continue
		}
		a.done = append(a.done, ACL{Resource: r, Operation: operation})
	}
}
