package kerberos

import "strings"

// Config holds the realm settings from krb5.conf.
type Config struct {
	// DefaultRealm is the realm for principals that do not specify one.
	DefaultRealm string
	// NoDNS disables the lookup of KDCs in DNS.
	NoDNS bool

	kdcs    map[string][]string
	domains map[string]string
}

// ParseConfig parses a krb5.conf whose includes have already been expanded. As in MIT Kerberos, the first of several values wins and unknown settings
// are ignored.
//
// gokrb5's parser rejects or misreads valid files; see TestConfigReadsFilesThatGokrb5Cannot.
func ParseConfig(text string) Config {
	c := Config{kdcs: map[string][]string{}, domains: map[string]string{}}
	section, dns := "", ""
	var inside []string // names of the open brace blocks
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		name, value, _ := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.Trim(strings.TrimSpace(value), `"`)
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '[':
			section, inside = strings.TrimRight(line[1:], "]* "), nil
		case line[0] == '}':
			inside = inside[:max(0, len(inside)-1)]
		case strings.HasPrefix(value, "{"):
			inside = append(inside, name)
		case section == "realms" && len(inside) == 1 && name == "kdc":
			c.kdcs[inside[0]] = append(c.kdcs[inside[0]], value)
		case section == "domain_realm" && c.domains[strings.ToLower(name)] == "":
			c.domains[strings.ToLower(name)] = value
		case section == "libdefaults" && name == "default_realm" && c.DefaultRealm == "":
			c.DefaultRealm = value
		case section == "libdefaults" && name == "dns_lookup_kdc" && dns == "":
			dns = strings.ToLower(value)
		}
	}
	c.NoDNS = dns == "false" || dns == "no" || dns == "off" || dns == "0"
	return c
}

// KDCs returns the configured KDC addresses of a realm, as HOST or HOST:PORT. If there are none, the caller can try DNS.
func (c Config) KDCs(realm string) []string { return c.kdcs[realm] }

// RealmOf returns the realm that [domain_realm] maps host to. It returns "" if there is no mapping, in which case the KDC may return a referral.
func (c Config) RealmOf(host string) string {
	for rest := strings.ToLower(host); rest != ""; {
		if realm := c.domains[rest]; realm != "" {
			return realm
		}
		if rest[0] == '.' {
			rest = rest[1:]
			continue
		}
		dot := strings.IndexByte(rest, '.')
		if dot < 0 {
			break
		}
		rest = rest[dot:]
	}
	return ""
}
