package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
)

// Keytab holds the long-term keys of principals.
type Keytab []Entry

// Entry is one key of a principal. Each password change creates a new version, with one key per encryption type.
type Entry struct {
	Name    Name
	Version uint32
	EType   EType
	Key     Key // empty if EType is not supported
}

// ParseKeytab parses a keytab file, as written by ktutil, kadmin or ktpass. Errors never contain key material.
func ParseKeytab(file []byte) (Keytab, error) {
	s := cryptobyte.String(file)
	var format uint16
	if !s.ReadUint16(&format) || format != 0x0502 {
		return nil, errors.New("not a version 2 keytab")
	}
	var out Keytab
	for !s.Empty() {
		var length uint32
		var text []byte
		if !s.ReadUint32(&length) {
			return nil, errTruncatedKeytab
		}
		if length == 0 { // the file may have padding after its entries
			break
		}
		if hole := -int32(length); hole > 0 {
			if !s.Skip(int(hole)) {
				return nil, errTruncatedKeytab
			}
			continue
		}
		if !s.ReadBytes(&text, int(length)) {
			return nil, errTruncatedKeytab
		}
		entry, ok := parseEntry(text)
		if !ok {
			return nil, errTruncatedKeytab
		}
		out = append(out, entry)
	}
	return out, nil
}

var errTruncatedKeytab = errors.New("truncated keytab")

func parseEntry(text []byte) (Entry, bool) {
	s := cryptobyte.String(text)
	var parts, etype uint16
	var short uint8
	var realm, value cryptobyte.String
	var e Entry
	if !s.ReadUint16(&parts) || !s.ReadUint16LengthPrefixed(&realm) {
		return e, false
	}
	e.Name.Realm = string(realm)
	for range parts {
		var part cryptobyte.String
		if !s.ReadUint16LengthPrefixed(&part) {
			return e, false
		}
		e.Name.Parts = append(e.Name.Parts, string(part))
	}
	const kindAndTime = 4 + 4
	if !s.Skip(kindAndTime) || !s.ReadUint8(&short) || !s.ReadUint16(&etype) || !s.ReadUint16LengthPrefixed(&value) {
		return e, false
	}
	if !s.ReadUint32(&e.Version) || e.Version == 0 { // recent files append a 32-bit version, because it can exceed 255
		e.Version = uint32(short)
	}
	e.EType = EType(etype)
	e.Key, _ = NewKey(e.EType, value) // unsupported keys may appear alongside usable ones
	return e, true
}

// Of returns the usable keys of a principal, latest version first. If there are none, the error lists the keytab's entries.
func (t Keytab) Of(name Name) (Keytab, error) {
	own := slices.DeleteFunc(slices.Clone(t), func(e Entry) bool { return !e.Name.Equal(name) || e.Key.value == nil })
	if len(own) == 0 {
		return nil, fmt.Errorf("no AES key for %s; keytab entries: %s", name, t)
	}
	slices.SortStableFunc(own, func(a, b Entry) int { return cmp.Compare(b.Version, a.Version) })
	return own, nil
}

// String lists the principal, version and encryption type of each entry.
func (t Keytab) String() string {
	var all []string
	for _, e := range t {
		if text := fmt.Sprintf("%s (version %d, %s)", e.Name, e.Version, e.EType); !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	if len(all) == 0 {
		return "none"
	}
	return strings.Join(all, ", ")
}
