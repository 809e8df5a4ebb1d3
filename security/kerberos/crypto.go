package kerberos

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"kvorum/internal/invariant"
)

// EType is a Kerberos encryption type number.
type EType int32

// etypes lists the supported encryption types in the order of preference sent to the KDC.
var etypes = []EType{18, 17, 20, 19}

// suite holds the parameters of an encryption type.
type suite struct {
	key     int // key length in bytes
	check   int // checksum key length in bytes
	sum     int // checksum length in bytes
	sumType int32
	hash    func() hash.Hash
	sha2    bool // RFC 8009 if true, otherwise RFC 3962
}

var suites = map[EType]suite{
	17: {key: 16, check: 16, sum: 12, sumType: 15, hash: sha1.New},
	18: {key: 32, check: 32, sum: 12, sumType: 16, hash: sha1.New},
	19: {key: 16, check: 16, sum: 16, sumType: 19, hash: sha256.New, sha2: true},
	20: {key: 32, check: 24, sum: 24, sumType: 20, hash: sha512.New384, sha2: true},
}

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
	s, known := suites[e]
	switch {
	case !known:
		return Key{}, fmt.Errorf("unsupported encryption type %s: only AES is supported", e)
	case len(value) != s.key:
		return Key{}, fmt.Errorf("%s key must be %d bytes, got %d", e, s.key, len(value))
	}
	return Key{e, value}, nil
}

// String omits the key material, so that printing a value that contains a Key is safe.
func (k Key) String() string { return "redacted key of type " + k.etype.String() }

// usage is a key usage number. Each usage derives its own keys (RFC 4120, 7.5.1; RFC 4121, 2).
type usage uint32

const (
	usageTimestamp           usage = 1
	usageTicket              usage = 2
	usageASRep               usage = 3
	usageTGSReqChecksum      usage = 6
	usageTGSReqAuthenticator usage = 7
	usageTGSRep              usage = 8
	usageAPReqAuthenticator  usage = 11
	usageAPRep               usage = 12
	usageAcceptorSeal        usage = 22
	usageInitiatorSeal       usage = 24
)

// purpose is the last byte of the key derivation constant.
type purpose byte

const (
	toEncrypt purpose = 0xaa
	toProtect purpose = 0x55 // integrity of encrypted data
	toSign    purpose = 0x99
)

// derive returns the derived key for one usage and purpose.
func (k Key) derive(u usage, p purpose) []byte {
	s := suites[k.etype]
	size, constant := s.check, append(binary.BigEndian.AppendUint32(nil, uint32(u)), byte(p))
	if p == toEncrypt {
		size = s.key
	}
	if s.sha2 {
		mac := hmac.New(s.hash, k.value)
		mac.Write(slices.Concat([]byte{0, 0, 0, 1}, constant, []byte{0}, binary.BigEndian.AppendUint32(nil, uint32(8*size))))
		return mac.Sum(nil)[:size]
	}
	var out []byte
	block := blocks(k.value)
	for next := nfold(constant, aes.BlockSize); len(out) < size; {
		block.Encrypt(next, next)
		out = append(out, next...)
	}
	return out[:size]
}

func blocks(key []byte) cipher.Block {
	block, err := aes.NewCipher(key)
	invariant.Check(err == nil, "invalid AES key: %v", err)
	return block
}

// nfold stretches or shrinks text to size bytes (n-fold in RFC 3961, 5.1). It concatenates copies of text, each rotated right by 13 more bits, splits
// them into pieces of that size, and adds the pieces with end-around carry.
func nfold(text []byte, size int) []byte {
	sums := make([]int, size)
	for at := 0; at == 0 || at%len(text) != 0 || at%size != 0; at++ {
		sums[at%size] += int(rotatedByte(text, 13*(at/len(text)), at%len(text)))
	}
	carry := 0
	for again := true; again; again = carry > 0 {
		for i, sum := range slices.Backward(sums) {
			carry += sum
			sums[i], carry = carry&0xff, carry>>8
		}
	}
	out := make([]byte, size)
	for i, sum := range sums {
		out[i] = byte(sum)
	}
	return out
}

// rotatedByte returns the byte at index at after rotating text right by the given number of bits.
func rotatedByte(text []byte, bits, at int) byte {
	totalBits := 8 * len(text)
	from := ((8*at-bits)%totalBits + totalBits) % totalBits
	return text[from/8]<<(from%8) | text[(from/8+1)%len(text)]>>(8-from%8)
}

// sign returns the checksum of text.
func (k Key) sign(u usage, p purpose, text []byte) []byte {
	s := suites[k.etype]
	mac := hmac.New(s.hash, k.derive(u, p))
	mac.Write(text)
	return mac.Sum(nil)[:s.sum]
}

// integrityInput returns the data that the checksum of an encrypted message covers. This is the ciphertext for RFC 8009 and the plaintext for RFC
// 3962.
func (k Key) integrityInput(plain, encrypted []byte) []byte {
	if suites[k.etype].sha2 {
		return append(make([]byte, aes.BlockSize), encrypted...)
	}
	return plain
}

// seal encrypts text and appends an integrity checksum.
func (k Key) seal(u usage, text []byte, random io.Reader) []byte {
	plain := append(randomBytes(random, aes.BlockSize), text...)
	encrypted := encrypt(k.derive(u, toEncrypt), plain)
	return append(encrypted, k.sign(u, toProtect, k.integrityInput(plain, encrypted))...)
}

var errSealed = errors.New("integrity check failed: wrong key or modified data")

// unseal verifies and decrypts the output of seal.
func (k Key) unseal(u usage, sealed []byte) ([]byte, error) {
	end := len(sealed) - suites[k.etype].sum
	if end < aes.BlockSize {
		return nil, errSealed
	}
	plain := decrypt(k.derive(u, toEncrypt), sealed[:end])
	if !hmac.Equal(sealed[end:], k.sign(u, toProtect, k.integrityInput(plain, sealed[:end]))) {
		return nil, errSealed
	}
	return plain[aes.BlockSize:], nil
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

// encrypt applies AES-CBC with ciphertext stealing (RFC 3962, 5). It swaps the last two blocks so that the result can be truncated to the length of
// text, which must be at least one block.
func encrypt(key, text []byte) []byte {
	out := padToBlock(text)
	cipher.NewCBCEncrypter(blocks(key), make([]byte, aes.BlockSize)).CryptBlocks(out, out)
	swapLast(out)
	return out[:len(text)]
}

// decrypt reverses encrypt. It recovers the truncated bytes from the last block, where the plaintext was padded with zeros.
func decrypt(key, encrypted []byte) []byte {
	out, block := padToBlock(encrypted), blocks(key)
	if missing := len(out) - len(encrypted); missing > 0 {
		last := make([]byte, aes.BlockSize)
		block.Decrypt(last, out[len(out)-2*aes.BlockSize:len(out)-aes.BlockSize])
		copy(out[len(encrypted):], last[aes.BlockSize-missing:])
	}
	swapLast(out)
	cipher.NewCBCDecrypter(block, make([]byte, aes.BlockSize)).CryptBlocks(out, out)
	return out[:len(encrypted)]
}

// padToBlock returns a copy of text that is padded with zeros to a whole number of blocks.
func padToBlock(text []byte) []byte {
	out := make([]byte, (len(text)+aes.BlockSize-1)/aes.BlockSize*aes.BlockSize)
	copy(out, text)
	return out
}

func swapLast(text []byte) {
	if len(text) < 2*aes.BlockSize {
		return
	}
	end := text[len(text)-2*aes.BlockSize:]
	last := slices.Clone(end[aes.BlockSize:])
	copy(end[aes.BlockSize:], end[:aes.BlockSize])
	copy(end, last)
}
