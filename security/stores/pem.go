package stores

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// block is one PEM block.
type block struct {
	label string
	bytes []byte
	err   error // set if the block cannot be decoded
}

// blocks parses PEM as leniently as Java does. It accepts a value from server.properties whose newlines have become spaces, which encoding/pem
// rejects. Text outside the blocks is ignored.
//
// Text that ends inside a block is an error, so that a reload never uses a partially written file.
func blocks(text []byte) ([]block, error) {
	const begin, end, dashes = "-----BEGIN ", "-----END ", "-----"
	var out []block
	parts := bytes.Split(decodeText(text), []byte(begin))[1:]
	for i, part := range parts {
		label, rest, _ := bytes.Cut(part, []byte(dashes))
		body, rest, _ := bytes.Cut(rest, []byte(end))
		last, _, found := bytes.Cut(rest, []byte(dashes))
		decoded, err := base64.StdEncoding.DecodeString(string(bytes.Join(bytes.Fields(body), nil)))
		switch {
		case !found || !bytes.Equal(label, last):
			err = fmt.Errorf("PEM: unterminated %s", describeLabel(label))
			if i == len(parts)-1 || !bytes.HasSuffix(label, []byte("CERTIFICATE")) {
				return nil, err
			}
		case bytes.Contains(body, []byte("Proc-Type:")):
			err = errors.New("PEM: private key uses legacy OpenSSL encryption; convert it with: openssl pkcs8 -topk8 -in FILE -out NEW")
		case err != nil:
			err = fmt.Errorf("PEM: corrupt %s: %w", describeLabel(label), err)
		}
		out = append(out, block{string(label), decoded, err})
	}
	return out, nil
}

// decodeText converts text with a byte order mark to UTF-8. PowerShell writes UTF-16 when it redirects the output of a command.
func decodeText(text []byte) []byte {
	if decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), text); err == nil {
		return decoded
	}
	return text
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
func (p *Parser) certificates(text []byte) ([]*x509.Certificate, error) {
	found, err := blocks(text)
	if err != nil {
		return nil, err
	}
	var out []*x509.Certificate
	position := 0
	for _, b := range found {
		if !strings.HasSuffix(b.label, "CERTIFICATE") { // includes X509 CERTIFICATE and TRUSTED CERTIFICATE
			continue
		}
		if position++; b.err != nil {
			p.skip(fmt.Sprint("certificate ", position), b.err)
			continue
		}
		out = p.appendCertificate(out, fmt.Sprint(position), b.bytes)
	}
	return out, nil
}

// pemPair parses a private key and its certificate chain.
func (p *Parser) pemPair(key, chain []byte, password string) (tls.Certificate, error) {
	private, err := privateKey(key, password)
	if err != nil {
		return tls.Certificate{}, err
	}
	signed, err := p.certificates(chain)
	if err != nil {
		return tls.Certificate{}, err
	}
	if len(signed) == 0 {
		return tls.Certificate{}, p.explain(errors.New("no certificate found for the private key"))
	}
	found, err := pair(private, signed)
	return found, p.explain(err)
}

// privateKey parses the first private key in a PEM text.
func privateKey(text []byte, password string) (any, error) {
	found, err := blocks(text)
	if err != nil {
		return nil, err
	}
	for _, b := range found {
		if b.err != nil && strings.HasSuffix(b.label, "PRIVATE KEY") {
			return nil, b.err
		}
		var key any
		switch b.label {
		case "PRIVATE KEY":
			key, err = x509.ParsePKCS8PrivateKey(b.bytes)
		case "RSA PRIVATE KEY":
			key, err = x509.ParsePKCS1PrivateKey(b.bytes)
		case "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(b.bytes)
		case "ENCRYPTED PRIVATE KEY":
			if password == "" {
				return nil, errors.New("private key is encrypted, but no password is configured")
			}
			return decryptKey(b.bytes, password)
		default:
			continue // a certificate or EC parameters
		}
		if err != nil {
			return nil, fmt.Errorf("PEM: invalid %s: %w", b.label, err)
		}
		return key, nil
	}
	return nil, errNoKey
}
