package internal_test

import (
	"net/netip"
	"testing"

	"kvorum/internal/kafka"
)

func TestHostTextMatchesJava(t *testing.T) {
	for address, want := range map[string]string{ // InetAddress.getByName(address).getHostAddress() of Java 17
		"127.0.0.1": "127.0.0.1", "::ffff:10.0.0.1": "10.0.0.1", "::1": "0:0:0:0:0:0:0:1", "::": "0:0:0:0:0:0:0:0",
		"2001:db8::00ff": "2001:db8:0:0:0:0:0:ff", "fe80::1%eth0": "fe80:0:0:0:0:0:0:1",
	} {
		if got := kafka.HostText(netip.MustParseAddr(address)); got != want {
			t.Errorf("HostText(%s) = %s, want %s as in Java", address, got, want)
		}
	}
}

func TestSameHost(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"::1", "0:0:0:0:0:0:0:1", true},
		{"2001:DB8::1", "2001:db8:0:0:0:0:0:1", true},
		{"::ffff:10.0.0.1", "10.0.0.1", true},
		{"0:0:0:0:0:ffff:a00:1", "10.0.0.1", true},
		{"fe80::1%eth0", "fe80:0:0:0:0:0:0:1", true},
		{"::1", "::2", false},
		{"10.0.0.1", "10.0.0.2", false},
		{"*", "::1", false},
		{"db:1", "db:1", true},
		{"db:1", "::1", false},
	} {
		if kafka.SameHost(c.a, c.b) != c.same || kafka.SameHost(c.b, c.a) != c.same {
			t.Errorf("SameHost(%s, %s): want %t", c.a, c.b, c.same)
		}
	}
}
