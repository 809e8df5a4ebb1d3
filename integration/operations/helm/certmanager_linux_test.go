package helm

import (
	"bytes"
	"os"
	"testing"
	"time"

	"kvorum/internal/testrepo"
	"kvorum/internal/testtier"
	"kvorum/security/authority"
)

// TestRequestedCertificatesAndTLSPassthrough checks that the certificates from cert-manager work for the nodes, for clients in Kubernetes, and for
// outside clients behind a proxy that routes by server name.
func TestRequestedCertificatesAndTLSPassthrough(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	crds := testrepo.Path("integration/operations/helm/testdata/cert-manager-crds.yaml")
	k.sh("kubectl apply -f " + crds + " && kubectl wait --for condition=established -f " + crds)
	notes := k.sh(install + "--set tls.certManager.enabled=true,tls.certManager.issuerRef.name=company" +
		" --set external.type=TLSPassthrough,external.domain=kafka.example.com")
	company := k.newCA("company")
	k.issueCertificates(map[string]*authority.Pair{"company": company})
	k.runNotes(notes)
	if saved, err := os.ReadFile(k.path("ca.crt")); err != nil || !bytes.Equal(saved, company.CertificatePEM()) {
		t.Errorf("the notes saved %q (%v), want the CA of issuerRef", saved, err)
	}
	external := k.externalClient("kvorum.kafka.example.com:443")
	k.produceOrders(external, "payments")
	k.checkOrders(external, "payments")
	k.checkConsole(k.pod("kvorum-broker-0"), "/api/v1/topics", "payments")
}

func (k *kubernetes) newCA(name string) *authority.Pair {
	k.Helper()
	ca, err := authority.New(name, time.Now(), time.Hour)
	k.must(err)
	return ca
}

// issueCertificates stands in for cert-manager. It creates the Secret of each Certificate, using the given CAs and the chart's Issuers.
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
			if c.Spec.IsCA && c.Spec.SecretName == issuer.Spec.CA.SecretName {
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
		k.must(k.call("POST", core("secrets"), object{"metadata": object{"name": c.Spec.SecretName}, "data": data}, nil))
	}
}
