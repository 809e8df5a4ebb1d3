package console

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/bounded/httplimit"
	"kvorum/internal/bounded/readall"
	"kvorum/security/login"
	"kvorum/security/stores"
)

const loopback = "127.0.0.1"

// portFlags is the listener of `kvorum console`. It binds to loopback, and serves HTTPS if a certificate is configured.
type portFlags struct {
	port             uint16
	certificate, key string // file paths

	mu   sync.Mutex
	last *tls.Certificate
}

func (p *portFlags) add(cmd *cobra.Command) {
	cmd.Flags().Uint16Var(&p.port, "port", 8080, "port to listen on at 127.0.0.1; 0 picks a free port")
	cmd.Flags().StringVar(&p.certificate, "tls-cert", "",
		"serve HTTPS with the certificate in `FILE`, which must also contain the private key unless --tls-key is set")
	cmd.Flags().StringVar(&p.key, "tls-key", "", "`FILE` with the private key for --tls-cert")
}

// resolve validates the flags and loads the certificate.
func (p *portFlags) resolve(cmd *cobra.Command) error {
	for _, name := range []string{"tls-cert", "tls-key"} {
		if cmd.Flags().Changed(name) && p.certificate == "" {
			return exit.UsageError("--" + name + " requires a certificate file in --tls-cert")
		}
	}
	if p.certificate == "" {
		return nil
	}
	if _, err := p.read(); err != nil {
		return fmt.Errorf("--tls-cert: %w", err)
	}
	return nil
}

// listen binds the port and returns the URL to open in a browser.
func (p *portFlags) listen(ctx context.Context) (net.Listener, string, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(loopback, strconv.Itoa(int(p.port))))
	if err != nil {
		return nil, "", fmt.Errorf("%w; choose another port with --port", err)
	}
	l = httplimit.Listener(l, maxConnections)
	if p.certificate == "" {
		return l, "http://" + l.Addr().String() + "/", nil
	}
	_, port, _ := net.SplitHostPort(l.Addr().String())
	secured := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return p.shown(), nil }}
	return tls.NewListener(l, secured), "https://" + net.JoinHostPort(p.host(), port) + "/", nil
}

func (p *portFlags) read() (*tls.Certificate, error) {
	chain, err := readall.File(p.certificate)
	if err != nil {
		return nil, err
	}
	content := chain
	if p.key != "" {
		key, err := readall.File(p.key)
		if err != nil {
			return nil, err
		}
		content = bytes.Join([][]byte{key, chain}, []byte("\n"))
	}
	var parser stores.Parser
	pairs, err := parser.Keys(content, "", "")
	if err != nil && p.key != "" {
		return nil, fmt.Errorf("%s with --tls-key %s: %w", p.certificate, p.key, err)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", p.certificate, err)
	}
	login.WarnSkipped(p.certificate, parser.Skipped)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = &pairs[0]
	return p.last, nil
}

// shown returns the certificate to present. It rereads the files to pick up a renewed certificate, and falls back to the last one that loaded
// successfully.
func (p *portFlags) shown() *tls.Certificate {
	if now, err := p.read(); err == nil {
		return now
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last
}

// host returns the loopback host name that the certificate is valid for.
func (p *portFlags) host() string {
	leaf, err := x509.ParseCertificate(p.shown().Certificate[0])
	if err == nil && leaf.VerifyHostname(loopback) != nil && leaf.VerifyHostname("localhost") == nil {
		return "localhost"
	}
	return loopback
}
