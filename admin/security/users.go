package security

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
)

// User is a user with SCRAM credentials.
type User struct {
	Name        string       `json:"user"`
	Credentials []Credential `json:"credentials"`
}

// Credential holds the public parameters of a SCRAM credential.
type Credential struct {
	Mechanism  string `json:"mechanism"`
	Iterations int32  `json:"iterations"`
}

// scramMechanisms maps names to SCRAM mechanisms.
var scramMechanisms = map[string]kadm.ScramMechanism{
	kadm.ScramSha256.String(): kadm.ScramSha256, kadm.ScramSha512.String(): kadm.ScramSha512,
}

// Users returns all SCRAM users, or only the named ones. Users that do not exist are omitted.
func Users(ctx context.Context, cl connection.Cluster, names ...string) ([]User, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	described, err := c.Admin.DescribeUserSCRAMs(ctx, names...)
	if err != nil {
		return nil, fmt.Errorf("list users: %w", err)
	}
	users := []User{}
	for _, d := range described.Sorted() {
		if errors.Is(d.Err, kerr.ResourceNotFound) {
			continue
		}
		if d.Err != nil {
			return nil, fmt.Errorf("describe user %s: %w", d.User, brokererror.WithMessage(d.Err, d.ErrMessage))
		}
		u := User{Name: d.User, Credentials: []Credential{}}
		for _, i := range d.CredInfos {
			u.Credentials = append(u.Credentials, Credential{i.Mechanism.String(), i.Iterations})
		}
		slices.SortFunc(u.Credentials, func(a, b Credential) int { return strings.Compare(a.Mechanism, b.Mechanism) })
		users = append(users, u)
	}
	return users, nil
}

// SetPassword sets a user's password for each of the mechanisms, creating the user if necessary. More iterations make the stored credential harder to
// brute-force; 0 means Kafka's default.
func SetPassword(ctx context.Context, c connection.Cluster, user, password string, mechanisms []string, iterations int32) error {
	if password == "" {
		return fmt.Errorf("set the password of user %s: the password is empty", user)
	}
	for _, name := range mechanisms { // Kafka allows one change per user in a request
		mechanism, ok := scramMechanisms[name]
		if !ok {
			return fmt.Errorf("set the password of user %s: unknown SCRAM mechanism %s", user, name)
		}
		set := []kadm.UpsertSCRAM{{User: user, Mechanism: mechanism, Iterations: iterations, Password: password}}
		if err := alterUser(ctx, conn.Of(c), user, nil, set); err != nil {
			return fmt.Errorf("set the password of user %s for %s: %w", user, name, err)
		}
	}
	return nil
}

// DeleteUser deletes all SCRAM credentials of a user. It does not delete the user's ACLs.
func DeleteUser(ctx context.Context, c connection.Cluster, user string) error {
	users, err := Users(ctx, c, user)
	if err != nil {
		return err
	}
	if len(users) == 0 {
		return advice.Errorf(advice.ListUsers, "delete user %s: user not found", user)
	}
	for _, cred := range users[0].Credentials {
		if err := alterUser(ctx, conn.Of(c), user, []kadm.DeleteSCRAM{{User: user, Mechanism: scramMechanisms[cred.Mechanism]}}, nil); err != nil {
			return fmt.Errorf("delete the password of user %s for %s: %w", user, cred.Mechanism, err)
		}
	}
	return nil
}

func alterUser(ctx context.Context, c *conn.Cluster, user string, remove []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	responses, err := c.Admin.AlterUserSCRAMs(ctx, remove, set)
	if err != nil {
		return err
	}
	return brokererror.WithMessage(responses[user].Err, responses[user].ErrMessage)
}
