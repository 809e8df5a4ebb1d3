//go:build processes

package console

import (
	"context"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/process"
	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testtier"
)

// nginxConfig runs nginx as one process that writes only below its prefix directory. The location block is the one in docs/operate/console.md.
const nginxConfig = `daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http {
  access_log off;
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  server {
    listen %s ssl;
    ssl_certificate proxy.pem;
    ssl_certificate_key proxy.pem;
    location / { return 404; }
    location /kafka/ {
      proxy_pass http://%s;
      proxy_set_header Host $http_host;
      proxy_set_header X-Forwarded-Proto $scheme;
      client_max_body_size 4m;
    }
  }
}
`

// startNginx starts a proxy that terminates TLS for the console at backend, and returns the console's public URL.
func startNginx(t testing.TB, backend string) string {
	t.Helper()
	path, err := exec.LookPath("nginx")
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/nginx") // On Debian, only root has this directory in its PATH.
	}
	testtier.Needs(t, "nginx", err)
	dir, address := t.TempDir(), loopback.Address(t)
	pair := testcert.New(t, "proxy").Issue(t, pkix.Name{CommonName: consoleHost}, time.Hour)
	for name, content := range map[string][]byte{"proxy.pem": testcert.PEM(t, pair), "nginx.conf": fmt.Appendf(nil, nginxConfig, address, backend)} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := process.Start(t, process.Spec{Name: "nginx", Path: path, Args: []string{"-p", dir, "-c", "nginx.conf", "-e", "stderr"}, Log: filepath.Join(dir, "log")})
	peer.WaitReady(t.Context(), t, "nginx", p, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return "https://" + byName(address) + "/kafka/"
}

// acceptTestCertificates lets the tab connect to nginx, whose CA the browser does not know.
func (p *tab) acceptTestCertificates() {
	p.Helper()
	p.call("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil)
}

// checkProxiedCookies checks that the browser sends the session cookie neither without TLS nor to other applications behind the proxy.
func (p *tab) checkProxiedCookies() {
	p.Helper()
	var got struct {
		Cookies []struct {
			Path             string
			Secure, HTTPOnly bool
		}
	}
	p.call("Network.getCookies", map[string]any{}, &got)
	if len(got.Cookies) != 1 || got.Cookies[0].Path != "/kafka/" || !got.Cookies[0].Secure || !got.Cookies[0].HTTPOnly {
		p.Errorf("got cookies %+v, want one that is Secure, HttpOnly and limited to /kafka/", got.Cookies)
	}
}
