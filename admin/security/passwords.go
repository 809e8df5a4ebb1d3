package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
)

// ErrCannotCompare means that the listener that the client uses does not support the last of a user's SCRAM mechanisms.
var ErrCannotCompare = errors.New("the listener does not support the user's strongest SCRAM mechanism")

// HasPassword reports whether a user has a password. Kafka does not disclose credentials, so HasPassword authenticates as the user, with each of the user's
// mechanisms that the listener supports. A broker logs and audits those attempts.
func HasPassword(ctx context.Context, cl connection.Cluster, u User, password string) (bool, error) {
	c, result := conn.Of(cl), error(nil)
	if c.Access.Security.SASL() == nil || len(u.Credentials) == 0 {
		return false, ErrCannotCompare
	}
	for _, credential := range u.Credentials {
		settings, err := c.Access.Security.As(credential.Mechanism, u.Name, password)
		if err != nil {
			return false, err
		}
		switch client, _, err := (conn.Access{Brokers: c.Access.Brokers, Timeout: c.Access.Timeout, Security: settings}).Open(ctx); {
		case err == nil:
			client.Close()
			result = nil // A change sets the credentials in this order, so it has not stopped before this one.
		case errors.Is(err, kerr.UnsupportedSaslMechanism): // Such an error also counts as a failed authentication.
			result = ErrCannotCompare
		case errors.Is(err, kerr.SaslAuthenticationFailed):
			return false, nil
		default:
			return false, fmt.Errorf("authenticate as user %s: %w", u.Name, err)
		}
	}
	return result == nil, result
}

// PasswordChange holds the options of ChangePassword.
type PasswordChange struct {
	// Iterations is the new SCRAM iteration count. If it is 0, each credential keeps its own.
	Iterations int32
	// EndSessions ends the user's sessions immediately instead of after the brokers' grace period. Apache Kafka does not support it.
	EndSessions bool
}

// ChangePassword replaces the password of all of a user's credentials, so that the previous password stops working. It returns false if the user is known to
// have that password already. It then changes nothing unless the sessions are to end.
func ChangePassword(ctx context.Context, cl connection.Cluster, u User, password string, how PasswordChange) (changed bool, err error) {
	c := conn.Of(cl)
	if how.EndSessions {
		if err := CheckEndSessions(ctx, c); err != nil {
			return false, err
		}
	}
	same := false
	if how.Iterations == 0 {
		same, _ = HasPassword(ctx, c, u, password) // If the result is unknown, setting the password is safe.
	}
	if same && !how.EndSessions {
		return false, nil
	}
	for i, credential := range u.Credentials {
		credential.Iterations = cmp.Or(how.Iterations, credential.Iterations)
		// Before the last change, a client could authenticate again with the previous password.
		if err := setCredential(ctx, c, u.Name, password, credential, how.EndSessions && i == len(u.Credentials)-1); err != nil {
			return i > 0 && !same, err
		}
	}
	return !same, nil
}

// CheckEndSessions returns an error if the cluster cannot end a user's sessions on request.
func CheckEndSessions(ctx context.Context, c connection.Cluster) error {
	return alterUser(ctx, conn.Of(c), endingSessions(kmsg.NewPtrAlterUserSCRAMCredentialsRequest()))
}
