package backup

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"

	"kvorum/broker/remote/object"
)

// minKeyBits is the smallest RSA key that may protect secrets.
const minKeyBits = 2048

// ReadPublicKey reads an RSA public key in X.509 form from a PEM file.
func ReadPublicKey(path string) (*rsa.PublicKey, error) {
	key, err := readKey[*rsa.PublicKey](path, "PUBLIC KEY", x509.ParsePKIXPublicKey)
	if err == nil && key.N.BitLen() < minKeyBits {
		return nil, fmt.Errorf("the key in %s has %d bits: use a key with at least %d bits", path, key.N.BitLen(), minKeyBits)
	}
	return key, err
}

// ReadPrivateKey reads an unencrypted RSA private key in PKCS #8 form from a PEM file.
func ReadPrivateKey(path string) (*rsa.PrivateKey, error) {
	return readKey[*rsa.PrivateKey](path, "PRIVATE KEY", x509.ParsePKCS8PrivateKey)
}

func readKey[K any](path, label string, parse func([]byte) (any, error)) (key K, err error) {
	text, err := object.ReadKeyFile(path)
	if err != nil {
		return key, err
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != label {
		return key, fmt.Errorf("%s is not a PEM file that starts with BEGIN %s", path, label)
	}
	parsed, err := parse(block.Bytes)
	if err != nil {
		return key, fmt.Errorf("parse the key in %s: %w", path, err)
	}
	key, ok := parsed.(K)
	if !ok {
		return key, fmt.Errorf("the key in %s is not an RSA key", path)
	}
	return key, nil
}
