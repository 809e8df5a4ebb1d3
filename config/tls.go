package config

import (
	"crypto/tls"
	"slices"
	"strings"

	"kvorum/internal/kafka"
)

// TLS holds the ssl.* configs of one listener. A listener.name.NAME.ssl.* config overrides the unprefixed one.
type TLS struct {
	Keys, Trusted Store
	// KeyPassword decrypts the private key. It is the keystore password if ssl.key.password is not set.
	KeyPassword string
	// MinVersion and MaxVersion are the minimum and maximum TLS version, as crypto/tls constants.
	MinVersion, MaxVersion uint16
	// CipherSuites lists the allowed TLS 1.2 cipher suites, or is nil for Go's defaults.
	CipherSuites []uint16
	ClientAuth   ClientAuth
	// Principals is ssl.principal.mapping.rules.
	Principals string
	// SkipHostnameCheck reports whether hostname verification is disabled (ssl.endpoint.identification.algorithm is empty).
	SkipHostnameCheck bool
	// AllowDNChanges and AllowSANChanges allow a dynamic keystore update to change the certificate's subject and to remove subject alternative names
	// (ssl.allow.dn.changes, ssl.allow.san.changes).
	AllowDNChanges, AllowSANChanges bool
}

// Store is a keystore or truststore, given either as a file or as inline PEM. If both are empty there is no store, which for a truststore means that
// the system CAs are trusted.
type Store struct {
	File, Password string
	Key, PEM       string // Key is empty for a truststore
	// Disabled marks a truststore whose dynamic configs cannot be resolved. It trusts no certificate.
	Disabled bool
}

// Set reports whether the store is configured.
func (s Store) Set() bool { return s.File != "" || s.PEM != "" || s.Disabled }

// ClientAuth specifies whether clients must present a certificate (ssl.client.auth).
type ClientAuth uint8

// The values of ssl.client.auth.
const (
	NoClientAuth ClientAuth = iota
	RequestedClientAuth
	RequiredClientAuth
)

// isListenerKey reports whether a config can be set per listener (listener.name.NAME.KEY) in server.properties.
func isListenerKey(base string) bool {
	return isMechanismKey(base) || base == sessionKey || strings.HasPrefix(base, "sasl.") || strings.HasPrefix(base, "ssl.") ||
		slices.Contains(listenerLimits, base)
}

// listenerKey returns the definition of a per-listener config.
func listenerKey(base string) *Key {
	if isMechanismKey(base) {
		return lookupMechanismKey(base)
	}
	return nodeIndex[base]
}

// unusedSecurity records the ssl.* and sasl.* configs that are used by neither this node's listeners nor its connections to other nodes.
func (p *nodeParser) unusedSecurity(n *Node) {
	const clientAuth = "ssl.client.auth" // SASL listeners honor only the per-listener form
	used := map[string]bool{}            // by listener and config kind; the listener is "" for unprefixed configs
	uses := func(listener string, tls, sasl bool) {
		for _, listener := range []string{"", strings.ToLower(listener)} {
			used[listener+" ssl"] = used[listener+" ssl"] || tls
			used[listener+" sasl"] = used[listener+" sasl"] || sasl
		}
	}
	for _, l := range n.allListeners() {
		used[clientAuth] = used[clientAuth] || l.Security == kafka.SSL
		uses(l.Name, l.TLS != nil, l.SASL != nil)
	}
	for name, properties := range n.Peers {
		protocol, _ := kafka.ParseSecurityProtocol(properties["security.protocol"])
		uses(name, protocol.TLS(), protocol.SASL())
	}
	for name := range p.lines {
		base := baseName(name)
		listener := strings.TrimSuffix(strings.TrimPrefix(strings.TrimSuffix(name, base), listenerPrefix), ".")
		k := listenerKey(base)
		if k == nil || k.Effect != OnController {
			continue
		}
		kind, _, _ := strings.Cut(k.Name, ".")
		if k.Name == sessionKey {
			kind = "sasl"
		}
		if (kind == "ssl" || kind == "sasl") && (!used[listener+" "+kind] || name == clientAuth && !used[clientAuth]) {
			n.WithoutEffect = append(n.WithoutEffect, name)
		}
	}
	slices.Sort(n.WithoutEffect)
}

// allListeners returns the listeners of both roles, and the HTTP listener if it uses TLS.
func (n *Node) allListeners() []Listener {
	all := slices.Clone(n.Listeners)
	if n.Broker != nil {
		all = append(all, n.Broker.Listeners...)
	}
	if n.MetricsTLS != nil {
		all = append(all, Listener{Name: MetricsName, Security: kafka.SSL, TLS: n.MetricsTLS})
	}
	return all
}

// listenerValue returns a config's value for one listener, and the name under which it is set.
func (p *nodeParser) listenerValue(listener, name string) (v Value, by string) {
	k := *nodeIndex[name]
	k.Name = listenerPrefix + strings.ToLower(listener) + "." + name
	if p.set(k.Name) {
		return p.layers.value(&k), k.Name
	}
	return p.value(name), name
}

// tls reads the TLS configs of a listener. It returns nil if the listener does not use TLS.
func (p *nodeParser) tls(l *Listener) *TLS {
	if !l.Security.TLS() {
		return nil
	}
	text := func(name string) string { v, _ := p.listenerValue(l.Name, name); return v.Text }
	flag := func(name string) bool { v, _ := p.listenerValue(l.Name, name); return v.Bool }
	t := &TLS{
		Keys: Store{
			File: text("ssl.keystore.location"), Password: text("ssl.keystore.password"),
			Key: text("ssl.keystore.key"), PEM: text("ssl.keystore.certificate.chain"),
		},
		Trusted: Store{
			File: text("ssl.truststore.location"), Password: text("ssl.truststore.password"), PEM: text("ssl.truststore.certificates"),
		},
		KeyPassword:    text("ssl.key.password"),
		ClientAuth:     ClientAuth(max(0, slices.Index([]string{"none", "requested", "required"}, text("ssl.client.auth")))),
		Principals:     text("ssl.principal.mapping.rules"),
		AllowDNChanges: flag("ssl.allow.dn.changes"), AllowSANChanges: flag("ssl.allow.san.changes"),
		SkipHostnameCheck: strings.TrimSpace(text("ssl.endpoint.identification.algorithm")) == "",
	}
	if _, by := p.listenerValue(l.Name, "ssl.client.auth"); l.Security == kafka.SASLSSL && by == "ssl.client.auth" {
		t.ClientAuth = NoClientAuth // as in Apache Kafka, SASL_SSL requests a certificate only with the per-listener config
	}
	if t.KeyPassword == "" {
		t.KeyPassword = t.Keys.Password
	}
	p.stores(l.Name, t)
	p.tlsVersions(l.Name, t)
	p.cipherSuites(l.Name, t)
	return t
}

// stores checks that a listener's keystore and truststore configs are consistent (DefaultSslEngineFactory).
func (p *nodeParser) stores(listener string, t *TLS) {
	fail := func(name, format string) {
		_, by := p.listenerValue(listener, name)
		p.fail(by, "listener %s: "+format, listener)
	}
	switch keys := t.Keys; {
	case !keys.Set() && keys.Key == "":
		fail("ssl.keystore.location", "no server certificate is configured; set ssl.keystore.location, or ssl.keystore.key and ssl.keystore.certificate.chain")
	case keys.File != "" && (keys.Key != "" || keys.PEM != ""):
		fail("ssl.keystore.location", "ssl.keystore.location and an inline key or certificate chain are both set; remove one of them")
	case keys.File == "" && keys.Key == "":
		fail("ssl.keystore.certificate.chain", "ssl.keystore.certificate.chain is set without ssl.keystore.key")
	case keys.File == "" && keys.PEM == "":
		fail("ssl.keystore.key", "ssl.keystore.key is set without ssl.keystore.certificate.chain")
	}
	if t.Trusted.File != "" && t.Trusted.PEM != "" {
		fail("ssl.truststore.location", "ssl.truststore.location and ssl.truststore.certificates are both set; remove one of them")
	}
}

// tlsNames maps protocol names to the TLS versions that both Java and Go support. Obsolete versions map to 0 and are skipped, as in Java, because
// Apache Kafka's documentation long included them in its example.
var tlsNames = map[string]uint16{
	"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13, "TLSv1.1": 0, "TLSv1": 0, "SSLv3": 0, "SSLv2Hello": 0,
}

func (p *nodeParser) tlsVersions(listener string, t *TLS) {
	enabled, by := p.listenerValue(listener, "ssl.enabled.protocols")
	for _, name := range enabled.List {
		version, ok := tlsNames[name]
		switch {
		case !ok:
			p.fail(by, "listener %s: unknown TLS version %s; use TLSv1.2 or TLSv1.3", listener, name)
			return
		case version == 0:
			continue
		case t.MinVersion == 0 || version < t.MinVersion:
			t.MinVersion = version
		}
		t.MaxVersion = max(t.MaxVersion, version)
	}
	switch {
	case t.MinVersion != 0:
	case len(enabled.List) > 0:
		p.fail(by, "listener %s: %s is obsolete and not supported; use TLSv1.2 or TLSv1.3", listener, strings.Join(enabled.List, ","))
	default:
		t.MinVersion, t.MaxVersion = tls.VersionTLS12, tls.VersionTLS13
	}
}

// cipherSuites reads ssl.cipher.suites. Configurations written for Java may list suites that Go does not support, such as the DHE suites. These are
// skipped as long as other suites remain, which only narrows what is allowed. Go cannot select individual TLS 1.3 suites, so a list with no TLS 1.3
// suite disables TLS 1.3, and a list with only TLS 1.3 suites disables TLS 1.2.
func (p *nodeParser) cipherSuites(listener string, t *TLS) {
	chosen, by := p.listenerValue(listener, "ssl.cipher.suites")
	if len(chosen.List) == 0 {
		return
	}
	hasTLS13 := false
	for _, name := range chosen.List {
		i := slices.IndexFunc(tls.CipherSuites(), func(s *tls.CipherSuite) bool { return s.Name == name })
		if i < 0 {
			continue
		}
		if suite := tls.CipherSuites()[i]; slices.Contains(suite.SupportedVersions, tls.VersionTLS13) {
			hasTLS13 = true
		} else {
			t.CipherSuites = append(t.CipherSuites, suite.ID)
		}
	}
	switch {
	case !hasTLS13 && t.CipherSuites == nil:
		p.fail(by, "listener %s: none of the cipher suites is both supported and secure; remove the config, or use names such as %s",
			listener, tls.CipherSuiteName(tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256))
		return
	case !hasTLS13:
		t.MaxVersion = tls.VersionTLS12
	case t.CipherSuites == nil:
		t.MinVersion = tls.VersionTLS13
	}
	if t.MinVersion > t.MaxVersion {
		p.fail(by, "listener %s: ssl.cipher.suites has no suite for the versions in ssl.enabled.protocols", listener)
	}
}
