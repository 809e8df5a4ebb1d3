package node

import (
	"crypto/x509/pkix"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testcert"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/security"
)

// TestAuthorizerFollowsImages checks that only super users are allowed before the log is replayed. It also checks that an ACL applies from the image
// that adds it until the image that removes it, even for a caller that passes an older image.
func TestAuthorizerFollowsImages(t *testing.T) {
	a := newAuthorizer(&config.Node{Authorizer: true, SuperUsers: []string{"User:root"}, AllowEveryoneIfNoACLFound: true})
	allowed := func(im *image.Image, user string) bool {
		q := security.Action{Principal: "User:" + user, Host: "10.0.0.1", Operation: 4, ResourceType: 2, Resource: "t"}
		one, some := a.Allowed(im, q), a.AllowedSome(im, q)
		if one && !some {
			t.Errorf("%s: Allowed is true but AllowedSome is false", user)
		}
		return one
	}
	next := func(im *image.Image, records ...record.Record) *image.Image {
		d := image.NewDelta(im)
		for _, r := range records {
			if err := d.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		return d.Apply(image.Position{Offset: im.At().Offset + 1})
	}
	empty := image.Empty()
	first := next(empty)
	restricted := next(first, &record.AccessControlEntryRecord{ID: kafka.UUID{1}, ResourceType: 2, ResourceName: "t", PatternType: 3,
		Principal: "User:a", Host: "*", Operation: 4, PermissionType: 3})
	for _, c := range []struct {
		what string
		im   *image.Image
		user string
		want bool
	}{
		{"empty image, super user", empty, "root", true}, {"empty image", empty, "b", false}, {"no ACL", first, "b", true},
		{"ACL for a", restricted, "a", true}, {"ACL for a", restricted, "b", false}, {"older image", first, "b", false},
		{"ACL removed", next(next(restricted), &record.RemoveAccessControlEntryRecord{ID: kafka.UUID{1}}), "b", true},
	} {
		if got := allowed(c.im, c.user); got != c.want {
			t.Errorf("%s: got allowed(%s) = %t", c.what, c.user, got)
		}
	}
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for im := restricted; im.At().Offset < 100; im = next(im) {
				allowed(im, "root")
			}
		})
	}
	wg.Wait()
	if newAuthorizer(&config.Node{}) != nil {
		t.Error("got an authorizer although none is configured")
	}
}

// TestWarnIfPeersUnauthorized checks that the warning gives the exact principal to add to super.users.
func TestWarnIfPeersUnauthorized(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys.pem")
	pair := testcert.New(t, "authority").Issue(t, pkix.Name{CommonName: "node-1", Organization: []string{"shop"}}, time.Hour)
	if err := os.WriteFile(keys, testcert.PEM(t, pair), 0o600); err != nil {
		t.Fatal(err)
	}
	restricted := func(auth config.ClientAuth) *config.TLS {
		return &config.TLS{Keys: config.Store{File: keys}, ClientAuth: auth, Principals: "DEFAULT"}
	}
	for _, c := range []struct {
		security    kafka.SecurityProtocol
		tls         *config.TLS
		everyone    bool
		super, want string
	}{
		{kafka.Plaintext, nil, false, "User:admin", "User:ANONYMOUS"},
		{kafka.Plaintext, nil, true, "User:admin", ""},
		{kafka.Plaintext, nil, false, "User:ANONYMOUS", ""},
		{kafka.SASLPlaintext, nil, true, "User:admin", "User:inside"},
		{kafka.SASLPlaintext, nil, false, "User:inside", ""},
		{kafka.SSL, restricted(config.NoClientAuth), true, "User:admin", "User:ANONYMOUS"},
		{kafka.SSL, restricted(config.RequiredClientAuth), true, "User:CN=node-1, O=shop", "User:CN=node-1,O=shop"}, // keytool's format
		{kafka.SSL, restricted(config.RequiredClientAuth), false, "User:CN=node-1,O=shop", ""},
	} {
		var log strings.Builder
		warnIfPeersUnauthorized(&config.Node{
			Authorizer: true, SuperUsers: []string{c.super}, AllowEveryoneIfNoACLFound: c.everyone,
			Listeners: []config.Listener{{Name: "CONTROLLER", Security: c.security, TLS: c.tls}},
			Peers:     map[string]map[string]string{"CONTROLLER": {"sasl.jaas.config": `M required username="inside" password="secret";`}},
		}, slog.New(slog.NewTextHandler(&log, nil)))
		if !strings.Contains(log.String(), c.want) || c.want == "" && log.Len() > 0 || strings.Contains(log.String(), "secret") {
			t.Errorf("%s with super.users=%s: got log %q, want %q", c.security, c.super, log.String(), c.want)
		}
	}
}
