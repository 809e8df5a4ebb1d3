package internal_test

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestEndpointText(t *testing.T) {
	for want, e := range map[string]kafka.Endpoint{
		"broker-1.example:9092": {Host: "broker-1.example", Port: 9092},
		"[fe80::1%eth0]:65535":  {Listener: "INSIDE", Host: "fe80::1%eth0", Port: 65535, Security: kafka.SSL},
	} {
		if e.String() != want {
			t.Errorf("%#v is formatted as %s, want %s", e, e, want)
		}
	}
}

func TestSecurityProtocols(t *testing.T) {
	for number, name := range map[kafka.SecurityProtocol]string{0: "PLAINTEXT", 1: "SSL", 2: "SASL_PLAINTEXT", 3: "SASL_SSL"} {
		if p, ok := kafka.ParseSecurityProtocol(name); !ok || p != number || p.String() != name {
			t.Errorf("%s is parsed as %d (%t) and formatted as %s", name, int16(p), ok, p)
		}
	}
	if p, ok := kafka.ParseSecurityProtocol("TLS"); ok || p != kafka.Plaintext {
		t.Errorf("TLS is parsed as %s", p)
	}
	if got := kafka.SecurityProtocol(-3).String(); got != "security protocol -3" {
		t.Errorf("unknown protocol is formatted as %q", got)
	}
}
