package convert

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"kvorum/metadatalog/zkmode"
)

// IsPassword reports whether a broker config is encrypted in ZooKeeper.
func IsPassword(key string) bool { return zkmode.IsPassword(key) }

const (
	// maxIterations limits the CPU time that a znode can demand. Kafka's default is 4096, and a million iterations take less than a second.
	maxIterations = 1_000_000
	// newIterations and newKeyBits are Kafka's defaults for encrypting passwords (password.encoder.iterations, password.encoder.key.length).
	newIterations = 4096
	newKeyBits    = 128
	// saltBytes is the salt length (EncryptingPasswordEncoder).
	saltBytes = 256

	newKeyFactory = "PBKDF2WithHmacSHA512"
	cipherCBC     = "AES/CBC/PKCS5Padding"
	cipherGCM     = "AES/GCM/NoPadding"
)

// ErrPassword is returned, possibly wrapped, if a password stored in ZooKeeper cannot be decrypted.
var ErrPassword = errors.New("cannot decrypt the password: check that password.encoder.secret matches the brokers' secret")

// DecodePassword decrypts a password config with the brokers' password.encoder.secret (EncryptingPasswordEncoder). Its errors never contain any part
// of the password.
func DecodePassword(secret, text string) (string, error) {
	fields, err := passwordFields(text)
	if err != nil {
		return "", err
	}
	block, err := passwordCipher(secret, fields)
	if err != nil {
		return "", err
	}
	sealed, err1 := base64.StdEncoding.DecodeString(fields["encryptedPassword"])
	iv, err2 := base64.StdEncoding.DecodeString(fields["initializationVector"])
	length, err3 := strconv.Atoi(fields["passwordLength"])
	if err := errors.Join(err1, err2, err3); err != nil {
		return "", fmt.Errorf("invalid field in encrypted password: %w", err)
	}
	var plain []byte
	switch algorithm := fields["cipherAlgorithm"]; algorithm {
	case cipherCBC:
		plain, err = openCBC(block, iv, sealed)
	case cipherGCM:
		plain, err = openGCM(block, iv, sealed)
	default:
		return "", fmt.Errorf("unsupported password cipher %s: must be AES/CBC/PKCS5Padding or AES/GCM/NoPadding", algorithm)
	}
	if err != nil {
		return "", err
	}
	if len(utf16.Encode([]rune(string(plain)))) != length { // Java counts UTF-16 code units
		return "", ErrPassword
	}
	return string(plain), nil
}

// passwordFields parses name:value,name:value (Csv.parseCsvMap). Neither separator occurs in base64.
func passwordFields(text string) (map[string]string, error) {
	fields := map[string]string{}
	for part := range strings.SplitSeq(text, ",") {
		name, value, ok := strings.Cut(strings.TrimSpace(part), ":")
		if !ok {
			return nil, errors.New("invalid encrypted password: expected Kafka's name:value format")
		}
		fields[strings.TrimSpace(name)] = strings.TrimSpace(value)
	}
	return fields, nil
}

// passwordCipher derives the AES key and returns the cipher.
func passwordCipher(secret string, fields map[string]string) (cipher.Block, error) {
	salt, err := base64.StdEncoding.DecodeString(fields["salt"])
	if err != nil {
		return nil, fmt.Errorf("invalid base64 salt in encrypted password: %w", err)
	}
	iterations, err := strconv.Atoi(fields["iterations"])
	if err != nil || iterations < 1 || iterations > maxIterations {
		return nil, fmt.Errorf("invalid iteration count %q in encrypted password: must be between 1 and %d", fields["iterations"], maxIterations)
	}
	bits, err := strconv.Atoi(fields["keyLength"])
	if err != nil || (bits != 128 && bits != 192 && bits != 256) {
		return nil, fmt.Errorf("invalid key length %q in encrypted password: must be 128, 192 or 256 bits", fields["keyLength"])
	}
	var sum func() hash.Hash
	switch name := fields["keyFactoryAlgorithm"]; name {
	case "PBKDF2WithHmacSHA512":
		sum = sha512.New
	case "PBKDF2WithHmacSHA384":
		sum = sha512.New384
	case "PBKDF2WithHmacSHA256":
		sum = sha256.New
	case "PBKDF2WithHmacSHA1":
		sum = sha1.New
	default:
		return nil, fmt.Errorf("unsupported key derivation algorithm %s: must be PBKDF2WithHmacSHA512, SHA384, SHA256 or SHA1", name)
	}
	key, err := pbkdf2.Key(sum, secret, salt, iterations, bits/8)
	if err != nil {
		return nil, err
	}
	return aes.NewCipher(key)
}

func openCBC(block cipher.Block, iv, sealed []byte) ([]byte, error) {
	if len(iv) != block.BlockSize() || len(sealed) == 0 || len(sealed)%block.BlockSize() != 0 {
		return nil, ErrPassword
	}
	plain := make([]byte, len(sealed))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, sealed)
	n := int(plain[len(plain)-1])
	if n < 1 || n > block.BlockSize() {
		return nil, ErrPassword
	}
	for _, c := range plain[len(plain)-n:] {
		if int(c) != n {
			return nil, ErrPassword
		}
	}
	return plain[:len(plain)-n], nil
}

func openGCM(block cipher.Block, iv, sealed []byte) ([]byte, error) {
	if len(iv) == 0 {
		return nil, ErrPassword
	}
	gcm, err := cipher.NewGCMWithNonceSize(block, len(iv))
	if err != nil {
		return nil, err
	}
	plain, err := gcm.Open(nil, iv, sealed, nil)
	if err != nil {
		return nil, ErrPassword
	}
	return plain, nil
}

// isGCM reports whether a password.encoder.cipher.algorithm uses GCM. Brokers take the cipher from the stored password, but the type of its parameters
// from their own config. Brokers with GCM therefore read only GCM, and other brokers never do.
func isGCM(algorithm string) bool { return strings.HasPrefix(algorithm, "AES/GCM/") }

// cipherOf returns the cipher of an encrypted password, or "" if the text is malformed.
func cipherOf(text string) string {
	fields, _ := passwordFields(text)
	return fields["cipherAlgorithm"]
}

// EncodePassword encrypts a password config with the defaults of Kafka 3.9. random provides the salt and the initialization vector, and must hold 272
// fresh random bytes for each password.
func EncodePassword(secret, password string, random [saltBytes + aes.BlockSize]byte) (string, error) {
	return encodePassword(secret, cipherCBC, password, random)
}

// encodePassword is like EncodePassword, for brokers with the given password.encoder.cipher.algorithm.
func encodePassword(secret, algorithm, password string, random [saltBytes + aes.BlockSize]byte) (string, error) {
	b64 := base64.StdEncoding.EncodeToString
	salt, iv := random[:saltBytes], random[saltBytes:]
	fields := map[string]string{
		"salt": b64(salt), "iterations": strconv.Itoa(newIterations), "keyLength": strconv.Itoa(newKeyBits), "keyFactoryAlgorithm": newKeyFactory,
	}
	block, err := passwordCipher(secret, fields)
	if err != nil {
		return "", err
	}
	var sealed []byte
	var tagLength string
	if isGCM(algorithm) {
		gcm, err := cipher.NewGCM(block)
		if err != nil {
			return "", err
		}
		algorithm, iv, tagLength = cipherGCM, iv[:gcm.NonceSize()], fmt.Sprint(",authenticationTagLength:", 8*gcm.Overhead())
		sealed = gcm.Seal(nil, iv, []byte(password), nil)
	} else {
		n := block.BlockSize() - len(password)%block.BlockSize()
		algorithm, sealed = cipherCBC, append([]byte(password), slices.Repeat([]byte{byte(n)}, n)...)
		cipher.NewCBCEncrypter(block, iv).CryptBlocks(sealed, sealed)
	}
	return fmt.Sprintf(
		"initializationVector:%s,keyLength:%d,salt:%s,keyFactoryAlgorithm:%s,cipherAlgorithm:%s,iterations:%d,passwordLength:%d,encryptedPassword:%s%s",
		b64(iv), newKeyBits, b64(salt), newKeyFactory, algorithm, newIterations, len(utf16.Encode([]rune(password))), b64(sealed), tagLength), nil
}
