package security

import (
	"cmp"
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"

	"kvorum/protocol"
	"kvorum/protocol/owntag"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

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
var scramMechanisms = map[string]struct {
	id   kadm.ScramMechanism
	hash func() hash.Hash
}{kadm.ScramSha256.String(): {kadm.ScramSha256, sha256.New}, kadm.ScramSha512.String(): {kadm.ScramSha512, sha512.New}}

// defaultIterations is the iteration count of Kafka's tools, and the lowest that brokers accept. maxIterations is the highest.
const defaultIterations, maxIterations = 4096, 16384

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
	for _, name := range mechanisms { // Kafka allows one change per user in a request
		if err := setCredential(ctx, conn.Of(c), user, password, Credential{name, iterations}, false); err != nil {
			return err
		}
	}
	return nil
}

// saltBytes is the size of a salt. The decoy salts that brokers present for unknown users have the same size.
const saltBytes = 24

func setCredential(ctx context.Context, c *conn.Cluster, user, password string, credential Credential, endSessions bool) error {
	mechanism, ok := scramMechanisms[credential.Mechanism]
	switch {
	case password == "":
		return fmt.Errorf("set the password of user %s: the password is empty", user)
	case !ok:
		return fmt.Errorf("set the password of user %s: unknown SCRAM mechanism %s", user, credential.Mechanism)
	case credential.Iterations != 0 && (credential.Iterations < defaultIterations || credential.Iterations > maxIterations):
		return fmt.Errorf("set the password of user %s: %d iterations are outside the allowed range of %d to %d", user, credential.Iterations, defaultIterations,
			maxIterations)
	}
	set := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		Name: user, Mechanism: int8(mechanism.id), Iterations: cmp.Or(credential.Iterations, defaultIterations), Salt: make([]byte, saltBytes),
	}
	rand.Read(set.Salt)
	var err error
	if set.SaltedPassword, err = pbkdf2.Key(mechanism.hash, password, set.Salt, int(set.Iterations), mechanism.hash().Size()); err == nil {
		req := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{set}}
		if endSessions {
			req = endingSessions(req)
		}
		err = alterUser(ctx, c, req)
	}
	if err != nil {
		return fmt.Errorf("set the password of user %s for %s: %w", user, credential.Mechanism, err)
	}
	return nil
}

// DeleteUser deletes all SCRAM credentials of a user. kvorum then ends the user's sessions and revokes its delegation tokens. The user's ACLs remain.
func DeleteUser(ctx context.Context, cl connection.Cluster, user string) error {
	c := conn.Of(cl)
	users, err := Users(ctx, c, user)
	if err != nil {
		return err
	}
	if len(users) == 0 {
		return advice.Errorf(advice.ListUsers, "delete user %s: user not found", user)
	}
	credentials := users[0].Credentials
	if own := c.Access.Security.SASL(); own != nil && credentials[0].Mechanism == own.Name() {
		slices.Reverse(credentials) // A user who deletes their own credential loses the session, so that one must be the last.
	}
	for _, cred := range credentials {
		remove := kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: int8(scramMechanisms[cred.Mechanism].id)}
		if err := alterUser(ctx, c, &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{remove}}); err != nil {
			return fmt.Errorf("delete the password of user %s for %s: %w", user, cred.Mechanism, err)
		}
	}
	return nil
}

// UserACLs returns the ACLs that name a user's principal, whether or not the user exists. A cluster without an authorizer has none.
func UserACLs(ctx context.Context, c connection.Cluster, user string) ([]ACL, error) {
	acls, err := ACLs(ctx, c, ACL{Principal: "User:" + user})
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	}
	return acls, err
}

func endingSessions(req *kmsg.AlterUserSCRAMCredentialsRequest) *kmsg.AlterUserSCRAMCredentialsRequest {
	req.UnknownTags.Set(owntag.EndSessions, nil)
	return req
}

var errCannotEndSessions = errors.New("this cluster cannot end sessions, because its controller runs Apache Kafka or kvorum 0.10.0: " +
	"delete the user's ACLs to stop its open connections")

// alterUser sends a request for at most one user.
func alterUser(ctx context.Context, c *conn.Cluster, req *kmsg.AlterUserSCRAMCredentialsRequest) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return brokererror.WithMessage(err, *cmp.Or(r.ErrorMessage, new("")))
		}
	}
	_, requested := protocol.Tagged(&req.UnknownTags, owntag.EndSessions)
	if _, supported := protocol.Tagged(&resp.UnknownTags, owntag.EndSessions); requested && !supported {
		return errCannotEndSessions
	}
	return nil
}
