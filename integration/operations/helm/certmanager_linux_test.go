//go:build processes

package helm

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"kvorum/internal/testkit/testrepo"
	"kvorum/internal/testkit/testtier"
	"kvorum/security/authority"
)

// TestRequestedCertificatesAndTLSPassthrough checks that the certificates from cert-manager work for the nodes, for clients in Kubernetes, and for
// outside clients behind a proxy that routes by server name. It then renews them while the pods run.
func TestRequestedCertificatesAndTLSPassthrough(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	crds := testrepo.Path("integration/operations/helm/testdata/cert-manager-crds.yaml")
	k.sh("kubectl apply -f " + crds + " && kubectl wait --for condition=established -f " + crds)
	notes := k.sh(install + "--set tls.certManager.enabled=true,tls.certManager.issuerRef.name=company" +
		" --set external.type=TLSPassthrough,external.domain=kafka.example.com")
	company := k.newCA("company")
	issuers := map[string]*authority.Pair{"company": company}
	k.issueCertificates(issuers)
	k.startPassthroughProxy()
	k.runNotes(notes)
	if saved := k.Must("cat ca.crt"); saved != string(company.CertificatePEM()) {
		t.Errorf("the notes saved %q, want the CA of issuerRef", saved)
	}
	load, external := k.startLoad(k.pod("kvorum-broker-0")), k.externalClient("kvorum.kafka.example.com:443")
	k.produceOrders(external, "payments")
	k.sh("kubectl port-forward service/kvorum-console 9404 &> port-forward.log &")
	k.checkConsole("127.0.0.1:9404", "/api/v1/topics", "payments")

	load.StaysWritable("the renewal", func() {
		k.issueCertificates(issuers)
		for id := range 3 {
			for port, secret := range map[int]string{9092: "clients", 9095: "clients", 9091: "node", 9093: "node", 9094: "raft"} {
				k.awaitCertificate(fmt.Sprintf("kvorum-broker-%d.kvorum-nodes.%s.svc:%d", id, namespace, port), "kvorum-"+secret+"-tls")
			}
		}
	})
	if restarts := k.field("pods -l kvorum/layout", ".items[*].status.containerStatuses[*].restartCount"); restarts != "0 0 0" {
		t.Errorf("the containers have the restart counts %s, want no restart", restarts)
	}
	k.checkOrders(external, "payments")
	load.Verify()
}

// awaitCertificate waits until a listener presents the certificate in a Secret. The kubelet updates a Secret's volume about once a minute.
func (k *kubernetes) awaitCertificate(address, secret string) {
	k.Helper()
	want, err := tls.X509KeyPair([]byte(k.secret(secret, "tls.crt")), []byte(k.secret(secret, "tls.key")))
	k.must(err)
	k.until(func() error {
		plain, err := k.Dial(k.Context(), "tcp", address)
		if err != nil {
			return err
		}
		// Comparing the certificate replaces its verification.
		c := tls.Client(plain, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{want}})
		defer c.Close()
		if err := c.HandshakeContext(k.Context()); err != nil {
			return err
		}
		if !c.ConnectionState().PeerCertificates[0].Equal(want.Leaf) {
			return fmt.Errorf("%s does not present the certificate in %s", address, secret)
		}
		return nil
	})
}

func (k *kubernetes) newCA(name string) *authority.Pair {
	k.Helper()
	ca, err := authority.New(name, time.Now(), time.Hour)
	k.must(err)
	return ca
}

// issueCertificates stands in for cert-manager. It creates or replaces the Secret of each Certificate, and adds the chart's CAs to issuers.
func (k *kubernetes) issueCertificates(issuers map[string]*authority.Pair) {
	k.Helper()
	var requested, declared struct {
		Items []struct {
			Metadata struct{ Name string }
			Spec     struct {
				IsCA                    bool
				CommonName, SecretName  string
				DNSNames                []string
				IssuerRef               struct{ Name string }
				AdditionalOutputFormats []struct{ Type string }
				CA                      struct{ SecretName string }
			}
		}
	}
	k.get("certificates.cert-manager.io", &requested)
	k.get("issuers.cert-manager.io", &declared)
	for _, issuer := range declared.Items {
		for _, c := range requested.Items {
			if c.Spec.IsCA && c.Spec.SecretName == issuer.Spec.CA.SecretName && issuers[issuer.Metadata.Name] == nil {
				issuers[issuer.Metadata.Name] = k.newCA(c.Spec.CommonName)
			}
		}
	}
	for _, c := range requested.Items {
		if c.Spec.IsCA {
			continue
		}
		ca := issuers[c.Spec.IssuerRef.Name]
		if ca == nil {
			k.Fatalf("Certificate %s refers to the unknown issuer %s", c.Metadata.Name, c.Spec.IssuerRef.Name)
		}
		pair, err := ca.Issue(c.Spec.CommonName, c.Spec.DNSNames, time.Now(), time.Hour)
		k.must(err)
		key, err := pair.KeyPEM()
		k.must(err)
		data := map[string][]byte{"ca.crt": ca.CertificatePEM(), "tls.crt": pair.CertificatePEM(), "tls.key": key}
		for _, format := range c.Spec.AdditionalOutputFormats {
			if format.Type == "CombinedPEM" {
				data["tls-combined.pem"] = bytes.Join([][]byte{key, pair.CertificatePEM()}, []byte("\n"))
			}
		}
		secret, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": c.Spec.SecretName}, "data": data})
		k.must(err)
		k.write("secret.json", string(secret))
		k.Must("kubectl apply -f secret.json")
	}
}
