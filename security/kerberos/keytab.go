package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"

	"kvorum/internal/sorting"
)

// Keytab are the keys of principals.
type Keytab []Entry

// Entry is one key of a principal. A new password is a new version, with a key of each kind.
type Entry struct {
	Name    Name
	Version uint32
	EType   EType
	Key     Key // empty where EType is not supported
}

// ParseKeytab reads a file of keys, as ktutil, kadmin and ktpass write them. No error has any of
// them in it.
func ParseKeytab(file []byte) (Keytab, error) {
	s := cryptobyte.String(file)
	var format uint16
	if !s.ReadUint16(&format) || format != 0x0502 {
		return nil, errors.New("it is no keytab of version 2")
	}
	var out Keytab
	for !s.Empty() {
		var length uint32
		var text []byte
		if !s.ReadUint32(&length) {
			return nil, errCut
		}
		if length == 0 { // a file may be larger than its keys
			break
		}
		if hole := -int32(length); hole > 0 {
			if !s.Skip(int(hole)) {
				return nil, errCut
			}
			continue
		}
		if !s.ReadBytes(&text, int(length)) {
			return nil, errCut
		}
		entry, ok := parseEntry(text)
		if !ok {
			return nil, errCut
		}
		out = append(out, entry)
	}
	return out, nil
}

var errCut = errors.New("it is no complete keytab")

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
	if !s.ReadUint32(&e.Version) || e.Version == 0 { // in newer files behind the rest, as there are more than 255
		e.Version = uint32(short)
	}
	e.EType = EType(etype)
	e.Key, _ = NewKey(e.EType, value) // keys of other kinds may stand beside good ones
	return e, true
}

// Of are the keys of one principal that can be used, the newest first. Where there are none, the
// error says which there are.
func (t Keytab) Of(name Name) (Keytab, error) {
	own := slices.DeleteFunc(slices.Clone(t), func(e Entry) bool { return !e.Name.Equal(name) || e.Key.value == nil })
	if len(own) == 0 {
		return nil, fmt.Errorf("it has no key of AES for %s; there are %s", name, t)
	}
	sorting.Stably(own, func(a, b Entry) int { return cmp.Compare(b.Version, a.Version) })
	return own, nil
}

// String lists whose keys there are, and which.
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
