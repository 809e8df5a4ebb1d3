//go:build processes

package dependencies

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testtier"
)

// awaitHealthOutput waits until `kvorum cluster health` prints all texts, whatever its exit status.
func awaitHealthOutput(ctx context.Context, t *testing.T, d *cluster.Deployment, texts ...string) string {
	t.Helper()
	return awaitOutput(ctx, t, d, "kvorum cluster health", texts...)
}

func awaitOutput(ctx context.Context, t *testing.T, d *cluster.Deployment, command string, texts ...string) (out string) {
	t.Helper()
	d.Timeout = time.Minute
	d.Eventually(fmt.Sprintf("%s prints %q", command, texts), func(context.Context) error {
		out, _ = d.Run(ctx, command+" 2>&1")
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return errors.New(out)
			}
		}
		return nil
	})
	t.Log(out)
	return out
}

// reissue changes the expiry time of one certificate on every node.
func reissue(t *testing.T, d *cluster.Deployment, file, authority string, notAfter time.Time) {
	t.Helper()
	authority = filepath.Join(d.Dir, "authorities", authority)
	ca, err := tls.LoadX509KeyPair(authority+".pem", authority+".key")
	must(t, err)
	for _, n := range d.Nodes {
		path := filepath.Join(n.Dir, file)
		pair, err := tls.LoadX509KeyPair(path, path)
		must(t, err)
		pair.Leaf.NotAfter = notAfter
		pair.Certificate[0], err = x509.CreateCertificate(rand.Reader, pair.Leaf, ca.Leaf, pair.Leaf.PublicKey, ca.PrivateKey)
		must(t, err)
		must(t, os.WriteFile(path, testcert.PEM(t, pair), 0o600))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRaftCertificateWarningAppearsInHealthAndLog(t *testing.T) {
	d := startReference(t, nil)
	reissue(t, d, "raft.pem", "raft-ca", time.Now().Add(48*time.Hour))
	awaitHealthOutput(t.Context(), t, d, "warning: the certificate of node 1 expires on", "node 2 expires", "node 3 expires", "raft.pem", "tls renew node-1")
	d.Eventually("one warning in each log", func(context.Context) error {
		if n := cluster.Logged(t, "TLS certificate expires soon", d.Nodes...); n != len(d.Nodes) {
			return fmt.Errorf("%d warnings", n)
		}
		return nil
	})
}

func TestWarningsCoverTheStoresOfOtherServices(t *testing.T) {
	ca := testcert.New(t, "services")
	expiring := func(name string) string {
		return systemFile(t, string(testcert.PEM(t, ca.Issue(t, pkix.Name{CommonName: name}, 48*time.Hour))))
	}
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	d.Nodes[0].EnableMetrics(t)
	d.Nodes[0].AddProperties(t, map[string]string{
		"kvorum.metrics.security.protocol": "SSL", "listener.name.metrics.ssl.keystore.location": expiring("http"),
		"kvorum.telemetry.otlp.endpoint": "https://" + loopback.Address(t), "kvorum.telemetry.otlp.ca.file": expiring("otlp"),
	})
	d.Start(t.Context())
	awaitHealthOutput(t.Context(), t, d, "CN=http in", "CN=otlp in")
}

func TestHealthBlamesExpiredRaftCertificatesForTheLostQuorum(t *testing.T) {
	testtier.Soak(t)
	ctx := t.Context()
	d := startReference(t, nil)
	reissue(t, d, "raft.pem", "raft-ca", time.Now().Add(-time.Second))
	for _, n := range d.Nodes[1:] {
		n.Kill()
		n.Start(t)
	}
	out := awaitHealthOutput(ctx, t, d, "\nthe certificate of node 1 expired on", "no controller is active", "replace the invalid certificates")
	if strings.Contains(out, "recover the quorum") || strings.Contains(out, "quorum recover") {
		t.Error("health suggests a quorum recovery")
	}
	d.Must(ctx, "kvorum tls renew node-1 node-2 node-3")
	d.AwaitHealthy(ctx)
}

// TestFailoverAfterListenerCertificatesExpire checks that replication continues on its connections. The application ignores the expiry.
func TestFailoverAfterListenerCertificatesExpire(t *testing.T) {
	testtier.Soak(t)
	ctx, d := t.Context(), startReference(t, nil)
	trusted, start := x509.NewCertPool(), time.Now()
	trusted.AppendCertsFromPEM([]byte(d.Properties("admin.properties")["ssl.truststore.certificates"]))
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: trusted, Time: func() time.Time { return start }}}
	s := newScenario(t, d, dependency{named: "expired"}, kgo.Dialer(dialer.DialContext))
	victim := d.Nodes[int(d.ActiveController(ctx).ID)%len(d.Nodes)] // The heartbeats to a new active controller would need new connections.
	reissue(t, d, "listener.pem", "ca", time.Now().Add(15*time.Second))
	awaitHealthOutput(ctx, t, d, "certificate has expired")
	victim.Kill()
	s.checkTraffic("the certificates have expired and a node is down")
	d.Must(ctx, "kvorum tls renew node-1 node-2 node-3")
	victim.Start(t)
	s.awaitRecovery("the certificates are renewed")
}

// TestClusterStartsWithExpiredCertificates uses the command that health suggests if no broker has finished starting.
func TestClusterStartsWithExpiredCertificates(t *testing.T) {
	testtier.Soak(t)
	for _, c := range []struct{ file, authority, want string }{
		{"raft.pem", "raft-ca", "the certificate of node 1 expired on"}, {"listener.pem", "ca", "certificate has expired"},
	} {
		t.Run(c.file, func(t *testing.T) {
			ctx := t.Context()
			d := startReference(t, nil)
			for _, n := range d.Nodes {
				n.Stop(t)
			}
			reissue(t, d, c.file, c.authority, time.Now().Add(-time.Second))
			for _, n := range d.Nodes {
				n.Start(t)
			}
			d.Eventually("every node logs the expiry", func(context.Context) error {
				if n := cluster.Logged(t, "TLS certificate has expired", d.Nodes...); n < len(d.Nodes) {
					return fmt.Errorf("%d lines", n)
				}
				return nil
			})
			awaitOutput(ctx, t, d, "cd node-1 && kvorum quorum status -c server.properties", c.want)
			d.Must(ctx, "kvorum tls renew node-1 node-2 node-3")
			d.AwaitHealthy(ctx)
		})
	}
}

func TestStandbyControllersReportThroughTheActiveController(t *testing.T) {
	ctx := t.Context()
	d := cluster.FormatSixProcesses(ctx, t, cluster.Binary(t))
	expiring := cluster.RaftTLS(t, t.TempDir(), 48*time.Hour, "127.0.0.1")
	for _, n := range d.Controllers {
		n.AddProperties(t, expiring)
	}
	d.Start(ctx)
	d.Eventually("a report from every controller, through a broker", func(ctx context.Context) error {
		out, err := d.Run(ctx, "kvorum cluster health")
		// The active controller reports its own certificate alone, and each standby's certificate together with that standby.
		if relayed := regexp.MustCompile(`reported by node \d+,\d+`).FindAllString(out, -1); err == nil && len(relayed) != len(d.Controllers)-1 {
			return errors.New(out)
		}
		return err
	})
}
