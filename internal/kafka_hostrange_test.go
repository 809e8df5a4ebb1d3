package internal_test

import (
	"net/netip"
	"testing"

	"kvorum/internal/kafka"
)

func TestHostRange(t *testing.T) {
	for _, c := range []struct {
		host    string
		in, out string // addresses inside and outside the range; both empty if host is not a range
	}{
		{"10.0.0.5", "10.0.0.5", "10.0.0.4"},
		{"::ffff:10.0.0.5", "10.0.0.5", "10.0.0.4"},
		{"0:0:0:0:0:0:0:1", "::1", "::2"},
		{"fe80::1%eth0", "fe80::1", "fe80::2"},
		{"10.0.0.5/24", "10.0.0.0", "10.0.1.0"}, // the range includes its first and last address
		{"10.0.0.5/24", "10.0.0.255", "9.255.255.255"},
		{"10.0.0.5/32", "10.0.0.5", "10.0.0.4"},
		{"0.0.0.0/0", "255.1.2.3", "::1"},
		{"2001:db8::/32", "2001:db8:ffff::1", "2001:db9::"},
		{"::/0", "::1", "10.0.0.1"},
		{"10.0.0/24", "", ""}, {"10.0.0.0/255.255.255.0", "", ""}, {"10.0.0.0/33", "", ""}, {"10.0.0.0/", "", ""}, {"10.0.0.0/-1", "", ""},
		{" 10.0.0.0/8", "", ""}, {"10.0.0.0/8 ", "", ""}, {"::ffff:10.0.0.0/104", "", ""}, {"2001:db8::/129", "", ""},
		{"*", "", ""}, {"", "", ""}, {"host.example.com", "", ""},
	} {
		r, ok := kafka.HostRange(c.host)
		if ok != (c.in != "") {
			t.Errorf("HostRange(%q): got ok = %t", c.host, ok)
			continue
		}
		if ok && (!r.Contains(netip.MustParseAddr(c.in)) || r.Contains(netip.MustParseAddr(c.out))) {
			t.Errorf("%q is parsed as %s, want a range that contains %s but not %s", c.host, r, c.in, c.out)
		}
	}
}
