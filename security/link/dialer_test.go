package link

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/testkit/testcert"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/security"
	"kvorum/security/sasl"
)

// securedPeer is a test server that requires TLS, SASL or both.
type securedPeer struct {
	tls       *tls.Config   // nil disables TLS
	mechanism string        // empty disables SASL; the user is "node" and the password is "secret"
	lifetime  time.Duration // session lifetime; 0 means unlimited
	logins    atomic.Int32
	presented atomic.Value // common name of the last client certificate
}

func (g *securedPeer) serve(conn net.Conn) {
	if g.tls != nil {
		over := tls.Server(conn, g.tls)
		if over.Handshake() != nil {
			return
		}
		if presented := over.ConnectionState().PeerCertificates; len(presented) > 0 {
			g.presented.Store(presented[0].Subject.CommonName)
		}
		conn = over
	}
	var login sasl.Exchange
	for in := g.mechanism == ""; ; {
		r := receive(conn)
		if r == nil {
			return
		}
		resp := r.Response()
		switch req := r.Body.(type) {
		case *kmsg.SASLHandshakeRequest:
			login = g.begin()
			if resp := resp.(*kmsg.SASLHandshakeResponse); req.Mechanism != g.mechanism {
				resp.ErrorCode, resp.SupportedMechanisms = 33, []string{g.mechanism}
			}
		case *kmsg.SASLAuthenticateRequest:
			resp := resp.(*kmsg.SASLAuthenticateResponse)
			token, identity, err := login.Next(req.SASLAuthBytes)
			if err != nil {
				text := "Authentication failed"
				resp.ErrorCode, resp.ErrorMessage = 58, &text
			}
			if identity != nil {
				in = true
				g.logins.Add(1)
				resp.SessionLifetimeMillis = g.lifetime.Milliseconds()
			}
			resp.SASLAuthBytes = token
		case *kmsg.DescribeClusterRequest:
			if !in {
				return
			}
			resp.(*kmsg.DescribeClusterResponse).ClusterID = *r.ClientID
		}
		if _, err := conn.Write(protocol.AppendResponse(nil, r.CorrelationID, resp)); err != nil {
			return
		}
	}
}

func (g *securedPeer) begin() sasl.Exchange {
	if g.mechanism == config.Plain {
		return sasl.Plain{Passwords: map[string]string{"node": "secret"}}
	}
	c, err := security.ScramFromPassword("node", image.ScramSHA256, "secret", []byte("salt"), 4096)
	if err != nil {
		panic(err)
	}
	return &sasl.Scram{Hash: sha256.New, Nonce: "nonce", Find: func(string, bool) (*sasl.Credential, error) {
		return &sasl.Credential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations)}, nil
	}}
}

// node holds the client security config for connecting to the INSIDE listeners of other nodes.
type node struct {
	ca         *testcert.Authority
	properties map[string]string
	log        bytes.Buffer
}

func newNode(t *testing.T, protocol kafka.SecurityProtocol, mechanism string) *node {
	t.Helper()
	n, dir := &node{ca: testcert.New(t, "authority")}, t.TempDir()
	n.properties = map[string]string{
		"security.protocol": protocol.String(), "sasl.mechanism": mechanism, "sasl.jaas.config": `M required username="node" password="secret";`,
		"ssl.keystore.location": filepath.Join(dir, "node.pem"), "ssl.truststore.location": filepath.Join(dir, "ca.pem"),
	}
	n.write(t, "ssl.truststore.location", n.ca.PEM())
	n.write(t, "ssl.keystore.location", testcert.PEM(t, n.ca.Issue(t, pkix.Name{CommonName: "node"}, time.Hour)))
	return n
}

func (n *node) write(t *testing.T, key string, content []byte) {
	t.Helper()
	if err := os.WriteFile(n.properties[key], content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// server returns the TLS config of a peer that requires a client certificate.
func (n *node) server(certificate tls.Certificate) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{certificate}, ClientCAs: n.ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
}

func (n *node) dialer(t *testing.T) *Dialer {
	t.Helper()
	d, err := NewDialer(map[string]map[string]string{"INSIDE": n.properties}, slog.New(slog.NewTextHandler(&n.log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func (n *node) options(t *testing.T) Options {
	o := options()
	o.Dial = n.dialer(t).Dial
	return o
}

func TestSecuredListeners(t *testing.T) {
	for protocol, mechanism := range map[kafka.SecurityProtocol]string{
		kafka.SSL: "", kafka.SASLPlaintext: config.Plain, kafka.SASLSSL: config.ScramSHA256,
	} {
		n, peer := newNode(t, protocol, mechanism), &securedPeer{mechanism: mechanism}
		if protocol.TLS() {
			peer.tls = n.server(n.ca.Issue(t, pkix.Name{}, time.Hour))
		}
		for _, negotiate := range []bool{false, true} {
			o := n.options(t)
			o.Negotiate = negotiate
			conn := open(t, serve(t, peer.serve), o)
			if conn.versions != nil != negotiate {
				t.Errorf("%s: versions negotiated: got %t, want %t", protocol, conn.versions != nil, negotiate)
			}
			conn.versions = nil // the test peer advertises no versions
			if got, err := cluster(t.Context(), conn); err != nil || got != "me" {
				t.Errorf("%s: %q, %v", protocol, got, err)
			}
		}
		if protocol.TLS() && peer.presented.Load() != "node" {
			t.Errorf("%s: got client certificate %v, want node", protocol, peer.presented.Load())
		}
	}
}

// TestReauthentication checks that a connection outlives its SASL sessions.
func TestReauthentication(t *testing.T) {
	for lifetime, want := range map[time.Duration]bool{0: false, 20 * time.Millisecond: true} {
		n, peer := newNode(t, kafka.SASLPlaintext, config.Plain), &securedPeer{mechanism: config.Plain, lifetime: lifetime}
		conn := open(t, serve(t, peer.serve), n.options(t))
		time.Sleep(2 * lifetime)
		if _, err := cluster(t.Context(), conn); err != nil {
			t.Error(err)
		}
		if again := peer.logins.Load() > 1; again != want {
			t.Errorf("session lifetime %v: reauthenticated is %t", lifetime, again)
		}
	}
}

// TestSetupFailuresAreExplained checks that a TLS or SASL failure returns its cause, and is logged once without secrets.
func TestSetupFailuresAreExplained(t *testing.T) {
	unknownCA := testcert.New(t, "unknown")
	for _, c := range []struct {
		name      string
		protocol  kafka.SecurityProtocol
		mechanism string
		peer      func(n *node) *securedPeer
		want      string
	}{
		{"peer without TLS", kafka.SSL, "", func(*node) *securedPeer { return &securedPeer{} }, "the peer closed the connection, so the listener may not use TLS"},
		{"another host's certificate", kafka.SSL, "", func(n *node) *securedPeer {
			return &securedPeer{tls: n.server(n.ca.IssueWithoutSAN(t, "elsewhere"))}
		}, "the certificate of 127.0.0.1 does not match the host name"},
		{"unknown CA", kafka.SSL, "", func(n *node) *securedPeer {
			return &securedPeer{tls: n.server(unknownCA.Issue(t, pkix.Name{}, time.Hour))}
		}, "the certificate of 127.0.0.1 is not trusted (ssl.truststore.location)"},
		{"expired certificate", kafka.SSL, "", func(n *node) *securedPeer {
			return &securedPeer{tls: n.server(n.ca.Issue(t, pkix.Name{}, -time.Hour))}
		}, "certificate has expired"},
		{"untrusted client certificate", kafka.SSL, "", func(n *node) *securedPeer {
			n.write(t, "ssl.keystore.location", testcert.PEM(t, unknownCA.Issue(t, pkix.Name{}, time.Hour)))
			return &securedPeer{tls: n.server(n.ca.Issue(t, pkix.Name{}, time.Hour))}
		}, "the peer rejected this node's certificate or TLS settings"},
		{"wrong password", kafka.SASLPlaintext, config.Plain, func(n *node) *securedPeer {
			n.properties["sasl.jaas.config"] = `M required username="node" password="hunter2";`
			return &securedPeer{mechanism: config.Plain}
		}, "with PLAIN: Authentication failed"},
		{"unsupported mechanism", kafka.SASLPlaintext, config.Plain, func(*node) *securedPeer {
			return &securedPeer{mechanism: config.ScramSHA256}
		}, "the peer supports [SCRAM-SHA-256]"},
	} {
		n := newNode(t, c.protocol, c.mechanism)
		to := serve(t, c.peer(n).serve)
		o := n.options(t)
		for range 5 {
			conn, err := Open(t.Context(), to, o)
			if err == nil {
				conn.Close()
			}
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
				t.Fatalf("%s: got error %v, want it to contain %q", c.name, err, c.want)
			}
		}
		if log := n.log.String(); strings.Count(log, "\n") != 1 || !strings.Contains(log, c.want) || strings.Contains(log, "hunter2") {
			t.Errorf("%s: want exactly one log line with %q, got:\n%s", c.name, c.want, log)
		}
	}
}

// TestCertificateReload checks that a new certificate is used after the next check, and that an invalid or expired one is ignored.
func TestCertificateReload(t *testing.T) {
	n := newNode(t, kafka.SSL, "")
	peer := &securedPeer{tls: n.server(n.ca.Issue(t, pkix.Name{}, time.Hour))}
	to, o, d := serve(t, peer.serve), options(), n.dialer(t)
	o.Dial = d.Dial
	next := testcert.PEM(t, n.ca.Issue(t, pkix.Name{CommonName: "the next one"}, time.Hour))
	over := testcert.PEM(t, n.ca.Issue(t, pkix.Name{CommonName: "one that is over"}, -time.Hour))
	for _, c := range []struct {
		content []byte
		want    string
	}{{next, "the next one"}, {next[:len(next)/2], "the next one"}, {over, "the next one"}} {
		n.write(t, "ssl.keystore.location", c.content)
		for range 2 {
			d.CheckCredentials(1)
			open(t, to, o)
		}
		if got := peer.presented.Load(); got != c.want {
			t.Errorf("got client certificate %v, want %s", got, c.want)
		}
	}
	if log := n.log.String(); strings.Count(log, "\n") != 2 || strings.Count(log, "keeping the previous ones") != 2 {
		t.Errorf("want one log line for each invalid file, got:\n%s", log)
	}
}

// TestRenewAppliesValidSettings checks that new connections use a listener's new settings, unless the settings are invalid.
func TestRenewAppliesValidSettings(t *testing.T) {
	n := newNode(t, kafka.SSL, "")
	peer := &securedPeer{tls: n.server(n.ca.Issue(t, pkix.Name{}, time.Hour))}
	d, err := NewDialer(map[string]map[string]string{"INSIDE": n.properties}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	to, o := serve(t, peer.serve), options()
	o.Dial = d.Dial
	next := maps.Clone(n.properties)
	next["ssl.keystore.location"] += ".next"
	renewed := func() error { return d.Renew(map[string]map[string]string{"INSIDE": next, "OTHER": {}}) }
	if err := renewed(); err == nil {
		t.Error("Renew accepted a missing keystore file")
	}
	if open(t, to, o); peer.presented.Load() != "node" {
		t.Errorf("got client certificate %v, want the previous one", peer.presented.Load())
	}
	pair := testcert.PEM(t, n.ca.Issue(t, pkix.Name{CommonName: "the next one"}, time.Hour))
	if err := os.WriteFile(next["ssl.keystore.location"], pair, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := renewed(); err != nil {
		t.Error(err)
	}
	if open(t, to, o); peer.presented.Load() != "the next one" {
		t.Errorf("got client certificate %v, want the renewed one", peer.presented.Load())
	}
}

// TestLocalConfigOverridesRegistration checks that a peer cannot force a plaintext connection by registering a secured listener as PLAINTEXT. It also
// checks the error for a listener without a local config.
func TestLocalConfigOverridesRegistration(t *testing.T) {
	n := newNode(t, kafka.SASLPlaintext, config.Plain)
	peer, o := &securedPeer{mechanism: config.Plain}, n.options(t)
	to := serve(t, peer.serve) // endpoint leaves the protocol as PLAINTEXT
	open(t, to, o)
	if peer.logins.Load() != 1 {
		t.Error("the node did not authenticate")
	}
	to.Listener, to.Security = "OTHER", kafka.SSL
	if _, err := Open(t.Context(), to, o); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("listener OTHER uses %s", kafka.SSL)) {
		t.Errorf("listener without a local config: got %v", err)
	}
}

func TestUnusableKeystoreIsReportedUntilItIsReplaced(t *testing.T) {
	n := newNode(t, kafka.SASLSSL, config.Plain)
	d := insideDialer(t, n.properties)
	want := func(when string, failed bool) {
		for range 2 {
			if got := d.CheckCredentials(1); hasKind(got, problem.CertificateReloadFailed) != failed {
				t.Errorf("%s: got %v", when, got)
			}
		}
	}
	n.write(t, "ssl.keystore.location", []byte("corrupt"))
	want("corrupt", true)
	if err := os.Remove(n.properties["ssl.keystore.location"]); err != nil {
		t.Fatal(err)
	}
	want("missing", true)
	n.write(t, "ssl.keystore.location", testcert.PEM(t, n.ca.Issue(t, pkix.Name{CommonName: "renewed"}, time.Hour)))
	want("replaced", false)
}

func TestTLSChangeKeepsTheLoginAndProtectsItsSecret(t *testing.T) {
	n := newNode(t, kafka.SASLSSL, config.Plain)
	n.properties["sasl.mechanism"], n.properties["sasl.jaas.config"] = config.OAuthBearer, `M required clientId="node" clientSecret="secret";`
	n.properties["sasl.oauthbearer.token.endpoint.url"] = "http://" + serve(t, func(net.Conn) {}).String()
	sec := insideDialer(t, n.properties).listeners["INSIDE"]
	before, changed := sec.current(), maps.Clone(sec.properties)
	changed["ssl.endpoint.identification.algorithm"] = ""
	if err := sec.renew(changed); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(sec.current().SASL()) != fmt.Sprint(before.SASL()) { // The text includes the address of the token cache.
		t.Error("the SASL login was replaced")
	}
	if before.ExposesSecret() || !sec.current().ExposesSecret() {
		t.Error("the token must count as exposed only without host name verification")
	}
}

func TestTruststoreThatRejectsTheOwnCertificateIsNotLoaded(t *testing.T) {
	n := newNode(t, kafka.SSL, "")
	peer := &securedPeer{tls: n.server(n.ca.Issue(t, pkix.Name{}, time.Hour))}
	to, o, d := serve(t, peer.serve), options(), n.dialer(t)
	o.Dial = d.Dial
	other := testcert.New(t, "another authority").PEM()
	for _, c := range []struct {
		trusted  []byte
		rejected bool
	}{{other, true}, {append(n.ca.PEM(), other...), false}} {
		n.write(t, "ssl.truststore.location", c.trusted)
		if got := d.CheckCredentials(1); hasKind(got, problem.CertificateReloadFailed) != c.rejected {
			t.Errorf("got %v, want a rejected reload: %v", got, c.rejected)
		}
		open(t, to, o)
	}
}
