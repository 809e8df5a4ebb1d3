// Package sealed encrypts the secret fields of a form. A preview must pass a password on to the confirming request, but the password must not be in the
// page, and the console stores no state between the two requests. The notice that follows a change reaches the next page in the same way.
package sealed

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/url"
	"strings"
)

// prefix starts the name of a form field whose value is encrypted.
const prefix = "sealed."

// fieldCipher returns the cipher for the secret form fields of a session.
func fieldCipher(secret string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(secret), nil, "secret form fields", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Seal replaces the named fields with ones that are encrypted with the secret of a session.
func Seal(secret string, fields url.Values, names []string) error {
	aead, err := fieldCipher(secret)
	if err != nil {
		return err
	}
	for _, name := range names {
		for _, value := range fields[name] {
			fields.Add(prefix+name, base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, []byte(value), []byte(name))))
		}
		fields.Del(name)
	}
	return nil
}

// Open returns fields with every encrypted field replaced by its original.
func Open(secret string, fields url.Values) (url.Values, error) {
	aead, err := fieldCipher(secret)
	if err != nil {
		return nil, err
	}
	opened := url.Values{}
	for key, values := range fields {
		name, sealed := strings.CutPrefix(key, prefix)
		for _, value := range values {
			if sealed {
				raw, malformed := base64.RawURLEncoding.DecodeString(value)
				plain, err := aead.Open(nil, nil, raw, []byte(name))
				if malformed != nil || err != nil {
					return nil, errors.New("a secret field of this form cannot be decrypted: fill in the form again")
				}
				value = string(plain)
			}
			opened.Add(name, value)
		}
	}
	return opened, nil
}
