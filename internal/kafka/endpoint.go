package kafka

import (
	"slices"
	"strconv"
	"strings"
)

// SecurityProtocol is the security protocol of a listener, numbered as in registration records (Apache Kafka's SecurityProtocol).
type SecurityProtocol int16

// The security protocols.
const (
	Plaintext SecurityProtocol = iota
	SSL
	SASLPlaintext
	SASLSSL
)

var securityProtocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// String returns the protocol's name as used in listener.security.protocol.map.
func (p SecurityProtocol) String() string {
	if p < 0 || int(p) >= len(securityProtocols) {
		return "security protocol " + strconv.Itoa(int(p))
	}
	return securityProtocols[p]
}

// TLS reports whether the protocol encrypts connections.
func (p SecurityProtocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL reports whether the protocol requires SASL authentication.
func (p SecurityProtocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

// ParseSecurityProtocol returns the protocol with the given upper-case name.
func ParseSecurityProtocol(name string) (p SecurityProtocol, ok bool) {
	i := slices.Index(securityProtocols, name)
	return SecurityProtocol(max(i, 0)), i >= 0
}

// Endpoint is the address and security protocol of a node's listener. Endpoints can be compared with ==. The zero value means no endpoint.
type Endpoint struct {
	// Listener is the listener name. It is empty if only the address is known.
	Listener string
	Host     string
	Port     uint16
	Security SecurityProtocol
}

// Known reports whether the endpoint has a host.
func (e Endpoint) Known() bool { return e.Host != "" }

// String returns host:port.
func (e Endpoint) String() string { return HostPort(e.Host, e.Port) }

// BootstrapAddress returns the host:port part of a bootstrap address. Like Apache Kafka's clients, it ignores surrounding white space and a listener
// name, as in PLAINTEXT://host:port. The name does not select the security protocol.
func BootstrapAddress(text string) string {
	text = strings.TrimSpace(text)
	if _, address, ok := strings.Cut(text, "://"); ok && address != "" {
		return address
	}
	return text
}

// HostPort returns host:port, with brackets around an IPv6 address.
func HostPort(host string, port uint16) string {
	if strings.ContainsRune(host, ':') {
		host = "[" + host + "]"
	}
	return host + ":" + strconv.Itoa(int(port))
}
