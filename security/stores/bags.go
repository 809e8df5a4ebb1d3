package stores

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
)

// These OIDs are from RFC 7292, except for Java's attribute that marks a trusted certificate.
const (
	oidData           = "1.2.840.113549.1.7.1"
	oidEncryptedData  = "1.2.840.113549.1.7.6"
	oidKeyBag         = "1.2.840.113549.1.12.10.1.1"
	oidShroudedKeyBag = "1.2.840.113549.1.12.10.1.2"
	oidCertBag        = "1.2.840.113549.1.12.10.1.3"
	oidFriendlyName   = "1.2.840.113549.1.9.20"
	oidLocalKeyID     = "1.2.840.113549.1.9.21"
	oidJavaTrusted    = "2.16.840.1.113894.746875.1.1"
)

var errCorruptPKCS12 = errors.New("corrupt PKCS#12 store, or a DER file of another kind; convert a DER certificate or key to PEM with openssl")

// pfx is the outer structure of a PKCS#12 store.
type pfx struct {
	Version int
	Content typedBytes
	MAC     asn1.RawValue `asn1:"optional"`
}

// typedBytes is an octet string with an OID that identifies its content.
type typedBytes struct {
	Type  asn1.ObjectIdentifier
	Bytes []byte `asn1:"tag:0,explicit"`
}

// safe is a list of bags, which can be encrypted.
type safe struct {
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"tag:0,explicit"`
}

// bag holds one key, certificate or secret of a PKCS#12 store.
type bag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []struct {
		Type   asn1.ObjectIdentifier
		Values asn1.RawValue
	} `asn1:"set,optional"`
}

func unmarshalPKCS12(der []byte, into any) error {
	if rest, err := asn1.Unmarshal(der, into); err != nil || len(rest) > 0 {
		return errCorruptPKCS12
	}
	return nil
}

// bags returns all bags of the store. It does not verify the MAC.
func (p *pfx) bags(password string) (all []bag, err error) {
	var safes []safe
	if err := unmarshalPKCS12(p.Content.Bytes, &safes); err != nil {
		return nil, err
	}
	for _, s := range safes {
		der, err := s.open(password)
		if err != nil {
			return nil, err
		}
		var bags []bag
		if err := unmarshalPKCS12(der, &bags); err != nil {
			return nil, err
		}
		all = append(all, bags...)
	}
	return all, nil
}

// open returns the encoded bags of the safe.
func (s *safe) open(password string) (der []byte, err error) {
	switch s.Type.String() {
	case oidData:
		err = unmarshalPKCS12(s.Content.Bytes, &der)
		return der, err
	case oidEncryptedData:
		var encrypted struct {
			Version int
			Content struct {
				Type   asn1.ObjectIdentifier
				Scheme pkix.AlgorithmIdentifier
				Data   []byte `asn1:"tag:0"`
			}
		}
		if err := unmarshalPKCS12(s.Content.Bytes, &encrypted); err != nil {
			return nil, err
		}
		return decrypt(encrypted.Content.Scheme, encrypted.Content.Data, password)
	}
	return nil, fmt.Errorf("%w %s", errScheme, s.Type)
}

// attribute returns the encoded values of an attribute, or nil if the bag does not have it.
func (b *bag) attribute(oid string) []byte {
	for _, a := range b.Attributes {
		if a.Type.String() == oid {
			return a.Values.Bytes
		}
	}
	return nil
}

func (b *bag) isKey() bool {
	return b.Type.String() == oidKeyBag || b.Type.String() == oidShroudedKeyBag
}

// name identifies the bag in messages by its alias, or else by its position.
func (b *bag) name(index int) string {
	var alias string
	if _, err := asn1.Unmarshal(b.attribute(oidFriendlyName), &alias); err != nil {
		return fmt.Sprint(index + 1)
	}
	return alias
}
