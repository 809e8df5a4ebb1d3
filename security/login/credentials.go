package login

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/config"
)

// Passwords lists the password-based SASL mechanisms, strongest first.
var Passwords = []string{config.ScramSHA512, config.ScramSHA256, config.Plain}

// withMechanism returns a copy of s that authenticates with m. s may be nil.
func (s *Settings) withMechanism(m sasl.Mechanism) *Settings {
	other := &Settings{}
	if s != nil {
		*other = *s
	}
	other.sasl = m
	return other
}

// As returns a copy of s that authenticates with the given user name and password instead of its own credentials.
func (s *Settings) As(mechanism, user, password string) (*Settings, error) {
	if user == "" || password == "" {
		return nil, fmt.Errorf("authentication requires a username and a password")
	}
	m, err := newPasswordMechanism(mechanism, scram.Auth{User: user, Pass: password})
	return s.withMechanism(m), err
}

// Bearer returns a copy of s that authenticates with OAUTHBEARER. It calls token for each new connection.
func (s *Settings) Bearer(token func() string) *Settings {
	return s.withMechanism(bearerMechanism{Mechanism: oauth.Oauth(func(context.Context) (oauth.Auth, error) { return oauth.Auth{Token: token()}, nil })})
}

// Delegated returns a copy of s that authenticates with a delegation token. It calls token for each new connection to get the token's ID and
// password.
func (s *Settings) Delegated(token func() (id, password string)) *Settings {
	return s.withMechanism(scram.Sha512(func(context.Context) (scram.Auth, error) {
		id, password := token()
		return scram.Auth{User: id, Pass: password, IsToken: true}, nil
	}))
}

func newPasswordMechanism(mechanism string, auth scram.Auth) (m sasl.Mechanism, err error) {
	switch mechanism {
	case config.ScramSHA256:
		m = auth.AsSha256Mechanism()
	case config.ScramSHA512:
		m = auth.AsSha512Mechanism()
	case config.Plain:
		m = plain.Auth{User: auth.User, Pass: auth.Pass}.AsMechanism()
	default:
		return nil, fmt.Errorf("%q is not a password-based SASL mechanism: use one of %v", mechanism, Passwords)
	}
	if auth.IsToken {
		return m, nil
	}
	return passwordMechanism{m, auth.User, auth.Pass}, nil
}
