package console

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

const usersPath = "/security/users"

// scramMechanisms lists the mechanisms that a user can have a credential for.
var scramMechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}

var userOrders = orders[admin.User]{
	"user":       byText(func(u *admin.User) string { return u.Name }),
	"mechanisms": byText(func(u *admin.User) string { return strings.Join(mechanismsOf(*u), ", ") }),
}

func loadUsers(v *pageRequest) (rows[*admin.User], error) {
	all, err := v.cluster.Users(v.ctx)
	if err != nil {
		return rows[*admin.User]{}, err
	}
	return userOrders.page(v, pointersTo(matching(v, all, func(u admin.User) string { return u.Name })))
}

func showUsers(v *pageRequest, users rows[*admin.User]) markup.Part {
	cells := func(u *admin.User) []markup.Part {
		return []markup.Part{markup.Text(u.Name), markup.Text(strings.Join(mechanismsOf(*u), ", "))}
	}
	actions := func(u *admin.User) markup.Part {
		return v.rowActions("Change password", markup.Path("security", "users", u.Name), markup.Path("security", "users", u.Name, "delete"))
	}
	return markup.Parts{securityViews(v), listToolbar(v, "Create a user", "/security/create-user"),
		editableTable(v, users, "SCRAM users", "No SCRAM users.", widget.TextColumns("User", "Mechanisms"), cells, actions)}
}

func mechanismsOf(u admin.User) (names []string) {
	for _, c := range u.Credentials {
		names = append(names, c.Mechanism)
	}
	return names
}

// loadUser loads the user in the request's path.
func loadUser(v *pageRequest) (admin.User, error) {
	found, err := v.cluster.Users(v.ctx, v.PathValue("user"))
	if err != nil {
		return admin.User{}, err
	}
	if len(found) == 0 {
		return admin.User{}, notFoundError{fmt.Errorf("user %s not found", v.PathValue("user"))}
	}
	return found[0], nil
}

func loadMechanisms(*pageRequest) ([]string, error) { return scramMechanisms, nil }

func showNewUser(v *pageRequest, mechanisms []string) markup.Part {
	return newUserEditor(v, inputs{values: url.Values{"mechanism": mechanisms}})
}

func newUserEditor(v *pageRequest, in inputs) markup.Part {
	return v.editor(usersPath, "Preview", usersPath, widget.Card("SCRAM user",
		inputGrid(in.text("Name", "user", "alice", "ACLs refer to the user as `User:NAME`."), passwordInputs(in)),
		in.checkboxes("Mechanisms", "mechanism", scramMechanisms...)))
}

func showUser(v *pageRequest, u admin.User) markup.Part { return passwordEditor(v, u, inputs{}) }

func passwordEditor(v *pageRequest, u admin.User, in inputs) markup.Part {
	return v.editor(markup.Path("security", "users", u.Name), "Preview", usersPath, widget.Card("Change the password",
		widget.Notice("The new password replaces the user's credentials for "+strings.Join(mechanismsOf(u), " and ")+"."), inputGrid(passwordInputs(in))))
}

func passwordInputs(in inputs) markup.Part {
	return markup.Parts{in.password("Password", "password", "The cluster stores only a salted hash."), in.password("Repeat the password", "repeated", "")}
}

// passwordFields lists the fields of passwordInputs.
var passwordFields = []string{"password", "repeated"}

// postedPassword returns the field "password". The field "repeated" is optional.
func postedPassword(v *pageRequest) (string, error) {
	switch password := v.posted("password"); {
	case password == "":
		return "", invalidInput("password", errors.New("no password specified"))
	case v.PostForm.Has("repeated") && v.posted("repeated") != password:
		return "", invalidInput("repeated", errors.New("the passwords do not match: enter both again"))
	default:
		return password, nil
	}
}

// postedUser returns the new user and the mechanisms in a submitted form. An API client that specifies no mechanism gets both.
func postedUser(v *pageRequest) (name string, mechanisms []string, err error) {
	if name = strings.TrimSpace(v.posted("user")); name == "" {
		return "", nil, invalidInput("user", errors.New("no user name specified"))
	}
	if existing, err := v.cluster.Users(v.ctx, name); err != nil {
		return "", nil, err
	} else if len(existing) > 0 {
		return "", nil, invalidInput("user", fmt.Errorf("user %s already exists: change its password instead", name))
	}
	mechanisms = slices.Compact(slices.Sorted(slices.Values(v.PostForm["mechanism"])))
	if len(mechanisms) == 0 && isAPIRequest(v.Request) {
		mechanisms = scramMechanisms
	}
	if len(mechanisms) == 0 || slices.ContainsFunc(mechanisms, func(m string) bool { return !slices.Contains(scramMechanisms, m) }) {
		return "", nil, invalidInput("mechanism", fmt.Errorf("invalid mechanisms: select %s, or both", strings.Join(scramMechanisms, ", ")))
	}
	return name, mechanisms, nil
}

// planCreateUser plans to create the SCRAM user "user" with the field "password", for each field "mechanism".
func planCreateUser(v *pageRequest) (*plan, error) {
	if err := requireAlter(v); err != nil {
		return nil, err
	}
	p := &plan{title: "Create a user", button: "Create user", then: usersPath, back: usersPath, secrets: passwordFields}
	name, mechanisms, err := postedUser(v)
	var password string
	if err == nil {
		password, err = postedPassword(v)
	}
	if err != nil {
		return nil, redisplay(err, p.title, newUserEditor(v, inputs{v.PostForm, err}))
	}
	p.Steps = []step{{What: "user " + name, After: new(strings.Join(mechanisms, ", "))}}
	p.do = func(ctx context.Context) error {
		return v.awaitApplied(v.cluster.SetPassword(ctx, name, password, mechanisms, 0))
	}
	return p, nil
}

// credentialsPlan starts a plan that invalidates the credentials of the user in the path.
func credentialsPlan(v *pageRequest) (*plan, admin.User, error) {
	state, err := loadAuthorization(v)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, admin.User{}, err
	}
	u, err := loadUser(v)
	return &plan{then: usersPath, back: usersPath, destructive: true, Warnings: state.ChangeCredentials(u.Name)}, u, err
}

// planChangePassword plans to replace every credential of a user with the field "password", so that the old password stops working.
func planChangePassword(v *pageRequest) (*plan, error) {
	p, u, err := credentialsPlan(v)
	if err != nil {
		return nil, err
	}
	p.title, p.button, p.secrets = "Change the password of user "+u.Name, "Change password", passwordFields
	password, err := postedPassword(v)
	if err != nil {
		return nil, redisplay(err, p.title, passwordEditor(v, u, inputs{err: err}))
	}
	for _, c := range u.Credentials {
		p.Steps = append(p.Steps, step{What: c.Mechanism + " password of user " + u.Name, Before: new("(hidden)"), After: new("(new value, hidden)")})
	}
	p.Note = "Clients with the old password can no longer authenticate. Their open connections remain until they reauthenticate."
	p.do = func(ctx context.Context) error {
		for _, c := range u.Credentials { // Each credential keeps its number of iterations.
			if err := v.cluster.SetPassword(ctx, u.Name, password, []string{c.Mechanism}, c.Iterations); err != nil {
				return err
			}
		}
		return v.awaitApplied(nil)
	}
	return p, nil
}

// planDeleteUser plans to delete the credentials of a user.
func planDeleteUser(v *pageRequest) (*plan, error) {
	p, u, err := credentialsPlan(v)
	if err != nil {
		return nil, err
	}
	p.title, p.button, p.Note = "Delete user "+u.Name, "Delete user", "The user's ACLs and quotas are not deleted."
	p.Steps = []step{{What: "user " + u.Name, Before: new(strings.Join(mechanismsOf(u), ", "))}}
	p.do = func(ctx context.Context) error { return v.awaitApplied(v.cluster.DeleteUser(ctx, u.Name)) }
	return p, nil
}
