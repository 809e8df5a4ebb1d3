package stores

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/youmark/pkcs8"
)

// This file decrypts the password-based encryption (PBE) schemes that Java reads. go-pkcs12 does not export its implementation, and youmark/pkcs8
// supports only PBES2 and only for keys. The ciphers and hashes come from the standard library. Nothing here encrypts.

const (
	oidPBEMD5DES        = "1.2.840.113549.1.5.3"    // the default of openssl pkcs8 before OpenSSL 1.1
	oidPBESHA1TripleDES = "1.2.840.113549.1.12.1.3" // the usual choice for Apache Kafka's PEM keys
	oidPBES2            = "1.2.840.113549.1.5.13"
	oidPBKDF2           = "1.2.840.113549.1.5.12"
)

// maxIterations limits the CPU time of one key derivation. Java has the same limit.
const maxIterations = 5_000_000

var errScheme = errors.New("unsupported encryption scheme")

// decryptKey parses an EncryptedPrivateKeyInfo (RFC 5958).
func decryptKey(der []byte, password string) (any, error) {
	var info struct {
		Scheme pkix.AlgorithmIdentifier
		Data   []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		return nil, errors.New("corrupt encrypted private key")
	}
	plain, err := decrypt(info.Scheme, info.Data, password)
	if errors.Is(err, errScheme) {
		// The library adds PBES2 with scrypt or 3DES.
		key, libraryErr := parseWithLibrary(der, info.Scheme, password)
		switch {
		case libraryErr == nil:
			return key, nil
		case strings.Contains(libraryErr.Error(), "incorrect password"):
			return nil, errPassword
		}
		return nil, fmt.Errorf("private key: %w; convert the key with: openssl pkcs8 -topk8 -v2 aes-256-cbc -in FILE -out NEW", err)
	}
	if err != nil {
		return nil, err
	}
	return x509.ParsePKCS8PrivateKey(plain)
}

// maxScryptCost limits the product of scrypt's parameters, and so its memory to 128 MiB. It is eight times the default of OpenSSL.
const maxScryptCost = 1 << 20

// parseWithLibrary guards youmark/pkcs8, which accepts any scrypt cost, and panics if the IV or the data has the wrong length. A client can supply a key
// in a dynamic config.
func parseWithLibrary(der []byte, scheme pkix.AlgorithmIdentifier, password string) (key any, err error) {
	var parts struct{ KDF pkix.AlgorithmIdentifier }
	var scrypt struct {
		Salt    []byte
		N, R, P int
	}
	if _, err := asn1.Unmarshal(scheme.Parameters.FullBytes, &parts); err == nil && parts.KDF.Algorithm.String() != oidPBKDF2 {
		if _, err := asn1.Unmarshal(parts.KDF.Parameters.FullBytes, &scrypt); err != nil || float64(scrypt.N)*float64(scrypt.R)*float64(scrypt.P) > maxScryptCost {
			return nil, errScheme
		}
	}
	defer func() {
		if recover() != nil {
			err = errScheme
		}
	}()
	key, _, err = pkcs8.ParsePrivateKey(der, []byte(password))
	return key, err
}

// decrypt returns the DER value that data encrypts.
func decrypt(scheme pkix.AlgorithmIdentifier, data []byte, password string) ([]byte, error) {
	derive := pbes1Cipher
	if scheme.Algorithm.String() == oidPBES2 {
		derive = pbes2Cipher
	}
	block, iv, err := derive(scheme, password)
	if err != nil {
		return nil, err
	}
	if len(iv) != block.BlockSize() || len(data)%block.BlockSize() != 0 {
		return nil, errors.New("corrupt encrypted data")
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	// Padding alone would accept one in 256 wrong passwords, so the length of the DER value must match too.
	var value asn1.RawValue
	padding, err := asn1.Unmarshal(plain, &value)
	if err != nil || len(padding) == 0 || bytes.Count(padding, []byte{byte(len(padding))}) != len(padding) {
		return nil, errPassword
	}
	return value.FullBytes, nil
}

// kdfParameters are the parameters of a key derivation function. Only PBKDF2 has the optional fields.
type kdfParameters struct {
	Salt       []byte
	Iterations int
	KeyLength  int                      `asn1:"optional"`
	PRF        pkix.AlgorithmIdentifier `asn1:"optional"`
}

func parseKDFParameters(kdf pkix.AlgorithmIdentifier) (p kdfParameters, err error) {
	if _, err := asn1.Unmarshal(kdf.Parameters.FullBytes, &p); err != nil {
		return p, errors.New("corrupt encryption parameters")
	}
	if p.Iterations < 1 || p.Iterations > maxIterations {
		return p, fmt.Errorf("invalid iteration count %d: must be between 1 and %d", p.Iterations, maxIterations)
	}
	return p, nil
}

// pbes1Cipher derives the cipher of a scheme whose OID determines both the hash and the cipher.
func pbes1Cipher(scheme pkix.AlgorithmIdentifier, password string) (block cipher.Block, iv []byte, err error) {
	oid := scheme.Algorithm.String()
	if oid != oidPBESHA1TripleDES && oid != oidPBEMD5DES {
		return nil, nil, fmt.Errorf("%w %s", errScheme, oid)
	}
	p, err := parseKDFParameters(scheme)
	if err != nil {
		return nil, nil, err
	}
	if oid == oidPBESHA1TripleDES {
		const keyPurpose, ivPurpose = 1, 2
		block, err = des.NewTripleDESCipher(p.pkcs12KDF(password, keyPurpose, 3*des.BlockSize))
		return block, p.pkcs12KDF(password, ivPurpose, des.BlockSize), err
	}
	sum := md5.Sum(append([]byte(password), p.Salt...)) // PBKDF1 (RFC 8018, 5.1)
	for range p.Iterations - 1 {
		sum = md5.Sum(sum[:])
	}
	block, err = des.NewCipher(sum[:des.BlockSize])
	return block, sum[des.BlockSize:], err
}

// pkcs12KDF derives size bytes with SHA-1 (RFC 7292, B.2).
func (p *kdfParameters) pkcs12KDF(password string, purpose byte, size int) []byte {
	var encoded []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		encoded = binary.BigEndian.AppendUint16(encoded, unit)
	}
	input := slices.Concat(fillBlocks(p.Salt), fillBlocks(encoded))
	var out []byte
	for len(out) < size {
		sum := sha1.Sum(append(fillBlocks([]byte{purpose}), input...))
		for range p.Iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)
		// Each block of the input is a big-endian integer that grows by the repeated hash plus 1.
		for block := range slices.Chunk(input, sha1.BlockSize) {
			for i, carry := len(block)-1, 1; i >= 0; i-- {
				carry += int(block[i]) + int(sum[i%sha1.Size])
				block[i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:size]
}

// fillBlocks repeats data up to the next multiple of the SHA-1 block size.
func fillBlocks(data []byte) []byte {
	out := make([]byte, (len(data)+sha1.BlockSize-1)/sha1.BlockSize*sha1.BlockSize)
	for i := range out {
		out[i] = data[i%len(data)]
	}
	return out
}

var (
	// pbkdf2Hashes maps the OID of an HMAC to its hash. The default is SHA-1.
	pbkdf2Hashes = map[string]func() hash.Hash{
		"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224, "1.2.840.113549.2.9": sha256.New,
		"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
	}
	// aesKeySizes maps the OIDs of AES-CBC to key sizes in bytes.
	aesKeySizes = map[string]int{"2.16.840.1.101.3.4.1.2": 16, "2.16.840.1.101.3.4.1.22": 24, "2.16.840.1.101.3.4.1.42": 32}
)

// pbes2Cipher derives an AES cipher with PBKDF2 (RFC 8018, 6.2).
func pbes2Cipher(scheme pkix.AlgorithmIdentifier, password string) (block cipher.Block, iv []byte, err error) {
	var parts struct{ KDF, Cipher pkix.AlgorithmIdentifier }
	if _, err := asn1.Unmarshal(scheme.Parameters.FullBytes, &parts); err != nil {
		return nil, nil, errors.New("corrupt encryption parameters")
	}
	if parts.KDF.Algorithm.String() != oidPBKDF2 {
		return nil, nil, fmt.Errorf("%w %s", errScheme, parts.KDF.Algorithm)
	}
	p, err := parseKDFParameters(parts.KDF)
	if err != nil {
		return nil, nil, err
	}
	newHash, size := pbkdf2Hashes[p.PRF.Algorithm.String()], aesKeySizes[parts.Cipher.Algorithm.String()]
	if newHash == nil || size == 0 {
		return nil, nil, fmt.Errorf("%w %s with HMAC %s", errScheme, parts.Cipher.Algorithm, p.PRF.Algorithm)
	}
	key, err := pbkdf2.Key(newHash, password, p.Salt, p.Iterations, size)
	if err != nil {
		return nil, nil, err
	}
	block, err = aes.NewCipher(key)
	return block, parts.Cipher.Parameters.Bytes, err
}
