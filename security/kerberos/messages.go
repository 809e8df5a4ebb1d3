package kerberos

import (
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/types"

	"kvorum/internal/invariant"
)

// decode reports whether data is a valid encoding of a gokrb5 message or keytab. It discards the library's error, which can quote keys. The library's
// ASN.1 decoder is an old fork of encoding/asn1 and reads unauthenticated input, so a panic also counts as invalid input.
func decode(message interface{ Unmarshal([]byte) error }, data []byte) (ok bool) {
	defer func() { _ = recover() }()
	return message.Unmarshal(data) == nil
}

// encode returns the encoding of a message for which gokrb5 has no Marshal method.
func encode(applicationTag int, message any) []byte {
	return asn1tools.AddASNAppTag(must(asn1.Marshal(message)), applicationTag)
}

// must returns the result of a gokrb5 call whose arguments this package has already validated.
func must[T any](result T, err error) T {
	invariant.Check(err == nil, "gokrb5 rejected a valid key or message: %v", err)
	return result
}

// flagSet returns a KerberosFlags value with the given bits set.
func flagSet(bits ...int) asn1.BitString {
	set := types.NewKrbFlags()
	types.SetFlags(&set, bits)
	return set
}

// micros returns the microseconds of t, which messages carry in a separate field.
func micros(t time.Time) int { return t.Nanosecond() / 1000 }
