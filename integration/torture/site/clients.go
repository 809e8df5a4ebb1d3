//go:build linux

package site

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

type credentials struct {
	authority *x509.CertPool
	password  string
}

func (c *Cluster) readCredentials() credentials {
	certificate, err := os.ReadFile(filepath.Join(c.Dir, "authorities", "ca.pem"))
	c.Site.Must(err)
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM(certificate)
	_, password, _ := strings.Cut(c.Site.ReadProperties(filepath.Join(c.Dir, "admin.properties"))["sasl.jaas.config"], "password=")
	return credentials{authority, strings.Trim(password, `";`)}
}

// NewClient returns a client of the first user, which the caller must close.
func (c *Cluster) NewClient(options ...kgo.Opt) *kgo.Client {
	return c.NewClientAs(scram.Auth{User: "admin", Pass: c.credentials.password}.AsSha512Mechanism(), options...)
}

// NewClientAs is NewClient with other credentials. The timeouts are short, so that the client keeps working during faults.
func (c *Cluster) NewClientAs(login sasl.Mechanism, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Bootstrap()...), kgo.SASL(login), kgo.DialTLSConfig(&tls.Config{RootCAs: c.credentials.authority, MinVersion: tls.VersionTLS12}),
		kgo.DialTimeout(2 * time.Second), kgo.RequestTimeoutOverhead(3 * time.Second), kgo.ProduceRequestTimeout(3 * time.Second),
		kgo.MetadataMinAge(500 * time.Millisecond), kgo.MetadataMaxAge(5 * time.Second),
	}, options...)...)
	c.Site.Must(err)
	return client
}
