package kerberos

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

// Name is a Kerberos principal, which names a user or a service on a host.
type Name struct {
	Parts []string
	Realm string
}

// ParseName parses a principal such as kafka/broker1.example.com@EXAMPLE.COM. If text has no realm, it uses realm.
func ParseName(text, realm string) (Name, error) {
	if name, own, found := strings.Cut(text, "@"); found {
		text, realm = name, own
	}
	parts := strings.Split(text, "/")
	switch {
	case slices.Contains(parts, ""):
		return Name{}, fmt.Errorf("invalid Kerberos principal %q", text)
	case realm == "":
		return Name{}, fmt.Errorf("principal %s has no realm, and krb5.conf has no default_realm", text)
	}
	return Name{parts, realm}, nil
}

// String formats the principal as name/host@REALM.
func (n Name) String() string { return strings.Join(n.Parts, "/") + "@" + n.Realm }

// Equal reports whether two names are the same principal.
func (n Name) Equal(other Name) bool {
	return n.Realm == other.Realm && slices.Equal(n.Parts, other.Parts)
}

// Kerberos messages are ASN.1. Almost all are a SEQUENCE of numbered fields inside an application tag that identifies the message.
func field(n uint8) asn1.Tag       { return asn1.Tag(n).ContextSpecific().Constructed() }
func application(n uint8) asn1.Tag { return asn1.Tag(0x40 | n).Constructed() }

// reader consumes a value from the start of its input and reports whether it succeeded.
type reader func(*cryptobyte.String) bool

// record reads a SEQUENCE with the given fields in order, and ignores any trailing fields.
func record(fields ...reader) reader {
	return func(s *cryptobyte.String) bool {
		var inside cryptobyte.String
		return s.ReadASN1(&inside, asn1.SEQUENCE) && !slices.ContainsFunc(fields, func(read reader) bool { return !read(&inside) })
	}
}

// message reads a record inside an application tag.
func message(n uint8, fields ...reader) reader { return within(application(n), record(fields...)) }

func within(tag asn1.Tag, value reader) reader {
	return func(s *cryptobyte.String) bool {
		var inside cryptobyte.String
		return s.ReadASN1(&inside, tag) && value(&inside)
	}
}

// must reads a required field of a record. may reads an optional one.
func must(n uint8, value reader) reader { return within(field(n), value) }

func may(n uint8, value reader) reader {
	return func(s *cryptobyte.String) bool { return !s.PeekASN1Tag(field(n)) || must(n, value)(s) }
}

func anything(*cryptobyte.String) bool { return true }

func number[T int32 | int64](out *T) reader {
	return func(s *cryptobyte.String) bool { return s.ReadASN1Integer(out) }
}

func exactly(want int64) reader {
	var got int64
	return func(s *cryptobyte.String) bool { return s.ReadASN1Integer(&got) && got == want }
}

func generalString(out *string) reader {
	return func(s *cryptobyte.String) bool {
		var read cryptobyte.String
		ok := s.ReadASN1(&read, asn1.GeneralString)
		*out = string(read)
		return ok
	}
}

func octets(out *[]byte) reader {
	return func(s *cryptobyte.String) bool { return s.ReadASN1Bytes(out, asn1.OCTET_STRING) }
}

func kerberosTime(out *time.Time) reader {
	return func(s *cryptobyte.String) bool { return s.ReadASN1GeneralizedTime(out) }
}

// bits reads the first 32 bits of a flags field.
func bits(out *uint32) reader {
	return func(s *cryptobyte.String) bool {
		var read cryptobyte.String
		return s.ReadASN1(&read, asn1.BIT_STRING) && read.Skip(1) && read.ReadUint32(out)
	}
}

// parts reads a PrincipalName, which does not include the realm.
func parts(out *Name) reader {
	return record(must(0, anything), must(1, func(s *cryptobyte.String) bool {
		var all cryptobyte.String
		if !s.ReadASN1(&all, asn1.SEQUENCE) || all.Empty() {
			return false
		}
		for out.Parts = nil; !all.Empty(); {
			var part string
			if !generalString(&part)(&all) {
				return false
			}
			out.Parts = append(out.Parts, part)
		}
		return true
	}))
}

// key reads an EncryptionKey. It fails for encryption types other than AES.
func key(out *Key) reader {
	return func(s *cryptobyte.String) bool {
		var etype int32
		var value []byte
		if !record(must(0, number(&etype)), must(1, octets(&value)))(s) {
			return false
		}
		var err error
		*out, err = NewKey(EType(etype), value)
		return err == nil
	}
}

// sealed is an encrypted part of a message (EncryptedData).
type sealed struct {
	etype   int32
	version int64 // key version number; 0 if absent
	text    []byte
}

func (e *sealed) reader() reader {
	return record(must(0, number(&e.etype)), may(1, number(&e.version)), must(2, octets(&e.text)))
}

func (e *sealed) open(k Key, u usage) ([]byte, error) {
	if EType(e.etype) != k.etype {
		return nil, fmt.Errorf("encryption type is %s, expected %s", EType(e.etype), k.etype)
	}
	return k.unseal(u, e.text)
}

// writer appends an encoded value. A nil writer appends nothing.
type writer = cryptobyte.BuilderContinuation

// encode returns the bytes that value writes.
func encode(value writer) []byte {
	b := cryptobyte.NewBuilder(nil)
	value(b)
	return b.BytesOrPanic() // panics only for times after the year 9999
}

func put(tag asn1.Tag, values ...writer) writer {
	return func(b *cryptobyte.Builder) {
		b.AddASN1(tag, func(b *cryptobyte.Builder) {
			for _, value := range values {
				if value != nil {
					value(b)
				}
			}
		})
	}
}

// putRecord writes a SEQUENCE. putMessage writes one inside an application tag, and at writes a numbered field.
func putRecord(values ...writer) writer { return put(asn1.SEQUENCE, values...) }

func putMessage(n uint8, fields ...writer) writer { return put(application(n), putRecord(fields...)) }

func at(n uint8, value writer) writer { return put(field(n), value) }

func putNumber(n int64) writer { return func(b *cryptobyte.Builder) { b.AddASN1Int64(n) } }

func putRaw(text []byte) writer { return func(b *cryptobyte.Builder) { b.AddBytes(text) } }

func putText(text string) writer { return put(asn1.GeneralString, putRaw([]byte(text))) }

func putOctets(text []byte) writer { return put(asn1.OCTET_STRING, putRaw(text)) }

func putBits(flags uint32) writer {
	return put(asn1.BIT_STRING, func(b *cryptobyte.Builder) { b.AddUint8(0); b.AddUint32(flags) })
}

func putTime(t time.Time) writer {
	return func(b *cryptobyte.Builder) { b.AddASN1GeneralizedTime(t.UTC()) }
}

// putParts writes a PrincipalName of the given name type: 1 for a user, 2 for the ticket-granting service, and 3 for a service on a host.
func putParts(kind int64, n Name) writer {
	all := make([]writer, len(n.Parts))
	for i, part := range n.Parts {
		all[i] = putText(part)
	}
	return putRecord(at(0, putNumber(kind)), at(1, putRecord(all...)))
}

func putKey(k Key) writer {
	return putRecord(at(0, putNumber(int64(k.etype))), at(1, putOctets(k.value)))
}

// putSealed encrypts text with k and writes it as EncryptedData.
func putSealed(k Key, u usage, text []byte, random io.Reader) writer {
	return putRecord(at(0, putNumber(int64(k.etype))), at(2, putOctets(k.seal(u, text, random))))
}

// micros returns the microseconds of t, which messages carry in a separate field.
func micros(t time.Time) int64 { return int64(t.Nanosecond() / 1000) }
