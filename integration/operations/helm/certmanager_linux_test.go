package helm

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"os"
	"testing"
	"time"

	"kvorum/internal/testrepo"
	"kvorum/internal/testtier"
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
	k.runNotes(notes)
	if saved, err := os.ReadFile(k.path("ca.crt")); err != nil || !bytes.Equal(saved, company.CertificatePEM()) {
		t.Errorf("the notes saved %q (%v), want the CA of issuerRef", saved, err)
	}
	external := k.externalClient("kvorum.kafka.example.com:443")
	k.produceOrders(external, "payments")
	k.checkOrders(external, "payments")
	k.checkConsole(k.pod("kvorum-broker-0"), "/api/v1/topics", "payments")

	k.issueCertificates(issuers)
	for id := range 3 {
		p := k.pod(fmt.Sprintf("kvorum-broker-%d", id))
		p.refreshVolumes()
		for port, secret := range map[string]string{"kafka": "clients", "external": "clients", "internal": "node", "controller": "node", "raft": "raft"} {
			k.until(func() error { return p.presents(port, "kvorum-"+secret+"-tls") })
		}
	}
	k.checkOrders(external, "payments")
}

// presents returns an error unless the pod's named port presents the certificate in a Secret.
func (p *pod) presents(port, secret string) error {
	data, err := p.k.data(secret, true)
	if err != nil {
		return err
	}
	want, err := tls.X509KeyPair(data["tls.crt"], data["tls.key"])
	if err != nil {
		return err
	}
	// Comparing the certificate replaces its verification.
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{want}}}
	c, err := dialer.DialContext(p.ctx, "tcp", fmt.Sprintf("%s:%d", p.k.network.Address(p.host), p.port(port)))
	if err != nil {
		return err
	}
	defer c.Close()
	if !c.(*tls.Conn).ConnectionState().PeerCertificates[0].Equal(want.Leaf) {
		return fmt.Errorf("port %s of pod %s does not present the certificate in %s", port, p.Metadata.Name, secret)
	}
	return nil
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
			Metadata metadata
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
	k.must(k.call("GET", "/apis/cert-manager.io/v1/certificates", nil, &requested))
	k.must(k.call("GET", "/apis/cert-manager.io/v1/issuers", nil, &declared))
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
		if secret := (object{"metadata": object{"name": c.Spec.SecretName}, "data": data}); k.call("POST", core("secrets"), secret, nil) != nil {
			k.must(k.call("PUT", core("secrets/"+c.Spec.SecretName), secret, nil))
		}
	}
}
