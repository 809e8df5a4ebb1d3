package kerberos

import (
	"fmt"
	"slices"
	"strings"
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
