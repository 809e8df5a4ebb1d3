// Package principal derives the principal name that ACLs, quotas and logs use for a connection. The source is the certificate subject, formatted as
// in Java, or the Kerberos principal. The configured mapping rules are then applied to it.
//
//kvorum:pure
package principal

import (
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"strings"
)

// keywords maps the attribute types that RFC 2253 names to their keywords. Java writes all other types as OIDs, including the email address
// (sun.security.x509.AVAKeyword).
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.9": "STREET",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

// attribute is one attribute of a distinguished name, with its value still encoded.
type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// relativeName is a relative distinguished name. It almost always has a single attribute.
type relativeName []attribute

// relativeNameSET has the SET suffix so that encoding/asn1 decodes it as a SET.
type relativeNameSET relativeName

// Subject formats x509.Certificate.RawSubject like X500Principal.getName, with the last component first, as in "CN=orders,OU=shop,C=DE".
func Subject(raw []byte) (string, error) {
	var parts []relativeNameSET
	rest, err := asn1.Unmarshal(raw, &parts)
	if err != nil || len(rest) > 0 {
		return "", fmt.Errorf("cannot parse the certificate subject: %w", err)
	}
	var out strings.Builder
	for i := len(parts) - 1; i >= 0; i-- {
		if i < len(parts)-1 {
			out.WriteByte(',')
		}
		for j, a := range parts[i] {
			if j > 0 {
				out.WriteByte('+')
			}
			a.write(&out)
		}
	}
	return out.String(), nil
}

func (a *attribute) write(out *strings.Builder) {
	number := a.Type.String()
	keyword := keywords[number]
	if keyword == "" || !textual(a.Value) {
		if keyword == "" {
			keyword = number
		}
		out.WriteString(keyword + "=#" + hex.EncodeToString(a.Value.FullBytes))
		return
	}
	out.WriteString(keyword + "=" + escape(string(a.Value.Bytes)))
}

// textual reports whether Java formats a value as text (AVA.isDerString).
func textual(v asn1.RawValue) bool {
	if v.Class != asn1.ClassUniversal {
		return false
	}
	switch v.Tag {
	case asn1.TagPrintableString, asn1.TagUTF8String, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString:
		return true
	}
	return false
}

// escape escapes the characters that are special in a distinguished name.
func escape(value string) string {
	inner := strings.Trim(value, " \r")
	lead := len(value) - len(strings.TrimLeft(value, " \r"))
	var out strings.Builder
	blanks := func(s string) {
		for _, c := range s {
			out.WriteByte('\\')
			out.WriteRune(c)
		}
	}
	blanks(value[:lead])
	for _, c := range inner {
		switch {
		case c == 0:
			out.WriteString(`\00`)
			continue
		case strings.ContainsRune(`,=+<>#;"\`, c):
			out.WriteByte('\\')
		}
		out.WriteRune(c)
	}
	if inner != "" {
		blanks(value[lead+len(inner):])
	}
	return out.String()
}
