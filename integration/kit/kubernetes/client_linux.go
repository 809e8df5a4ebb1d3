package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// dialTimeout is franz-go's default, which a custom dialer replaces.
const dialTimeout = 10 * time.Second

// Application is the client configuration of an application in Kubernetes.
type Application struct {
	Bootstrap string
	// User and Password are SCRAM-SHA-512 credentials. If User is empty, the client uses neither SASL nor TLS.
	User, Password string

	roots atomic.Pointer[x509.CertPool]
}

// Trust replaces the CAs that new connections trust with those in a PEM bundle. It is safe to call while a client runs.
func (a *Application) Trust(bundle string) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(bundle)) // Without a valid certificate, every handshake fails.
	a.roots.Store(roots)
}

// ClientOptions returns the options that connect a client as the application.
func (c *Cluster) ClientOptions(a *Application) []kgo.Opt {
	options := []kgo.Opt{kgo.SeedBrokers(a.Bootstrap), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := c.Dial(ctx, network, address)
		if err != nil || a.User == "" {
			return conn, err
		}
		host, _, _ := net.SplitHostPort(address) // Dial has parsed the address.
		secured := tls.Client(conn, &tls.Config{ServerName: host, RootCAs: a.roots.Load()})
		if err := secured.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return secured, nil
	})}
	if a.User != "" {
		options = append(options, kgo.SASL(scram.Auth{User: a.User, Pass: a.Password}.AsSha512Mechanism()))
	}
	return options
}
