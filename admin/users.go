package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/internal/sorting"
)

// User is one who logs in by SCRAM.
type User struct {
	Name        string       `json:"user"`
	Credentials []Credential `json:"credentials"`
}

// Credential is what a password of a user is checked with, as far as a cluster tells it.
type Credential struct {
	Mechanism  string `json:"mechanism"`
	Iterations int32  `json:"iterations"`
}

// scramMechanisms are those of SCRAM, by their names.
var scramMechanisms = map[string]kadm.ScramMechanism{
	kadm.ScramSha256.String(): kadm.ScramSha256, kadm.ScramSha512.String(): kadm.ScramSha512,
}

// Users lists the users of the cluster, or some of them; who does not exist is left out.
func (c *Cluster) Users(ctx context.Context, names ...string) ([]User, error) {
	ctx, cancel := c.within(ctx)
	defer cancel()
	described, err := c.admin.DescribeUserSCRAMs(ctx, names...)
	if err != nil {
		return nil, fmt.Errorf("list the users: %w", err)
	}
	users := []User{}
	for _, d := range described.Sorted() {
		if errors.Is(d.Err, kerr.ResourceNotFound) {
			continue
		}
		if d.Err != nil {
			return nil, fmt.Errorf("describe user %s: %w", d.User, refused(d.Err, d.ErrMessage))
		}
		u := User{Name: d.User, Credentials: []Credential{}}
		for _, i := range d.CredInfos {
			u.Credentials = append(u.Credentials, Credential{i.Mechanism.String(), i.Iterations})
		}
		sorting.By(u.Credentials, func(a, b Credential) int { return strings.Compare(a.Mechanism, b.Mechanism) })
		users = append(users, u)
	}
	return users, nil
}

// SetPassword gives a user a password for each of the mechanisms, and makes the user if there is
// none. iterations make it harder to guess from what the cluster keeps; 0 is Kafka's default.
func (c *Cluster) SetPassword(ctx context.Context, user, password string, mechanisms []string, iterations int32) error {
	if password == "" {
		return fmt.Errorf("set the password of user %s: it is empty", user)
	}
	for _, name := range mechanisms { // Kafka changes a user once in a request
		mechanism, ok := scramMechanisms[name]
		if !ok {
			return fmt.Errorf("set the password of user %s: there is no mechanism %s", user, name)
		}
		set := []kadm.UpsertSCRAM{{User: user, Mechanism: mechanism, Iterations: iterations, Password: password}}
		if err := c.alterUser(ctx, user, nil, set); err != nil {
			return fmt.Errorf("set the password of user %s for %s: %w", user, name, err)
		}
	}
	return nil
}

// DeleteUser removes all passwords of a user. What entries allow the user stays.
func (c *Cluster) DeleteUser(ctx context.Context, user string) error {
	users, err := c.Users(ctx, user)
	if err != nil {
		return err
	}
	if len(users) == 0 {
		return advise(ListUsers, "delete user %s: there is no such user", user)
	}
	for _, cred := range users[0].Credentials {
		if err := c.alterUser(ctx, user, []kadm.DeleteSCRAM{{User: user, Mechanism: scramMechanisms[cred.Mechanism]}}, nil); err != nil {
			return fmt.Errorf("delete the password of user %s for %s: %w", user, cred.Mechanism, err)
		}
	}
	return nil
}

func (c *Cluster) alterUser(ctx context.Context, user string, remove []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	ctx, cancel := c.within(ctx)
	defer cancel()
	answers, err := c.admin.AlterUserSCRAMs(ctx, remove, set)
	if err != nil {
		return err
	}
	return refused(answers[user].Err, answers[user].ErrMessage)
}
