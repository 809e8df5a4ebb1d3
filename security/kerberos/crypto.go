package kerberos

import (
	"crypto/aes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/crypto/common"
	"github.com/jcmturner/gokrb5/v8/crypto/etype"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/types"

	"kvorum/internal/invariant"
)

// EType is a Kerberos encryption type number.
type EType int32

// etypes lists the supported encryption types in the order of preference sent to the KDC.
var etypes = []int32{18, 17, 20, 19}

// keySizes holds the key length in bytes of each supported encryption type. gokrb5 reports the wrong length for type 20.
var keySizes = map[EType]int{17: 16, 18: 32, 19: 16, 20: 32}

var etypeNames = map[EType]string{
	1: "des-cbc-crc", 3: "des-cbc-md5", 16: "des3-cbc-sha1", 23: "arcfour-hmac",
	17: "aes128-cts-hmac-sha1-96", 18: "aes256-cts-hmac-sha1-96", 19: "aes128-cts-hmac-sha256-128", 20: "aes256-cts-hmac-sha384-192",
}

// String returns the name used by kadmin and krb5.conf.
func (e EType) String() string {
	if name := etypeNames[e]; name != "" {
		return name
	}
	return fmt.Sprintf("encryption type %d", int32(e))
}

// Key is a Kerberos secret key. Create it with NewKey. Its value must not be logged.
type Key struct {
	etype EType
	value []byte
}

// NewKey returns a Key, or an error if the encryption type is not AES or the length is wrong.
func NewKey(e EType, value []byte) (Key, error) {
	size, known := keySizes[e]
	switch {
	case !known:
		return Key{}, fmt.Errorf("unsupported encryption type %s: only AES is supported", e)
	case len(value) != size:
		return Key{}, fmt.Errorf("%s key must be %d bytes, got %d", e, size, len(value))
	}
	return Key{e, value}, nil
}

// String omits the key material, so that printing a value that contains a Key is safe.
func (k Key) String() string { return "redacted key of type " + k.etype.String() }

// keyOf converts a key from a gokrb5 message, and reports whether it is a valid AES key.
func keyOf(wire types.EncryptionKey) (Key, bool) {
	k, err := NewKey(EType(wire.KeyType), wire.KeyValue)
	return k, err == nil
}

// orSubkey returns the optional subkey of a message, or k if the message has none. It reports whether the result is a valid AES key.
func (k Key) orSubkey(subkey types.EncryptionKey) (Key, bool) {
	if subkey.KeyValue == nil {
		return k, true
	}
	return keyOf(subkey)
}

func (k Key) wire() types.EncryptionKey {
	return types.EncryptionKey{KeyType: int32(k.etype), KeyValue: k.value}
}

func (k Key) cipher() etype.EType { return must(crypto.GetEtype(int32(k.etype))) }

func (k Key) checksumSize() int { return k.cipher().GetHMACBitLength() / 8 }

// sign returns the checksum of text. Each key usage number derives its own keys (RFC 4120, 7.5.1).
func (k Key) sign(usage uint32, text []byte) types.Checksum {
	return types.Checksum{CksumType: k.cipher().GetHashID(), Checksum: must(k.cipher().GetChecksumHash(k.value, text, usage))}
}

// seal encrypts text and appends an integrity checksum. It combines the same steps as gokrb5's EncryptMessage, which does not let the caller supply
// the randomness.
func (k Key) seal(usage uint32, text []byte, random io.Reader) types.EncryptedData {
	cipher, plain := k.cipher(), append(randomBytes(random, aes.BlockSize), text...)
	_, encrypted, err := cipher.EncryptData(must(cipher.DeriveKey(k.value, common.GetUsageKe(usage))), plain)
	invariant.Check(err == nil, "invalid AES key: %v", err)
	covered := plain
	if cipher.GetETypeID() >= etypeID.AES128_CTS_HMAC_SHA256_128 { // RFC 8009 authenticates the IV and the ciphertext instead.
		covered = append(make([]byte, aes.BlockSize), encrypted...)
	}
	return types.EncryptedData{EType: int32(k.etype), Cipher: append(encrypted, must(common.GetIntegrityHash(covered, k.value, usage, cipher))...)}
}

var errSealed = errors.New("integrity check failed: wrong key or modified data")

// unseal verifies and decrypts the output of seal.
func (k Key) unseal(usage uint32, sealed types.EncryptedData) ([]byte, error) {
	if EType(sealed.EType) != k.etype {
		return nil, fmt.Errorf("encryption type is %s, expected %s", EType(sealed.EType), k.etype)
	}
	if k.value == nil || len(sealed.Cipher) < aes.BlockSize+k.checksumSize() { // gokrb5 panics on a short ciphertext.
		return nil, errSealed
	}
	plain, err := k.cipher().DecryptMessage(k.value, sealed.Cipher, usage)
	if err != nil {
		return nil, errSealed
	}
	return plain, nil
}

// randomBytes returns size random bytes.
func randomBytes(random io.Reader, size int) []byte {
	out := make([]byte, size)
	_, err := io.ReadFull(random, out)
	invariant.Check(err == nil, "failed to read random bytes: %v", err)
	return out
}

// randomNumber returns a 30-bit random number, because some implementations treat the high bits as a sign.
func randomNumber(random io.Reader) int64 {
	return int64(binary.BigEndian.Uint32(randomBytes(random, 4)) >> 2)
}
