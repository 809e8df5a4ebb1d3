package secure

import (
	"context"
	"encoding/base64"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	franz "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/config"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/security"
)

// step passes a request to an authenticator.
func step(a listener.Authenticator, version int16, body kmsg.Request) (kmsg.Response, *listener.Login, error) {
	body.SetVersion(version)
	resp, in, err := a.Step(context.Background(), &listener.Request{Request: &protocol.Request{Body: body}})
	return resp.Message(), in, err
}

func handshake(mechanism string) *kmsg.SASLHandshakeRequest {
	r := kmsg.NewPtrSASLHandshakeRequest()
	r.Mechanism = mechanism
	return r
}

func token(message []byte) *kmsg.SASLAuthenticateRequest {
	r := kmsg.NewPtrSASLAuthenticateRequest()
	r.SASLAuthBytes = message
	return r
}

// logins returns the Logins of a listener with PLAIN users and the given metadata records.
func logins(t *testing.T, records []record.Message, change func(*config.SASL)) *Logins {
	t.Helper()
	im, err := image.Fold(image.Empty(), 0, 1, 1, records)
	if err != nil {
		t.Fatal(err)
	}
	settings := &config.SASL{Mechanisms: []string{config.Plain, config.ScramSHA256, config.ScramSHA512}, Passwords: map[string]string{"ops": "secret", "b": "b"}}
	if change != nil {
		change(settings)
	}
	known := CredentialSource{Image: func() *image.Image { return im }, Cluster: "cluster"}
	l, err := OpenLogins(&config.Listener{Name: "CLIENTS", SASL: settings}, known, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// authenticate runs a client's SASL exchange and returns the last response.
func authenticate(a listener.Authenticator, client franz.Mechanism) (*kmsg.SASLAuthenticateResponse, *listener.Login, error) {
	if _, _, err := step(a, 1, handshake(client.Name())); err != nil {
		return nil, nil, err
	}
	session, message, err := client.Authenticate(context.Background(), "")
	for err == nil {
		resp, in, failed := step(a, 2, token(message))
		response, _ := resp.(*kmsg.SASLAuthenticateResponse) // nil if the client is disconnected
		if failed != nil || in != nil {
			return response, in, failed
		}
		_, message, err = session.Challenge(response.SASLAuthBytes)
	}
	return nil, nil, err
}

func user(name, password string) franz.Mechanism {
	return plain.Auth{User: name, Pass: password}.AsMechanism()
}

// TestUnknownUserSaltIsConsistent checks that the salt for an unknown user is the same on every broker and differs between mechanisms, as it does for
// real users.
func TestUnknownUserSaltIsConsistent(t *testing.T) {
	salt := func(mechanism string) string {
		response, _, err := (&authenticator{Logins: logins(t, nil, nil)}).begin(mechanism).Next([]byte("n,,n=nobody,r=theirs"))
		if err != nil {
			t.Fatal(err)
		}
		_, salt, _ := strings.Cut(string(response), ",s=")
		return salt
	}
	one, another := salt(config.ScramSHA512), salt(config.ScramSHA512)
	if one != another || one == salt(config.ScramSHA256) {
		t.Error("the salts reveal that the user does not exist")
	}
}

// TestAuthenticationErrors checks that invalid exchanges fail with an error that gives the reason.
func TestAuthenticationErrors(t *testing.T) {
	all := logins(t, nil, func(s *config.SASL) { s.Mechanisms = []string{config.Plain, config.ScramSHA512} })
	for _, c := range []struct {
		name  string
		steps func(a listener.Authenticator) error
		want  string
	}{
		{"a token before the handshake", func(a listener.Authenticator) error { _, _, err := step(a, 1, token(nil)); return err }, "before SaslHandshake"},
		{"a disabled mechanism", func(a listener.Authenticator) error { _, _, err := step(a, 1, handshake("SCRAM-SHA-256")); return err },
			`mechanism "SCRAM-SHA-256", which is not in sasl.enabled.mechanisms`},
		{"two handshakes", func(a listener.Authenticator) error {
			_, _, first := step(a, 1, handshake("PLAIN"))
			_, _, second := step(a, 1, handshake("PLAIN"))
			return errors.Join(first, second)
		}, "a second SaslHandshake"},
		{"a wrong password", func(a listener.Authenticator) error { _, _, err := authenticate(a, user("ops", "hunter2")); return err },
			"PLAIN authentication: Authentication failed: Invalid username or password"},
	} {
		err := c.steps(all.New())
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got error %v, want it to contain %q", c.name, err, c.want)
		}
		if who := interface{ Claimed() string }(nil); c.name == "a wrong password" && (!errors.As(err, &who) || who.Claimed() != "ops") {
			t.Errorf("error %v does not carry the claimed user name", err)
		}
	}
}

// TestFailedAuthenticationIsDelayed checks that a wrong password or mechanism is answered only after the failure delay.
func TestFailedAuthenticationIsDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := logins(t, nil, func(s *config.SASL) { s.FailureDelay, s.Mechanisms = time.Minute, []string{config.Plain} })
		for _, client := range []franz.Mechanism{user("ops", "wrong"), scram.Auth{User: "ops", Pass: "secret"}.AsSha256Mechanism()} {
			start := time.Now()
			if _, _, err := authenticate(all.New(), client); err == nil || time.Since(start) != time.Minute {
				t.Errorf("%s: got %v after %v", client.Name(), err, time.Since(start))
			}
		}
	})
}

// TestReauthentication checks that re-authentication requires the same user and mechanism, and starts a new session.
func TestReauthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := logins(t, nil, func(s *config.SASL) { s.Sessions = map[string]time.Duration{config.Plain: time.Hour} })
		for _, c := range []struct {
			again franz.Mechanism
			want  string
		}{
			{user("ops", "secret"), ""},
			{user("ops", "wrong"), "Authentication failed: Invalid username or password"},
			{user("b", "b"), "Cannot change principals during re-authentication from User.ops: User.b"},
			{scram.Auth{User: "ops", Pass: "secret"}.AsSha256Mechanism(),
				"SASL mechanism 'SCRAM-SHA-256' requested by client is not supported for re-authentication of mechanism 'PLAIN'"},
		} {
			a := all.New()
			if _, _, err := authenticate(a, user("ops", "secret")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(50 * time.Minute)
			response, in, err := authenticate(a, c.again)
			if c.want != "" {
				if err == nil || response.ErrorMessage == nil || *response.ErrorMessage != c.want {
					t.Errorf("got response %+v (%v), want %s", response, err, c.want)
				}
				continue
			}
			if err != nil || in.Principal.Name != "ops" || time.Until(in.Expires) != time.Hour || response.SessionLifetimeMillis != 3_600_000 {
				t.Errorf("%+v, %+v, %v", response, in, err)
			}
		}
	})
}

// TestDelegationTokenAuthentication checks that a token authenticates its owner until it expires.
func TestDelegationTokenAuthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secret := []byte("the cluster's")
		tokenOf := func(id string, left time.Duration) record.Message {
			ends := time.Now().Add(left).UnixMilli()
			return record.Message{Record: &record.DelegationTokenRecord{
				TokenID: id, Owner: "User:o:w", Requester: "User:r", MaxTimestamp: ends, ExpirationTimestamp: ends,
			}}
		}
		stored := []record.Message{tokenOf("good", time.Hour), tokenOf("old", time.Second-time.Millisecond)}
		all := logins(t, stored, func(s *config.SASL) {
			s.TokenSecret, s.Sessions = string(secret), map[string]time.Duration{config.ScramSHA512: 24 * time.Hour}
		})
		closed := logins(t, stored, nil)
		for _, c := range []struct {
			id, secret string
			at         *Logins
			want       string
		}{
			{"good", string(secret), all, ""},
			{"good", "another", all, "invalid username or password"},
			{"old", string(secret), all, "the delegation token expired on 2"},
			{"none", string(secret), all, "delegation token not found"},
			{"good", "", closed, "delegation.token.secret.key is not set on this node"},
		} {
			password := base64.StdEncoding.EncodeToString(image.TokenHMAC([]byte(c.secret), c.id))
			auth := scram.Auth{User: c.id, Pass: password, IsToken: true}
			for _, client := range []franz.Mechanism{auth.AsSha512Mechanism(), auth.AsSha256Mechanism(), auth.AsSha512Mechanism()} {
				response, in, err := authenticate(c.at.New(), client)
				if c.want != "" {
					if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(*response.ErrorMessage, c.want) {
						t.Errorf("%s: got error %v, want it to contain %q", c.id, err, c.want)
					}
					continue
				}
				want := protocol.Principal{Type: "User", Name: "o:w", TokenAuthenticated: true}
				if err != nil || in.Principal != want || response.SessionLifetimeMillis != 3_600_000 {
					t.Errorf("%+v, %+v, %v", response, in, err)
				}
			}
		}
		auth := scram.Auth{User: "good", Pass: base64.StdEncoding.EncodeToString(image.TokenHMAC(secret, "good"))}
		if _, _, err := authenticate(all.New(), auth.AsSha256Mechanism()); err == nil {
			t.Error("a token was accepted as a regular SCRAM user")
		}
	})
}

// TestScramRejectsLowIterations checks that a stored credential with too few iterations is rejected, as in Apache Kafka.
func TestScramRejectsLowIterations(t *testing.T) {
	c, err := security.ScramFromPassword("ops", image.ScramSHA256, "secret", []byte("salt"), 4096)
	if err != nil {
		t.Fatal(err)
	}
	for iterations, want := range map[int32]string{4096: "", 4095: "has 4095 iterations"} {
		all := logins(t, []record.Message{{Record: &record.UserScramCredentialRecord{
			Name: "ops", Mechanism: int8(image.ScramSHA256), Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: iterations,
		}}}, nil)
		_, in, err := authenticate(all.New(), scram.Auth{User: "ops", Pass: "secret"}.AsSha256Mechanism())
		if want == "" && (err != nil || in.Principal.Name != "ops" || !in.Expires.IsZero()) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%d iterations: %+v, %v", iterations, in, err)
		}
	}
}

// TestStaleImageRejectsUsers checks that a stale image authenticates only the users that the node exempts. Other clients get no response, whether or
// not the user exists.
func TestStaleImageRejectsUsers(t *testing.T) {
	var users []record.Message
	for _, name := range []string{"ops", "root"} {
		c, err := security.ScramFromPassword(name, image.ScramSHA256, "secret", []byte("salt"), 4096)
		if err != nil {
			t.Fatal(err)
		}
		users = append(users, record.Message{Record: &record.UserScramCredentialRecord{
			Name: name, Mechanism: int8(image.ScramSHA256), Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations,
		}})
	}
	all := logins(t, users, nil)
	all.known.Stale = func(user string) bool { return user != "root" }
	for name, in := range map[string]bool{"ops": false, "nobody": false, "root": true} {
		a, client := all.New(), scram.Auth{User: name, Pass: "secret"}.AsSha256Mechanism()
		if _, _, err := step(a, 1, handshake(client.Name())); err != nil {
			t.Fatal(err)
		}
		session, message, err := client.Authenticate(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		first, _, err := step(a, 2, token(message))
		if err != nil {
			t.Fatal(err)
		}
		if _, message, err = session.Challenge(first.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes); err != nil {
			t.Fatal(err)
		}
		response, login, err := step(a, 2, token(message))
		if (login != nil) != in || (response != nil) != in || errors.Is(err, errStaleMetadata) == in {
			t.Errorf("%s: %+v, %+v, %v", name, response, login, err)
		}
	}
}
