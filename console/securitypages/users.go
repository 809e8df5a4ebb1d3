package securitypages

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/security"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

const usersPath = "/security/users"

// scramMechanisms lists the mechanisms that a user can have a credential for.
var scramMechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}

var userOrders = web.Orders[security.User]{
	"user":       web.ByText(func(u *security.User) string { return u.Name }),
	"mechanisms": web.ByText(func(u *security.User) string { return strings.Join(mechanismsOf(*u), ", ") }),
}

func loadUsers(v *web.Request) (web.Rows[*security.User], error) {
	all, err := security.Users(v.Ctx, v.Cluster)
	if err != nil {
		return web.Rows[*security.User]{}, err
	}
	return userOrders.Page(v, web.PointersTo(web.Matching(v, all, func(u security.User) string { return u.Name })))
}

func showUsers(v *web.Request, users web.Rows[*security.User]) markup.Part {
	cells := func(u *security.User) []markup.Part {
		return []markup.Part{markup.Text(u.Name), markup.Text(strings.Join(mechanismsOf(*u), ", "))}
	}
	actions := func(u *security.User) markup.Part {
		return v.RowActions("Change password", markup.Path("security", "users", u.Name), markup.Path("security", "users", u.Name, "delete"))
	}
	return markup.Parts{securityViews(v), web.ListToolbar(v, "Create a user", "/security/create-user"),
		web.EditableTable(v, users, "SCRAM users", "No SCRAM users.", widget.TextColumns("User", "Mechanisms"), cells, actions)}
}

func mechanismsOf(u security.User) (names []string) {
	for _, c := range u.Credentials {
		names = append(names, c.Mechanism)
	}
	return names
}

// loadUser loads the user in the request's path.
func loadUser(v *web.Request) (security.User, error) {
	found, err := security.Users(v.Ctx, v.Cluster, v.PathValue("user"))
	if err != nil {
		return security.User{}, err
	}
	if len(found) == 0 {
		return security.User{}, web.NotFound(fmt.Errorf("user %s not found", v.PathValue("user")))
	}
	return found[0], nil
}

func loadMechanisms(*web.Request) ([]string, error) { return scramMechanisms, nil }

func showNewUser(v *web.Request, mechanisms []string) markup.Part {
	return newUserEditor(v, web.Inputs{Values: url.Values{"mechanism": mechanisms}})
}

func newUserEditor(v *web.Request, in web.Inputs) markup.Part {
	return v.Editor(usersPath, "Preview", usersPath, widget.Card("SCRAM user",
		web.InputGrid(in.Text("Name", "user", "alice", "ACLs refer to the user as `User:NAME`."), passwordInputs(in)),
		in.Checkboxes("Mechanisms", "mechanism", scramMechanisms...)))
}

func showUser(v *web.Request, u security.User) markup.Part { return passwordEditor(v, u, web.Inputs{}) }

func passwordEditor(v *web.Request, u security.User, in web.Inputs) markup.Part {
	return v.Editor(markup.Path("security", "users", u.Name), "Preview", usersPath, widget.Card("Change the password",
		widget.Notice("The new password replaces the user's credentials for "+strings.Join(mechanismsOf(u), " and ")+"."), web.InputGrid(passwordInputs(in))))
}

func passwordInputs(in web.Inputs) markup.Part {
	return markup.Parts{in.Password("Password", "password", "The cluster stores only a salted hash."), in.Password("Repeat the password", "repeated", "")}
}

// passwordFields lists the fields of passwordInputs.
var passwordFields = []string{"password", "repeated"}

// postedPassword returns the field "password". The field "repeated" is optional.
func postedPassword(v *web.Request) (string, error) {
	switch password := v.Posted("password"); {
	case password == "":
		return "", web.InvalidInput("password", errors.New("no password specified"))
	case v.PostForm.Has("repeated") && v.Posted("repeated") != password:
		return "", web.InvalidInput("repeated", errors.New("the passwords do not match: enter both again"))
	default:
		return password, nil
	}
}

// postedUser returns the new user and the mechanisms in a submitted form. An API client that specifies no mechanism gets both.
func postedUser(v *web.Request) (name string, mechanisms []string, err error) {
	if name = strings.TrimSpace(v.Posted("user")); name == "" {
		return "", nil, web.InvalidInput("user", errors.New("no user name specified"))
	}
	if existing, err := security.Users(v.Ctx, v.Cluster, name); err != nil {
		return "", nil, err
	} else if len(existing) > 0 {
		return "", nil, web.InvalidInput("user", fmt.Errorf("user %s already exists: change its password instead", name))
	}
	mechanisms = slices.Compact(slices.Sorted(slices.Values(v.PostForm["mechanism"])))
	if len(mechanisms) == 0 && web.IsAPIRequest(v.Request) {
		mechanisms = scramMechanisms
	}
	if len(mechanisms) == 0 || slices.ContainsFunc(mechanisms, func(m string) bool { return !slices.Contains(scramMechanisms, m) }) {
		return "", nil, web.InvalidInput("mechanism", fmt.Errorf("invalid mechanisms: select %s, or both", strings.Join(scramMechanisms, ", ")))
	}
	return name, mechanisms, nil
}

// planCreateUser plans to create the SCRAM user "user" with the field "password", for each field "mechanism".
func planCreateUser(v *web.Request) (*web.Plan, error) {
	if err := requireAlter(v); err != nil {
		return nil, err
	}
	p := &web.Plan{Title: "Create a user", Button: "Create user", Then: usersPath, Back: usersPath, Secrets: passwordFields}
	name, mechanisms, err := postedUser(v)
	var password string
	if err == nil {
		password, err = postedPassword(v)
	}
	if err != nil {
		return nil, web.Redisplay(err, p.Title, newUserEditor(v, web.Inputs{Values: v.PostForm, Err: err}))
	}
	p.Steps = []web.Step{{What: "user " + name, After: new(strings.Join(mechanisms, ", "))}}
	p.Warnings = aclWarnings(v, name, "The user inherits an ACL that already exists: ")
	p.Do = func(ctx context.Context) error {
		return v.AwaitApplied(security.SetPassword(ctx, v.Cluster, name, password, mechanisms, 0))
	}
	return p, nil
}

// aclWarnings returns a warning with the prefix for each ACL that names a user.
func aclWarnings(v *web.Request, user, prefix string) (warnings []string) {
	acls, err := security.UserACLs(v.Ctx, v.Cluster, user)
	if err != nil {
		return []string{"The ACLs of User:" + user + " are unknown: " + err.Error()}
	}
	for _, a := range acls {
		warnings = append(warnings, prefix+a.String())
	}
	return warnings
}

// credentialsPlan starts a plan that invalidates the credentials of the user in the path.
func credentialsPlan(v *web.Request) (*web.Plan, security.User, error) {
	state, err := loadAuthorization(v)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, security.User{}, err
	}
	u, err := loadUser(v)
	return &web.Plan{Then: usersPath, Back: usersPath, Destructive: true, Warnings: state.ChangeCredentials(u.Name)}, u, err
}

// planChangePassword plans to replace every credential of a user with the field "password", so that the old password stops working.
func planChangePassword(v *web.Request) (*web.Plan, error) {
	p, u, err := credentialsPlan(v)
	if err != nil {
		return nil, err
	}
	p.Title, p.Button, p.Secrets = "Change the password of user "+u.Name, "Change password", passwordFields
	password, err := postedPassword(v)
	if err != nil {
		return nil, web.Redisplay(err, p.Title, passwordEditor(v, u, web.Inputs{Err: err}))
	}
	for _, c := range u.Credentials {
		p.Steps = append(p.Steps, web.Step{What: c.Mechanism + " password of user " + u.Name, Before: new("(hidden)"), After: new("(new value, hidden)")})
	}
	p.Note = "Clients with the old password can no longer authenticate. kvorum ends their sessions after a grace period of 15 minutes by default."
	p.Do = func(ctx context.Context) error {
		_, err := security.ChangePassword(ctx, v.Cluster, u, password, security.PasswordChange{})
		return v.AwaitRevoked(err)
	}
	return p, nil
}

// planDeleteUser plans to delete the credentials of a user.
func planDeleteUser(v *web.Request) (*web.Plan, error) {
	p, u, err := credentialsPlan(v)
	if err != nil {
		return nil, err
	}
	p.Title, p.Button, p.Note = "Delete user "+u.Name, "Delete user", "The user's ACLs and quotas are not deleted."
	p.Warnings = append(p.Warnings, aclWarnings(v, u.Name, "This ACL remains, and applies to a later user with the same name: ")...)
	p.Steps = []web.Step{{What: "user " + u.Name, Before: new(strings.Join(mechanismsOf(u), ", "))}}
	p.Do = func(ctx context.Context) error { return v.AwaitRevoked(security.DeleteUser(ctx, v.Cluster, u.Name)) }
	return p, nil
}
