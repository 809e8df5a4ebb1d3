package object

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha3"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// ErrKey means that the key pair that a segment needs is not configured, or does not decrypt the segment's data key.
var ErrKey = errors.New("no usable encryption key pair")

const (
	dataKeySize = 32
	aadSize     = 32
	// sealOverhead is the size of the nonce and the tag that encryption adds to a chunk.
	sealOverhead = 12 + 16
)

// Keyring holds the RSA key pairs that wrap the data keys of segments, by key pair ID.
type Keyring map[string]*rsa.PrivateKey

// ParseKeyPair parses an X.509 public key and a PKCS #8 private key in PEM. It rejects keys that do not belong together, because segments that were
// written with such a pair could never be read.
func ParseKeyPair(publicPEM, privatePEM []byte) (*rsa.PrivateKey, error) {
	publicBlock, _ := pem.Decode(publicPEM)
	privateBlock, _ := pem.Decode(privatePEM)
	if publicBlock == nil || privateBlock == nil {
		return nil, errors.New("the public key and the private key must both be in PEM format")
	}
	public, err := x509.ParsePKIXPublicKey(publicBlock.Bytes)
	if err != nil {
		return nil, fmt.Errorf("parse the public key as X.509: %w", err)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(privateBlock.Bytes)
	if err != nil {
		return nil, fmt.Errorf("parse the private key as PKCS #8: %w", err)
	}
	private, ok := parsed.(*rsa.PrivateKey)
	if !ok {
		return nil, errors.New("the private key is not an RSA key")
	}
	if !private.PublicKey.Equal(public) {
		return nil, errors.New("the public key does not match the private key")
	}
	return private, nil
}

// encryption is the manifest's record of a segment's data key.
type encryption struct {
	DataKey string `json:"dataKey"`
	AAD     []byte `json:"aad"`
}

// generate creates the data key of a new segment and wraps it with the given key pair.
func (k Keyring) generate(id string) (*encryption, cipher.AEAD, error) {
	pair := k[id]
	if pair == nil {
		return nil, nil, fmt.Errorf("%w: key pair %q is not configured", ErrKey, id)
	}
	key, aad := make([]byte, dataKeySize), make([]byte, aadSize)
	rand.Read(key)
	rand.Read(aad)
	wrapped, err := rsa.EncryptOAEP(sha3.New512(), rand.Reader, &pair.PublicKey, key, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: key pair %q cannot wrap a data key: %w", ErrKey, id, err)
	}
	aead, err := NewAEAD(key)
	return &encryption{DataKey: id + ":" + base64.StdEncoding.EncodeToString(wrapped), AAD: aad}, aead, err
}

// unwrap decrypts the data key of an existing segment.
func (k Keyring) unwrap(e *encryption, unnamed []*rsa.PrivateKey) (cipher.AEAD, error) {
	colon := strings.LastIndexByte(e.DataKey, ':')
	wrapped, err := base64.StdEncoding.DecodeString(e.DataKey[colon+1:])
	if colon < 0 || err != nil {
		return nil, corrupt("dataKey does not have the form ID:base64")
	}
	id := e.DataKey[:colon]
	pair := k[id]
	if pair == nil {
		for _, candidate := range unnamed {
			if aead, err := (Keyring{id: candidate}).unwrap(e, nil); !errors.Is(err, ErrKey) {
				return aead, err
			}
		}
		return nil, fmt.Errorf("%w: the segment needs key pair %.100q, which is not configured; use a server.properties that has it", ErrKey, id)
	}
	key, err := rsa.DecryptOAEP(sha3.New512(), nil, pair, wrapped, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: key pair %q does not decrypt the data key; check that the key files are the original ones", ErrKey, id)
	}
	if len(key) != dataKeySize {
		return nil, corrupt("the data key has %d bytes instead of %d", len(key), dataKeySize)
	}
	return NewAEAD(key)
}

// NewAEAD returns the cipher for a data key: AES-GCM, with a random nonce in front of each message.
func NewAEAD(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
