package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/internal/bounded/readall"
	"kvorum/security/authority"
	"kvorum/security/stores"
)

// nodeCN is the common name of every node certificate. The chart lists it in super.users.
const nodeCN = "kvorum-node"

// podStores names the files that a pod derives from one CA. The chart's server.properties refers to them.
type podStores struct {
	name                 string // for messages
	keystore, truststore string
	// ports are the ports on which the nodes authenticate each other with these files.
	ports []uint16
}

var (
	listenerStores = podStores{name: "listener", keystore: "listener.pem", truststore: "ca.crt", ports: []uint16{9091, 9093}}
	raftStores     = podStores{name: "Raft", keystore: "raft.pem", truststore: "raft-ca.crt", ports: []uint16{9094}}
)

// caSecret is the content of a Secret with a CA.
type caSecret struct {
	// signer is the certificate that matches tls.key. If several do, it is the one that expires last.
	signer *authority.Pair
	// trusted holds all certificates in tls.crt.
	trusted []*x509.Certificate
}

// readCASecret reads the Secret that is mounted at dir.
func readCASecret(dir string) (caSecret, error) {
	key, keyErr := readall.File(filepath.Join(dir, "tls.key"))
	bundle, bundleErr := readall.File(filepath.Join(dir, "tls.crt"))
	if err := errors.Join(keyErr, bundleErr); err != nil {
		return caSecret{}, err
	}
	trusted, err := new(stores.Parser).Trusted(bundle, "")
	if err != nil {
		return caSecret{}, fmt.Errorf("tls.crt: %w", err)
	}
	slices.SortStableFunc(trusted, func(a, b *x509.Certificate) int { return b.NotAfter.Compare(a.NotAfter) })
	signer, err := authority.Read(key, encodeCertificates(trusted))
	if err != nil {
		return caSecret{}, err
	}
	if !signer.Certificate.IsCA {
		return caSecret{}, fmt.Errorf("certificate %s is not a CA certificate", signer.Certificate.Subject)
	}
	return caSecret{signer, trusted}, nil
}

// issue returns a PEM keystore for the hosts. The certificate lasts as long as the CA, so it needs a renewal only when the Secret changes.
func (s caSecret) issue(hosts []string, now time.Time) ([]byte, error) {
	pair, err := s.signer.Issue(nodeCN, hosts, now, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	keystore, err := pair.KeyPEM()
	return append(keystore, pair.CertificatePEM()...), err
}

// create adds a new keystore and truststore from the Secret at dir to files.
func (p podStores) create(files map[string][]byte, dir string, hosts []string) error {
	secret, err := readCASecret(dir)
	if err == nil {
		files[p.truststore] = encodeCertificates(secret.trusted)
		files[p.keystore], err = secret.issue(hosts, time.Now())
	}
	if err != nil {
		return fmt.Errorf("issue the %s certificate with the CA in %s: %w", p.name, dir, err)
	}
	return nil
}

// errNoStores means that the pod has no files from a CA. In combined mode, the brokers that are not controllers also mount the Raft CA.
var errNoStores = errors.New("the pod has no certificate from this CA")

// read returns the pod's certificate and its trusted CAs.
func (p podStores) read(dir string) (own *x509.Certificate, trusted []*x509.Certificate, err error) {
	keystore, keystoreErr := readall.File(filepath.Join(dir, p.keystore))
	truststore, truststoreErr := readall.File(filepath.Join(dir, p.truststore))
	if errors.Is(keystoreErr, fs.ErrNotExist) && errors.Is(truststoreErr, fs.ErrNotExist) {
		return nil, nil, errNoStores
	}
	if err := errors.Join(keystoreErr, truststoreErr); err != nil {
		return nil, nil, err
	}
	pair, err := tls.X509KeyPair(keystore, keystore)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", p.keystore, err)
	}
	trusted, err = new(stores.Parser).Trusted(truststore, "")
	return pair.Leaf, trusted, err
}

func encodeCertificates(all []*x509.Certificate) (text []byte) {
	for _, c := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

// replaceFile replaces a file atomically, because the node and its probes read it at any time. The directory is in memory, so there is nothing to sync.
func replaceFile(path string, content []byte) error {
	if err := os.WriteFile(path+".new", content, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
