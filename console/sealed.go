package console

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

// sealedPrefix starts the name of a form field whose value is encrypted. A preview must pass a password on to the confirming request, but the
// password must not be in the page, and the console stores no state between the two requests.
const sealedPrefix = "sealed."

// fieldCipher returns the cipher for the secret form fields of a session.
func fieldCipher(s *session) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(s.secret), nil, "secret form fields", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// sealFields replaces the named fields with encrypted ones.
func sealFields(s *session, fields url.Values, names []string) error {
	aead, err := fieldCipher(s)
	if err != nil {
		return err
	}
	for _, name := range names {
		for _, value := range fields[name] {
			fields.Add(sealedPrefix+name, base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, []byte(value), []byte(name))))
		}
		fields.Del(name)
	}
	return nil
}

// unsealFields returns fields with every encrypted field replaced by its original.
func unsealFields(s *session, fields url.Values) (url.Values, error) {
	aead, err := fieldCipher(s)
	if err != nil {
		return nil, err
	}
	opened := url.Values{}
	for key, values := range fields {
		name, sealed := strings.CutPrefix(key, sealedPrefix)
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
