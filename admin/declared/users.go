package declared

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// User is a SCRAM user that must exist or, if Delete is set, must not exist.
type User struct {
	Name string
	// Mechanisms are the SCRAM mechanisms that the user must have credentials for. If it is empty, an existing user keeps its mechanisms and a new user
	// gets all of them.
	Mechanisms []string
	// Iterations is 0 if unspecified.
	Iterations int
	// Password is env:NAME or file:PATH, where PATH is relative to the declaring file. Only a new credential requires it to be available.
	Password string
	Delete   bool
	At       Place
}

// Mechanisms lists the names of the SCRAM mechanisms.
var Mechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}

// users reads users, given as a mapping by name or as a list. A user's ACLs and quotas can be nested under the user.
func (r *reader) users(n *yaml.Node) {
	r.named(n, "user", func(t namedNode) {
		name := strings.TrimPrefix(t.name, "User:")
		u, hasCredentials := User{Name: name, At: r.at(t.at)}, true
		r.object(t.body, "user "+name,
			ignored("name user"), ignored("description"), ignored("owner"), ignored("labels"),
			newField("password", func(n *yaml.Node) { u.Password = r.password(n, name) }),
			newField("mechanisms mechanism", func(n *yaml.Node) { u.Mechanisms, hasCredentials = r.scram(n), len(r.items(n)) > 0 }),
			newField("iterations", func(n *yaml.Node) { u.Iterations = r.number(n, "iterations", 4096) }),
			newField("acls acl", func(n *yaml.Node) { r.acls(n, "User:"+name) }).holding(ScopeUsers),
			newField("quotas quota", func(n *yaml.Node) { r.quotaOf(n, QuotaEntity{User: name}) }).holding(ScopeUsers),
			newField("delete", func(n *yaml.Node) { u.Delete = r.boolean(n, "delete") }),
		)
		if hasCredentials {
			r.addUser(u)
		}
	})
}

func (r *reader) addUser(u User) {
	if u.Password == "" {
		u.Password = "env:" + PasswordVariable(u.Name)
	}
	r.out.Users = append(r.out.Users, u)
}

// PasswordVariable returns the environment variable that holds a user's password if the file specifies none, such as ORDERS_PASSWORD.
func PasswordVariable(user string) string {
	name := invalidVariableChars.ReplaceAllString(strings.ToUpper(user), "_") + "_PASSWORD"
	if name[0] >= '0' && name[0] <= '9' {
		name = "_" + name
	}
	return name
}

var invalidVariableChars = regexp.MustCompile(`[^A-Z0-9]`)

// variable matches a topicctl variable reference.
var variable = regexp.MustCompile(`^\$(?:\{(\w+)\}|(\w+))$`)

// password reads a password reference. It rejects a literal password, because these files are widely shared.
func (r *reader) password(n *yaml.Node, user string) string {
	if n = resolveAlias(n); n.Kind == yaml.MappingNode {
		return "" // Strimzi refers to a Kubernetes Secret.
	}
	text := n.Value
	if parts := variable.FindStringSubmatch(text); parts != nil {
		return "env:" + parts[1] + parts[2]
	}
	kind, where, _ := strings.Cut(text, ":")
	if text != "" && (kind != "env" && kind != "file" || where == "") {
		r.errorf(n, "the password of user %s is in plain text, which exposes it to all readers of the file: move it to an environment variable or a separate "+
			"file, and set password: env:%s or file:PATH", user, PasswordVariable(user))
	}
	return text
}

// scram reads a list of SCRAM mechanisms.
func (r *reader) scram(n *yaml.Node) []string {
	var found []string
	for _, item := range r.items(n) {
		text := r.text(item, "mechanisms")
		name := strings.ToUpper(strings.ReplaceAll(text, "_", "-"))
		if !slices.Contains(Mechanisms, name) {
			r.errorf(item, "unknown SCRAM mechanism %q: use %s", text, strings.Join(Mechanisms, " or "))
			continue
		}
		found = append(found, name)
	}
	return found
}
