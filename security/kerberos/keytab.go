package kerberos

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/keytab"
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
	entries, ok := bytes.CutPrefix(file, []byte{5, 2})
	if !ok {
		return nil, errors.New("not a version 2 keytab")
	}
	var parsed keytab.Keytab
	if !complete(entries) || len(entries) > 0 && !decode(&parsed, file) { // gokrb5 rejects a keytab without entries.
		return nil, errTruncatedKeytab
	}
	var out Keytab
	for _, e := range parsed.Entries {
		if len(e.Principal.Components) != int(e.Principal.NumComponents) { // gokrb5 ignores errors in the principal.
			return nil, errTruncatedKeytab
		}
		key, _ := keyOf(e.Key) // Unsupported keys may appear alongside usable ones.
		out = append(out, Entry{Name{e.Principal.Components, e.Principal.Realm}, e.KVNO, EType(uint16(e.Key.KeyType)), key})
	}
	return out, nil
}

var errTruncatedKeytab = errors.New("truncated keytab")

// complete reports whether the file ends after an entry, a hole (negative length) or padding (length 0). gokrb5 silently drops the remaining entries
// after a corrupt length.
func complete(entries cryptobyte.String) bool {
	for length := uint32(1); length != 0 && !entries.Empty(); {
		if !entries.ReadUint32(&length) || !entries.Skip(int(min(length, -length))) {
			return false
		}
	}
	return true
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
