package declared

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// User is one who logs in by SCRAM, and shall be there, or with Delete not.
type User struct {
	Name string
	// Mechanisms are those by which the user has to be able to log in. None leaves it to the
	// cluster, or for a new user means all.
	Mechanisms []string
	// Iterations are 0 where they are not said.
	Iterations int
	// Password is file:PATH, relative to the file where it stands, or env:NAME. It is read where
	// one has to be set.
	Password string
	Delete   bool
	At       Place
}

// Mechanisms are those of SCRAM, by their names.
var Mechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}

// users reads them by their names, or a list of them. Entries and quotas of a user may stand with
// the user.
func (r *reader) users(n *yaml.Node) {
	r.named(n, "user", func(t thing) {
		name := strings.TrimPrefix(t.name, "User:")
		u, logsIn := User{Name: name, At: r.at(t.at)}, true
		r.object(t.body, "user "+name,
			ignored("name", "user", "description", "owner", "labels"),
			one("password", func(n *yaml.Node) { u.Password = r.password(n, name) }),
			one("mechanisms mechanism", func(n *yaml.Node) { u.Mechanisms, logsIn = r.scram(n), len(r.items(n)) > 0 }),
			one("iterations", func(n *yaml.Node) { u.Iterations = r.number(n, "iterations", 4096) }),
			one("acls acl", func(n *yaml.Node) { r.acls(n, "User:"+name) }).holding(ScopeUsers),
			one("quotas quota", func(n *yaml.Node) { r.quotaOf(n, QuotaEntity{User: name}) }).holding(ScopeUsers),
			one("delete", func(n *yaml.Node) { u.Delete = r.yes(n, "delete") }),
		)
		if logsIn {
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

// PasswordVariable is the variable that has a user's password where a file names none:
// ORDERS_PASSWORD.
func PasswordVariable(user string) string {
	name := notInVariables.ReplaceAllString(strings.ToUpper(user), "_") + "_PASSWORD"
	if name[0] >= '0' && name[0] <= '9' {
		name = "_" + name
	}
	return name
}

var notInVariables = regexp.MustCompile(`[^A-Z0-9]`)

// variable is how files of topicctl name one.
var variable = regexp.MustCompile(`^\$(?:\{(\w+)\}|(\w+))$`)

// password reads where it is. One that stands in the file itself is refused: files like these are
// shown to many.
func (r *reader) password(n *yaml.Node, user string) string {
	if n = followed(n); n.Kind == yaml.MappingNode {
		return "" // Strimzi names a secret of Kubernetes
	}
	text := n.Value
	if parts := variable.FindStringSubmatch(text); parts != nil {
		return "env:" + parts[1] + parts[2]
	}
	kind, where, _ := strings.Cut(text, ":")
	if text != "" && (kind != "env" && kind != "file" || where == "") {
		r.wrong(n, "the password of user %s stands in the file, where many can read it: put it into a variable or a file of its own, "+
			"and write password: env:%s, or file:PATH", user, PasswordVariable(user))
	}
	return text
}

// scram reads mechanisms.
func (r *reader) scram(n *yaml.Node) []string {
	var found []string
	for _, item := range r.items(n) {
		text := r.text(item, "mechanisms")
		name := strings.ToUpper(strings.ReplaceAll(text, "_", "-"))
		if !slices.Contains(Mechanisms, name) {
			r.wrong(item, "%q is no mechanism of SCRAM: write %s", text, strings.Join(Mechanisms, " or "))
			continue
		}
		found = append(found, name)
	}
	return found
}
