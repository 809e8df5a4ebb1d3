package principal

import (
	"bytes"
	"encoding/asn1"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// toolKeywords maps the additional keywords that OpenSSL, keytool and Windows print to their OIDs.
var toolKeywords = map[string]string{
	"EMAILADDRESS": oidEmail, "EMAIL": oidEmail, "E": oidEmail, "S": "2.5.4.8", "SN": "2.5.4.4", "SURNAME": "2.5.4.4", "SERIALNUMBER": "2.5.4.5",
	"T": "2.5.4.12", "TITLE": "2.5.4.12", "DESCRIPTION": "2.5.4.13", "BUSINESSCATEGORY": "2.5.4.15", "POSTALCODE": "2.5.4.17", "NAME": "2.5.4.41",
	"GN": "2.5.4.42", "GIVENNAME": "2.5.4.42", "INITIALS": "2.5.4.43", "GENERATION": "2.5.4.44", "GENERATIONQUALIFIER": "2.5.4.44",
	"DNQ": "2.5.4.46", "DNQUALIFIER": "2.5.4.46", "PSEUDONYM": "2.5.4.65", "ORGANIZATIONIDENTIFIER": "2.5.4.97",
	"UNSTRUCTUREDNAME": "1.2.840.113549.1.9.2", "JURISDICTIONL": "1.3.6.1.4.1.311.60.2.1.1", "JURISDICTIONST": "1.3.6.1.4.1.311.60.2.1.2",
	"JURISDICTIONC": "1.3.6.1.4.1.311.60.2.1.3",
}

const oidEmail = "1.2.840.113549.1.9.1"

// stringTags lists the attributes that must have a particular string type. For the others, most CAs use UTF8String.
var stringTags = map[string]int{
	oidEmail: asn1.TagIA5String, "2.5.4.5": asn1.TagPrintableString, "2.5.4.46": asn1.TagPrintableString,
	"1.3.6.1.4.1.311.60.2.1.3": asn1.TagPrintableString,
}

var (
	// attributeText matches a keyword, a quoted or unquoted value, and the separator that follows.
	attributeText = regexp.MustCompile(`(?s)^ *([\w.]+) *= *(?:"((?:\\.|[^\\"])*)"|((?:\\.|[^\\,+])*?)) *([,+]|$)`)
	escapeText    = regexp.MustCompile(`(?s)\\(x?[[:xdigit:]]{2}|.)`)
)

// Respell converts a principal whose name is a subject as OpenSSL or keytool print it to the form that Subject returns. differs is false if the
// principal already has that form, or if its name is not a subject. The result is a suggestion, because printed subjects omit the string types.
func Respell(principal string) (respelled string, differs bool) {
	name, isUser := strings.CutPrefix(principal, "User:")
	parts := parseSubject(name)
	if !isUser || parts == nil {
		return principal, false
	}
	raw, err := asn1.Marshal(parts) // This also sorts the attributes of each component, as in a certificate.
	if err != nil {
		return principal, false
	}
	subject, err := Subject(raw)
	if err != nil {
		return principal, false
	}
	return "User:" + subject, subject != name
}

// parseSubject returns the components of a printed subject in the order of the certificate, or nil if text is not a subject.
func parseSubject(text string) (parts []relativeNameSET) {
	text = strings.TrimLeft(strings.TrimPrefix(text, "subject="), " ")
	// OpenSSL's own formats, "/O=shop/CN=orders" and "O = shop, CN = orders", have the order of the certificate. RFC 2253 reverses it.
	text, slashes := strings.CutPrefix(text, "/")
	if slashes {
		text = strings.NewReplacer(`\/`, "/", ",", `\,`, "/", ",").Replace(text)
	}
	firstKeyword, _, _ := strings.Cut(text, "=")
	for separator := ","; separator != ""; {
		match := attributeText.FindStringSubmatch(text)
		if match == nil {
			return nil
		}
		a := attribute{Type: parseKeyword(match[1])}
		if a.Type == nil {
			return nil
		}
		a.Value = parseValue(a.Type, match[2], match[3])
		if separator == "," {
			parts = append(parts, nil)
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], a)
		text, separator = text[len(match[0]):], match[4]
	}
	if !slashes && !strings.HasSuffix(firstKeyword, " ") {
		slices.Reverse(parts)
	}
	return parts
}

// parseKeyword returns the attribute type for a keyword or a dotted OID, or nil if the keyword is unknown.
func parseKeyword(keyword string) (oid asn1.ObjectIdentifier) {
	keyword = strings.TrimPrefix(strings.ToUpper(keyword), "OID.")
	dotted, known := toolKeywords[keyword]
	if !known {
		dotted = keyword
	}
	for number, standard := range keywords {
		if standard == keyword {
			dotted = number
		}
	}
	for part := range strings.SplitSeq(dotted, ".") {
		n, err := strconv.Atoi(part)
		if err != nil {
			return nil
		}
		oid = append(oid, n)
	}
	return oid
}

// parseValue encodes the value of an attribute. At most one of quoted and unquoted is set.
func parseValue(oid asn1.ObjectIdentifier, quoted, unquoted string) asn1.RawValue {
	if digits, ok := strings.CutPrefix(unquoted, "#"); ok {
		if der, err := hex.DecodeString(digits); err == nil {
			return asn1.RawValue{FullBytes: der}
		}
	}
	tag, fixed := stringTags[oid.String()]
	if !fixed {
		tag = asn1.TagUTF8String
	}
	return asn1.RawValue{Tag: tag, Bytes: escapeText.ReplaceAllFunc([]byte(quoted+unquoted), func(escaped []byte) []byte {
		if b, err := hex.AppendDecode(nil, bytes.TrimLeft(escaped, `\x`)); err == nil && len(b) == 1 {
			return b
		}
		return escaped[1:]
	})}
}
