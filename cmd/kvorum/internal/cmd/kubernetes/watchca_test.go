package kubernetes

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/security/authority"
	"kvorum/security/stores"
)

// newCA returns a CA. All CAs have the same subject, as they do when a secret store renews one.
func newCA(t *testing.T, now time.Time, life time.Duration) *authority.Pair {
	t.Helper()
	ca, err := authority.New("kafka-ca", now, life)
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

// caPod is a pod with its own view of the Secret, and a mutual TLS port that uses the pod's current files.
type caPod struct {
	*caWatcher
	t    *testing.T
	port net.Listener
}

// startCAPods starts one pod for each CA.
func startCAPods(t *testing.T, cas ...*authority.Pair) (pods []*caPod) {
	t.Helper()
	var ports []uint16
	for _, ca := range cas {
		port, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		p := &caPod{&caWatcher{stores: listenerStores, secret: t.TempDir(), dir: t.TempDir(), domain: "127.0.0.1", log: t.Output()}, t, port}
		p.setSecret(ca)
		p.configure()
		var serving sync.WaitGroup
		serving.Go(p.serve)
		t.Cleanup(func() {
			port.Close()
			serving.Wait()
		})
		pods, ports = append(pods, p), append(ports, uint16(port.Addr().(*net.TCPAddr).Port))
	}
	for _, p := range pods {
		p.stores.ports = ports
	}
	return pods
}

func (p *caPod) setSecret(signer *authority.Pair, others ...*x509.Certificate) {
	key, err := signer.KeyPEM()
	if err != nil {
		p.t.Fatal(err)
	}
	clitest.WriteFile(p.t, filepath.Join(p.secret, "tls.key"), string(key))
	clitest.WriteFile(p.t, filepath.Join(p.secret, "tls.crt"), string(encodeCertificates(append(others, signer.Certificate))))
}

// configure replaces the pod's files, as a restart does.
func (p *caPod) configure() {
	files := map[string][]byte{}
	if err := listenerStores.create(files, p.secret, []string{"pod.nodes", "192.0.2.1"}); err != nil {
		p.t.Fatal(err)
	}
	for name, content := range files {
		clitest.WriteFile(p.t, filepath.Join(p.dir, name), string(content))
	}
}

func (p *caPod) serve() {
	for {
		raw, err := p.port.Accept()
		if err != nil {
			return
		}
		keystore, _ := os.ReadFile(filepath.Join(p.dir, listenerStores.keystore))
		pair, _ := tls.X509KeyPair(keystore, keystore)
		_, trusted := p.files()
		conn := tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: stores.PoolOf(trusted), ClientAuth: tls.RequireAndVerifyClientCert})
		_, _ = io.Copy(io.Discard, conn)
		conn.Close()
	}
}

func (p *caPod) files() (own *x509.Certificate, trusted []*x509.Certificate) {
	own, trusted, err := listenerStores.read(p.dir)
	if err != nil {
		p.t.Error(err)
	}
	return own, trusted
}

func (p *caPod) uses(signer *authority.Pair, trustedCAs int) bool {
	own, trusted := p.files()
	return signer.Signed(own) && len(trusted) == trustedCAs && own.VerifyHostname("pod.nodes") == nil && own.VerifyHostname("192.0.2.1") == nil
}

// pollAll polls the pods for longer than a rotation takes, and checks after each poll that they all accept each other.
func pollAll(t *testing.T, pods ...*caPod) {
	t.Helper()
	now := time.Now()
	for range 8 {
		now = now.Add(reloadDelay)
		for _, polled := range pods {
			polled.poll(t.Context(), now)
			for _, a := range pods {
				_, trusted := a.files()
				if slices.ContainsFunc(pods, func(b *caPod) bool { own, _ := b.files(); return !verifies(own, trusted, now) }) {
					t.Fatal("the pods reject each other")
				}
			}
		}
	}
}

func TestReplacedCAIsUsedOnlyAfterEveryRunningNodeTrustsIt(t *testing.T) {
	t.Parallel()
	old, next := newCA(t, time.Now(), time.Hour), newCA(t, time.Now(), time.Hour)
	pods := startCAPods(t, old, old, old)
	pods[0].setSecret(next)
	pods[1].setSecret(next)
	if pollAll(t, pods...); !pods[0].uses(old, 2) || !strings.Contains(pods[0].logged, pods[2].port.Addr().String()) {
		t.Fatalf("pod 0 must wait for the pod with the old Secret: %s", pods[0].logged)
	}
	pods[2].setSecret(next)
	pods[2].poll(t.Context(), time.Now())
	if pollAll(t, pods[:2]...); !pods[0].uses(next, 2) || !pods[2].uses(old, 2) {
		t.Fatalf("pod 0 must trust the old CA while a pod uses it: %s", pods[0].logged)
	}
	if pollAll(t, pods...); slices.ContainsFunc(pods, func(p *caPod) bool { return !p.uses(next, 1) }) {
		t.Errorf("the rotation did not finish: %s", pods[0].logged)
	}
}

func TestPodsThatRestartOrAreDownDuringARotationRejoin(t *testing.T) {
	t.Parallel()
	old, next := newCA(t, time.Now(), time.Hour), newCA(t, time.Now(), time.Hour)
	pods := startCAPods(t, old, next, old)
	running, restarted, down := pods[0], pods[1], pods[2]
	down.port.Close()
	running.setSecret(next)
	if pollAll(t, running); !running.uses(next, 1) || !restarted.uses(next, 1) {
		t.Fatalf("the running pod did not follow the restarted one: %s", running.logged)
	}
	down.setSecret(next)
	if pollAll(t, down); !down.uses(next, 1) {
		t.Errorf("the pod that was down did not follow: %s", down.logged)
	}
}

func TestBundledCAIsTrustedUntilItLeavesTheSecret(t *testing.T) {
	t.Parallel()
	old, next := newCA(t, time.Now(), time.Hour), newCA(t, time.Now(), 2*time.Hour)
	p := startCAPods(t, old)[0]
	for _, c := range []struct {
		signer *authority.Pair
		others []*x509.Certificate
	}{{old, []*x509.Certificate{next.Certificate}}, {next, []*x509.Certificate{old.Certificate}}, {next, nil}} {
		p.setSecret(c.signer, c.others...)
		if pollAll(t, p); !p.uses(c.signer, 1+len(c.others)) {
			t.Fatalf("the pod does not match the Secret: %s", p.logged)
		}
	}
}

func TestCARenewedWithTheSameKeyExtendsTheCertificate(t *testing.T) {
	t.Parallel()
	old := newCA(t, time.Now(), time.Hour)
	p := startCAPods(t, old)[0]
	template := *old.Certificate
	template.NotAfter = template.NotAfter.Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, old.Key.Public(), old.Key)
	if err != nil {
		t.Fatal(err)
	}
	renewed, _ := x509.ParseCertificate(der)
	p.setSecret(&authority.Pair{Certificate: renewed, Key: old.Key}, old.Certificate)
	pollAll(t, p)
	if own, _ := p.files(); !own.NotAfter.Equal(renewed.NotAfter) {
		t.Errorf("the certificate expires at %v, want %v", own.NotAfter, renewed.NotAfter)
	}
}

func TestUnusableSecretChangesNothing(t *testing.T) {
	t.Parallel()
	old := newCA(t, time.Now(), time.Hour)
	p := startCAPods(t, old)[0]
	for want, signer := range map[string]*authority.Pair{
		"expired on":              newCA(t, time.Now().Add(-2*time.Hour), time.Hour),
		"matches the private key": {Certificate: newCA(t, time.Now(), time.Hour).Certificate, Key: old.Key},
	} {
		p.setSecret(signer)
		if pollAll(t, p); !p.uses(old, 1) || !strings.Contains(p.logged, want) {
			t.Errorf("got status %q, want %q and unchanged files", p.logged, want)
		}
	}
}

func TestExpiredCertificateIsReplacedWithoutWaitingForOtherNodes(t *testing.T) {
	t.Parallel()
	old, next := newCA(t, time.Now(), time.Hour), newCA(t, time.Now(), 3*time.Hour)
	p := startCAPods(t, old, old)[0]
	p.setSecret(next)
	for range 2 {
		p.poll(t.Context(), time.Now().Add(2*time.Hour))
	}
	if !p.uses(next, 2) {
		t.Errorf("the pod kept its expired certificate: %s", p.logged)
	}
}

// A broker that has not joined the cluster has bound its ports, but does not respond on them.
func TestBrokerThatWaitsToJoinDoesNotStopTheRotation(t *testing.T) {
	t.Parallel()
	old, next := newCA(t, time.Now(), time.Hour), newCA(t, time.Now(), time.Hour)
	p := startCAPods(t, old)[0]
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	p.stores.ports = append(p.stores.ports, uint16(silent.Addr().(*net.TCPAddr).Port))
	p.setSecret(next)
	for range 2 {
		p.poll(t.Context(), time.Now())
	}
	if p.readyFor == "" {
		t.Errorf("the pod is not ready to replace its certificate: %s", p.logged)
	}
}
