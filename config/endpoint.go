package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"kvorum/config/configdef"
	"kvorum/internal/kafka"
)

// Endpoint is a host and port as written in the configuration. The host is a host name or an IP address. In a bind address it can be empty, which
// means all interfaces.
type Endpoint struct {
	Host string
	Port uint16
}

// String returns host:port, with brackets around an IPv6 address.
func (e Endpoint) String() string { return kafka.HostPort(e.Host, e.Port) }

// Loopback reports whether the address is reachable only from this machine.
func (e Endpoint) Loopback() bool {
	if e.Host == "localhost" || e.Host == "::1" {
		return true
	}
	return loopback4.MatchString(e.Host)
}

// loopback4 matches addresses in 127.0.0.0/8, but not host names such as 127.example.com.
var loopback4 = regexp.MustCompile(`^127(\.[0-9]{1,3}){3}$`)

// hostForm matches the hosts that Apache Kafka accepts (Utils.HOST_PORT_PATTERN).
var hostForm = regexp.MustCompile(`^[0-9a-zA-Z%._:-]*$`)

// ParseEndpoint parses host:port or [v6]:port.
func ParseEndpoint(s string) (Endpoint, error) {
	colon := strings.LastIndexByte(s, ':')
	if colon < 0 {
		return Endpoint{}, fmt.Errorf("%q is not of the form host:port", s)
	}
	host, port := s[:colon], s[colon+1:]
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	} else if strings.ContainsRune(host, ':') {
		return Endpoint{}, fmt.Errorf("%q: an IPv6 address needs brackets, as in [::1]:9093", s)
	}
	if strings.Contains(host, "${") {
		return Endpoint{}, fmt.Errorf("%q contains an unresolved placeholder; replace it with the host", s)
	}
	if !hostForm.MatchString(host) {
		return Endpoint{}, fmt.Errorf("%q has an invalid host", s)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return Endpoint{}, fmt.Errorf("%q has an invalid port; use a number from 0 to 65535", s)
	}
	return Endpoint{Host: host, Port: uint16(n)}, nil
}

// Voter is one entry of controller.quorum.voters or kvorum.raft.voters.
type Voter struct {
	ID kafka.NodeID
	Endpoint
}

// String returns id@host:port.
func (v Voter) String() string { return strconv.Itoa(int(v.ID)) + "@" + v.Endpoint.String() }

// parseVoter parses id@host:port.
func parseVoter(s string) (Voter, error) {
	id, address, ok := strings.Cut(s, "@")
	if !ok {
		return Voter{}, fmt.Errorf("%q is not of the form id@host:port", s)
	}
	n, err := strconv.ParseInt(id, 10, 32)
	if err != nil || n < 0 {
		return Voter{}, fmt.Errorf("%q does not start with a node ID", s)
	}
	e, err := ParseEndpoint(kafka.BootstrapAddress(address))
	if err == nil && e.Host == "" {
		err = fmt.Errorf("%q has no host", s)
	}
	return Voter{ID: kafka.NodeID(n), Endpoint: e}, err
}

// votersValid corresponds to QuorumConfig.ControllerQuorumVotersValidator. It allows an empty list because the bootstrap servers can be set instead.
type votersValid struct{}

func (votersValid) Check(name string, v Value) *Error {
	for _, entry := range v.List {
		if _, err := parseVoter(entry); err != nil {
			return invalid("Invalid configuration value for %s. Each entry should be in the form `{id}@{host}:{port}`.", name)
		}
	}
	return nil
}

func (votersValid) String() string { return "non-empty list" }

// bootstrapValid corresponds to QuorumConfig.ControllerQuorumBootstrapServersValidator.
type bootstrapValid struct{}

func (bootstrapValid) Check(name string, v Value) *Error {
	for _, entry := range v.List {
		if e, err := ParseEndpoint(kafka.BootstrapAddress(entry)); err != nil || e.Host == "" {
			return invalid("Failed to parse host name from %s for the configuration %s. Each entry should be in the form \"{host}:{port}\"", entry, name)
		}
	}
	return nil
}

func (bootstrapValid) String() string { return "non-empty list" }

// addressValid accepts a single host:port bind address or an empty value.
type addressValid struct{}

func (addressValid) Check(name string, v Value) *Error {
	if v.Text == "" {
		return nil
	}
	if _, err := ParseEndpoint(v.Text); err != nil {
		return configdef.InvalidValue(name, v.Text, err.Error())
	}
	return nil
}

func (addressValid) String() string { return "host:port" }
