package stores

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/youmark/pkcs8"
)

// block is one PEM block.
type block struct {
	label string
	bytes []byte
}

// blocks parses PEM as leniently as Java does. It accepts a value from server.properties whose newlines have become spaces, which encoding/pem
// rejects. Text outside the blocks is ignored.
func blocks(text []byte) ([]block, error) {
	const begin, end, dashes = "-----BEGIN ", "-----END ", "-----"
	var out []block
	for {
		_, rest, found := bytes.Cut(text, []byte(begin))
		if !found {
			return out, nil
		}
		label, rest, _ := bytes.Cut(rest, []byte(dashes))
		body, rest, _ := bytes.Cut(rest, []byte(end))
		last, rest, found := bytes.Cut(rest, []byte(dashes))
		if !found || !bytes.Equal(label, last) {
			return nil, fmt.Errorf("PEM: unterminated %s", describeLabel(label))
		}
		if bytes.Contains(body, []byte("Proc-Type:")) {
			return nil, errors.New("PEM: private key uses legacy OpenSSL encryption; convert it with: openssl pkcs8 -topk8 -in FILE -out NEW")
		}
		decoded, err := base64.StdEncoding.DecodeString(string(bytes.Join(bytes.Fields(body), nil)))
		if err != nil {
			return nil, fmt.Errorf("PEM: corrupt %s: %w", describeLabel(label), err)
		}
		out = append(out, block{string(label), decoded})
		text = rest
	}
}

// describeLabel returns a safe description of a label for errors. If the dashes are malformed, the parsed label can extend into the private key.
func describeLabel(label []byte) string {
	for _, kind := range []string{"CERTIFICATE", "PRIVATE KEY"} {
		if bytes.HasSuffix(label, []byte(kind)) {
			return strings.ToLower(kind)
		}
	}
	return "block"
}

// certificates returns the certificates in a PEM text.
func certificates(text []byte) ([]*x509.Certificate, error) {
	found, err := blocks(text)
	if err != nil {
		return nil, err
	}
	var out []*x509.Certificate
	for _, b := range found {
		if !strings.HasSuffix(b.label, "CERTIFICATE") { // includes X509 CERTIFICATE and TRUSTED CERTIFICATE
			continue
		}
		c, err := x509.ParseCertificate(b.bytes)
		if err != nil {
			return nil, fmt.Errorf("PEM: certificate %d: %w", len(out)+1, err)
		}
		out = append(out, c)
	}
	return out, nil
}

// pemPair parses a private key and its certificate chain.
func pemPair(key, chain []byte, password string) (tls.Certificate, error) {
	private, err := privateKey(key, password)
	if err != nil {
		return tls.Certificate{}, err
	}
	signed, err := certificates(chain)
	if err != nil {
		return tls.Certificate{}, err
	}
	if len(signed) == 0 {
		return tls.Certificate{}, errors.New("no certificate found for the private key")
	}
	return pair(private, signed)
}

// privateKey parses the first private key in a PEM text.
func privateKey(text []byte, password string) (any, error) {
	found, err := blocks(text)
	if err != nil {
		return nil, err
	}
	for _, b := range found {
		var key any
		switch b.label {
		case "PRIVATE KEY":
			key, err = x509.ParsePKCS8PrivateKey(b.bytes)
		case "RSA PRIVATE KEY":
			key, err = x509.ParsePKCS1PrivateKey(b.bytes)
		case "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(b.bytes)
		case "ENCRYPTED PRIVATE KEY":
			return decrypt(b.bytes, password)
		default:
			continue // a certificate or EC parameters
		}
		if err != nil {
			return nil, fmt.Errorf("PEM: invalid %s: %w", b.label, err)
		}
		return key, nil
	}
	return nil, errors.New("no private key found")
}

func decrypt(encrypted []byte, password string) (any, error) {
	if password == "" {
		return nil, errors.New("private key is encrypted, but no password is configured")
	}
	key, _, err := pkcs8.ParsePrivateKey(encrypted, []byte(password))
	switch {
	case err == nil:
		return key, nil
	case strings.Contains(err.Error(), "only PBES2 supported"):
		return nil, errors.New("private key uses an unsupported legacy encryption scheme; convert it with: openssl pkcs8 -topk8 -v2 aes-256-cbc -in FILE -out NEW")
	case strings.Contains(err.Error(), "password"), strings.Contains(err.Error(), "padding"):
		return nil, errPassword
	}
	return nil, fmt.Errorf("invalid encrypted private key: %w", err)
}
