package reconcile

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"kvorum/admin/declared"
	"kvorum/admin/internal/conn"
	"kvorum/admin/security"
)

// Passwords returns the declared password of a user.
type Passwords func(declared.UserChange) (string, error)

// NoPasswordError means that a password was not supplied. That is acceptable for an existing user, because a pipeline often runs without the secrets.
type NoPasswordError struct{ error }

// NoPassword marks the error of a Passwords function as a NoPasswordError.
func NoPassword(err error) error { return NoPasswordError{err} }

// comparePasswords compares the declared passwords of the existing users with the cluster, and stores the results in have. It returns the users whose
// passwords were not supplied.
func comparePasswords(ctx context.Context, c *conn.Cluster, users []declared.User, have *declared.State, passwords Passwords) (uncompared []string) {
	states := make([]declared.PasswordState, len(users))
	var group errgroup.Group
	group.SetLimit(checkConcurrency)
	for i, u := range users {
		if u.Delete || len(have.Users[u.Name]) == 0 {
			continue
		}
		switch password, err := passwords(declared.UserChange{Name: u.Name, Password: u.Password, At: u.At}); {
		case errors.As(err, new(NoPasswordError)):
			uncompared = append(uncompared, u.Name)
		case err != nil:
			states[i] = declared.PasswordUnknown // Applier.Check reports the error.
		default:
			group.Go(func() error {
				states[i] = comparePassword(ctx, c, u.Name, have.Users[u.Name], password)
				return nil
			})
		}
	}
	_ = group.Wait() // The results are in states.
	have.ComparedPasswords = map[string]declared.PasswordState{}
	for i, u := range users {
		have.ComparedPasswords[u.Name] = states[i]
	}
	return uncompared
}

func comparePassword(ctx context.Context, c *conn.Cluster, name string, credentials []declared.Credential, password string) declared.PasswordState {
	user := security.User{Name: name}
	for _, credential := range credentials {
		user.Credentials = append(user.Credentials, security.Credential{Mechanism: credential.Mechanism})
	}
	switch same, err := security.HasPassword(ctx, c, user, password); {
	case err != nil:
		return declared.PasswordUnknown
	case same:
		return declared.PasswordSame
	}
	return declared.PasswordDiffers
}
