//go:build linux

package site

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/xdg-go/scram"
)

type credentials struct {
	authority *x509.CertPool
	admin     scramLogin
}

// scramLogin derives its keys once. franz-go does so for each connection, which took a quarter of the test's own CPU time.
type scramLogin struct{ *scram.Client }

func (scramLogin) Name() string { return "SCRAM-SHA-512" }

func (l scramLogin) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	session := scramSession{l.NewConversation()}
	_, first, err := session.Challenge(nil)
	return session, first, err
}

type scramSession struct{ *scram.ClientConversation }

func (s scramSession) Challenge(received []byte) (done bool, response []byte, err error) {
	text, err := s.Step(string(received))
	return s.Done(), []byte(text), err
}

func (c *Cluster) readCredentials() credentials {
	certificate, err := os.ReadFile(filepath.Join(c.Dir, "authorities", "ca.pem"))
	c.Site.Must(err)
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM(certificate)
	_, password, _ := strings.Cut(c.Site.ReadProperties(filepath.Join(c.Dir, "admin.properties"))["sasl.jaas.config"], "password=")
	admin, err := scram.SHA512.NewClient("admin", strings.Trim(password, `";`), "")
	c.Site.Must(err)
	return credentials{authority, scramLogin{admin}}
}

// NewClient returns a client of the first user, which the caller must close.
func (c *Cluster) NewClient(options ...kgo.Opt) *kgo.Client {
	return c.NewClientAs(c.credentials.admin, options...)
}

// NewClientAs is NewClient with other credentials. The timeouts are short, so that the client keeps working during faults.
func (c *Cluster) NewClientAs(login sasl.Mechanism, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Bootstrap()...), kgo.SASL(login), kgo.DialTLSConfig(&tls.Config{RootCAs: c.credentials.authority, MinVersion: tls.VersionTLS12}),
		kgo.DialTimeout(2 * time.Second), kgo.RequestTimeoutOverhead(3 * time.Second), kgo.ProduceRequestTimeout(3 * time.Second),
		kgo.MetadataMinAge(500 * time.Millisecond), kgo.MetadataMaxAge(5 * time.Second),
		kgo.DisableFetchCRCValidation(), // The model must see any damage that reaches a consumer.
	}, options...)...)
	c.Site.Must(err)
	return client
}

// Responds reports whether a broker serves clients.
func (n *Node) Responds(ctx context.Context) bool {
	client := n.Cluster.NewClient(kgo.SeedBrokers(n.Host + ":9092"))
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return client.Ping(ctx) == nil
}
