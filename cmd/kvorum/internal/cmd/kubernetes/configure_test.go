package kubernetes

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/security/authority"
)

var configureObjects = map[string]string{
	"/api/v1/nodes/public": `{"metadata": {"labels": {"zone": "a"}},
		"status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.1"}, {"type": "ExternalIP", "address": "2001:db8::1"}]}}`,
	"/api/v1/nodes/plain": `{"status": {"addresses": [{"type": "Hostname", "address": "plain"},
		{"type": "InternalIP", "address": "10.0.0.2"}]}}`,
	"/api/v1/namespaces/kafka/services/nodeport": `{"spec": {"type": "NodePort", "ports": [{"port": 9095, "nodePort": 31001}]}}`,
	"/api/v1/namespaces/kafka/services/pending":  `{"spec": {"type": "LoadBalancer", "ports": [{"port": 9095}]}}`,
	"/api/v1/namespaces/kafka/services/empty":    `{"spec": {"type": "LoadBalancer"}}`,
	"/api/v1/namespaces/kafka/services/by-ip": `{"spec": {"type": "LoadBalancer", "ports": [{"port": 9095}]},
		"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}`,
	"/api/v1/namespaces/kafka/services/by-name": `{"spec": {"type": "LoadBalancer", "ports": [{"port": 443}]},
		"status": {"loadBalancer": {"ingress": [{"hostname": "lb.example.com"}]}}}`,
}

// configureArgs returns the arguments that all cases share, and the directory for the files.
func configureArgs(t *testing.T) (pod context.Context, args, dir string, ca *authority.Pair) {
	t.Helper()
	input, dir := t.TempDir(), t.TempDir()
	ca, err := authority.New("test", time.Now(), 1000*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ca.KeyPEM()
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"tls.crt": string(ca.CertificatePEM()), "tls.key": string(key), "broker": "broker=%HOST%,%EXTERNAL%", "controller": "controller=%HOST%",
	} {
		clitest.WriteFile(t, filepath.Join(input, name), text)
	}
	args = "configure --domain nodes --controllers 3 --ca IN --raft-ca IN --broker-template IN/broker --controller-template IN/controller"
	pod, credentials := serveAPI(t, configureObjects)
	return pod, strings.ReplaceAll(args, "IN", input) + " --dir " + dir + credentials + " ", dir, ca
}

func TestConfigureWritesPropertiesAndCertificates(t *testing.T) {
	for _, c := range []struct{ args, properties, names string }{
		{"--pod b-2 --node public --rack-label zone --names shared", "controller=b-2.nodes\nnode.id=2\nbroker.rack=a\n", "b-2.nodes shared"},
		{"--pod b-3 --node plain --rack-label zone --service nodeport", "broker=b-3.nodes,10.0.0.2:31001\nnode.id=3\n", "10.0.0.2"},
		{"--pod b-3 --node public --service nodeport", "broker=b-3.nodes,[2001:db8::1]:31001\nnode.id=3\n", "2001:db8::1"},
		{"--pod b-3 --node unread --service nodeport --external-host b.example.com", "broker=b-3.nodes,b.example.com:31001\nnode.id=3\n", "b.example.com"},
		{"--pod b-3 --node n --service by-name --bootstrap-service by-ip", "broker=b-3.nodes,lb.example.com:443\nnode.id=3\n", "lb.example.com 192.0.2.1"},
		{"--pod b-3 --node n --service pending --external-host b.example.com", "broker=b-3.nodes,b.example.com:9095\nnode.id=3\n", "b.example.com"},
		{"--pod b-100 --external-host b.example.com --external-port 443", "broker=b-100.nodes,b.example.com:443\nnode.id=100\n", "b.example.com"},
	} {
		t.Run(c.args, func(t *testing.T) {
			pod, args, dir, ca := configureArgs(t)
			if _, err := run(pod, t, args+c.args); err != nil {
				t.Fatal(err)
			}
			if got, err := os.ReadFile(filepath.Join(dir, "server.properties")); string(got) != c.properties {
				t.Errorf("server.properties is %q (%v), want %q", got, err, c.properties)
			}
			keystore, _ := os.ReadFile(filepath.Join(dir, "listener.pem"))
			pair, err := authority.Read(keystore, keystore)
			if err != nil {
				t.Fatal(err)
			}
			if !ca.Signed(pair.Certificate) || !pair.Certificate.NotAfter.Equal(ca.Certificate.NotAfter) {
				t.Error("the certificate must be signed by the CA and expire with it")
			}
			for name := range strings.FieldsSeq(c.names) {
				if err := pair.Certificate.VerifyHostname(name); err != nil {
					t.Error(err)
				}
			}
			if _, err := os.Stat(filepath.Join(dir, "raft.pem")); (err == nil) != strings.HasPrefix(c.properties, "controller") {
				t.Errorf("exactly the controllers must get a Raft certificate: %v", err)
			}
		})
	}
}

func TestConfigureWritesNothingInADryRunOrAfterAnError(t *testing.T) {
	t.Parallel()
	pod, args, dir, _ := configureArgs(t)
	if out, err := run(pod, t, args+"--pod b-7 --dry-run -o json"); err != nil || !strings.Contains(out, `"node_id": 7`) {
		t.Errorf("the dry run printed %q: %v", out, err)
	}
	for more, want := range map[string]string{
		"--pod broker":                                       "ends with its ordinal",
		"--pod b-3 --rack-label zone":                        "require --node",
		"--pod b-3 --external-port 443":                      "specify both",
		"--pod b-3 --node n --service empty":                 "has 0 ports",
		"--pod b-3 --node n --service pending --max-wait 1s": "timed out after 1s",
		"--pod b-3 --ca " + dir:                              "tls.key",
	} {
		if _, err := run(pod, t, args+more); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", more, err, want)
		}
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("the directory has the files %v", files)
	}
}
