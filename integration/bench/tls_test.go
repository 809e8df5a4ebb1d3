//go:build processes

package bench

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/testkit/testcert"
)

// keys holds the key pair that nodes and clients share, and the CA that signed it.
type keys struct {
	trusted      *x509.CertPool
	trustedPath  string
	keyStorePath string
}

func generateKeys(t *testing.T) *keys {
	t.Helper()
	authority, dir := testcert.New(t, "authority"), t.TempDir()
	k := &keys{authority.Pool(), filepath.Join(dir, "ca.pem"), filepath.Join(dir, "keys.pem")}
	for path, content := range map[string][]byte{
		k.trustedPath: authority.PEM(), k.keyStorePath: testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "bench"}, 24*time.Hour)),
	} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return k
}

// addListener adds a TLS 1.3 listener to the config of a formatted node, and returns its address.
func (k *keys) addListener(t *testing.T, node *cluster.Single) string {
	t.Helper()
	address := loopback.Address(t)
	listeners := fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,TLS://%s", node.Bootstrap, node.ControllerListener, address)
	more := fmt.Sprintf("\nlisteners=%s\nadvertised.listeners=%s\n"+
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL\n"+
		"ssl.enabled.protocols=TLSv1.3\nssl.keystore.type=PEM\nssl.keystore.location=%s\nssl.truststore.type=PEM\nssl.truststore.location=%s\n",
		listeners, listeners, k.keyStorePath, k.trustedPath)
	file, err := os.OpenFile(node.Server.(interface{ PropertiesFile() string }).PropertiesFile(), os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = file.WriteString(more)
		file.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return address
}
