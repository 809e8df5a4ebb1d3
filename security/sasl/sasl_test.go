package sasl

import (
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"hash"
	"strings"
	"testing"

	franz "github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/metadatalog/image"
	"kvorum/security"
)

func TestPlain(t *testing.T) {
	users := Plain{map[string]string{"ops": "secret", "ü, = \"": "p w", "empty": ""}}
	for _, c := range []struct{ msg, user, want string }{
		{"\x00ops\x00secret", "ops", ""},
		{"ops\x00ops\x00secret", "ops", ""},
		{"\x00ü, = \"\x00p w", "ü, = \"", ""},
		{"\x00ops\x00secre", "", errPassword.text},
		{"\x00nobody\x00secret", "", errPassword.text},
		{"\x00Ops\x00secret", "", errPassword.text},
		{"other\x00ops\x00secret", "", errAuthzID.text},
		{"\x00empty\x00", "", "Authentication failed: password not specified"},
		{"\x00\x00secret", "", "Authentication failed: username not specified"},
		{"ops\x00secret", "", "Invalid SASL/PLAIN response: expected 3 tokens, got 2"},
		{"\x00ops\x00secret\x00\x00", "", "Invalid SASL/PLAIN response: expected 3 tokens, got 4"},
		{"", "", "Invalid SASL/PLAIN response: expected 3 tokens, got 1"},
	} {
		_, identity, err := users.Next([]byte(c.msg))
		user := ""
		if identity != nil {
			user = identity.User
		}
		if user != c.user || (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%q: got %q, %v; want %q, %s", c.msg, user, err, c.user, c.want)
		}
	}
}

var errNoToken = errors.New("token not found")

// credentials returns a Find function for the given users and mechanism.
func credentials(t *testing.T, m image.ScramMechanism, users map[string]string) func(string, bool) (*Credential, error) {
	t.Helper()
	all := map[string]*Credential{}
	for user, password := range users {
		c, err := security.ScramFromPassword(user, m, password, []byte("salt of "+user), 4096)
		if err != nil {
			t.Fatal(err)
		}
		all[user] = &Credential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations), Identity: Identity{User: user}}
	}
	return func(user string, token bool) (*Credential, error) {
		if token {
			return nil, errNoToken
		}
		return all[user], nil
	}
}

// TestScram authenticates the franz-go client, which also verifies the server's signature.
func TestScram(t *testing.T) {
	for _, m := range []struct {
		mechanism image.ScramMechanism
		hash      func() hash.Hash
	}{{image.ScramSHA256, sha256.New}, {image.ScramSHA512, sha512.New}} {
		find := credentials(t, m.mechanism, map[string]string{"ops": "secret", "a=b,c": "p,=\"w"})
		for _, c := range []struct {
			user, password string
			token          bool
			want           error
		}{
			{"ops", "secret", false, nil}, {"a=b,c", "p,=\"w", false, nil}, {"ops", "wrong", false, errCredentials},
			{"nobody", "secret", false, errCredentials}, {"ops", "secret", true, errNoToken},
		} {
			auth := franz.Auth{User: c.user, Pass: c.password, IsToken: c.token}
			client := auth.AsSha256Mechanism()
			if m.mechanism == image.ScramSHA512 {
				client = auth.AsSha512Mechanism()
			}
			server := &Scram{Hash: m.hash, Find: find, Nonce: "ours", Secret: []byte("s")}
			session, msg, err := client.Authenticate(context.Background(), "")
			if err != nil {
				t.Fatal(err)
			}
			var identity *Identity
			for done := false; !done && err == nil; {
				var response []byte
				if response, identity, err = server.Next(msg); err == nil {
					done, msg, err = session.Challenge(response)
				}
			}
			if c.want == nil && (err != nil || identity.User != c.user) || c.want != nil && !errors.Is(err, c.want) {
				t.Errorf("%s with %s: got %+v, %v; want %v", c.user, c.password, identity, err, c.want)
			}
		}
	}
}

// TestScramOfRFC7677 replays the example exchange in RFC 7677.
func TestScramOfRFC7677(t *testing.T) {
	salt, _ := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	c, err := security.ScramFromPassword("user", image.ScramSHA256, "pencil", salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	s := &Scram{Hash: sha256.New, Nonce: "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0", Find: func(string, bool) (*Credential, error) {
		return &Credential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: 4096, Identity: Identity{User: "user"}}, nil
	}}
	response, _, err := s.Next([]byte("n,,n=user,r=rOprNGfwEbeRWgbNEkqO"))
	if want := "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"; err != nil || string(response) != want {
		t.Fatalf("%s, %v", response, err)
	}
	response, identity, err := s.Next([]byte("c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="))
	if want := "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="; err != nil || identity.User != "user" || string(response) != want {
		t.Errorf("%s, %+v, %v", response, identity, err)
	}
}

// TestUnknownUserGetsChallenge checks that the first response does not reveal whether the user exists.
func TestUnknownUserGetsChallenge(t *testing.T) {
	request := func() string {
		s := &Scram{Hash: sha256.New, Find: findNoUser, Nonce: "ours", Secret: []byte("s")}
		response, _, err := s.Next([]byte("n,,n=nobody,r=theirs"))
		if err != nil || !strings.HasPrefix(string(response), "r=theirsours,s=") || !strings.HasSuffix(string(response), ",i=4096") {
			t.Errorf("%s, %v", response, err)
		}
		return string(response)
	}
	if first, second := request(), request(); first != second {
		t.Error("the salt changes between attempts, which reveals that the user does not exist")
	}
}

// TestLongMessagesAreNotKept checks that unauthenticated clients cannot fill memory with long messages.
func TestLongMessagesAreNotKept(t *testing.T) {
	s := &Scram{Hash: sha256.New, Find: findNoUser, Nonce: "ours"}
	if _, _, err := s.Next([]byte("n,,n=user,r=" + strings.Repeat("x", maxMessageBytes))); err == nil || s.nonce != "" {
		t.Errorf("%d bytes were retained, %v", len(s.nonce), err)
	}
}

func findNoUser(string, bool) (*Credential, error) { return nil, nil }

func FuzzScram(f *testing.F) {
	f.Add("n,,n=user,r=nonce", "c=biws,r=nonceours,p=AAAA")
	f.Add("n,a=x,n==2C=3D,r=n,tokenauth=false", "")
	f.Fuzz(func(t *testing.T, first, final string) {
		s := &Scram{Hash: sha256.New, Find: findNoUser, Nonce: "ours"}
		if _, _, err := s.Next([]byte(first)); err != nil {
			return
		}
		if _, identity, err := s.Next([]byte(final)); err == nil || identity != nil {
			t.Errorf("an unknown user was authenticated as %+v", identity)
		}
	})
}
