package kafka

import (
	"net/netip"
	"strconv"
	"strings"
)

// HostText formats a client address as Java's InetAddress.getHostAddress does, which is the form used in Kafka's responses, records and ACLs. An IPv6
// address has all eight groups (::1 is 0:0:0:0:0:0:0:1), and an IPv4-mapped IPv6 address is formatted as IPv4. The zone is omitted, because it is
// meaningful on only one machine and brokers do not pass it to each other.
func HostText(a netip.Addr) string {
	a = a.Unmap()
	if !a.Is6() {
		return a.String()
	}
	bytes := a.As16()
	text := make([]byte, 0, len("ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"))
	for i := 0; i < len(bytes); i += 2 {
		if i > 0 {
			text = append(text, ':')
		}
		text = strconv.AppendUint(text, uint64(bytes[i])<<8|uint64(bytes[i+1]), 16)
	}
	return string(text)
}

// SameHost reports whether two strings name the same host: they are equal, or they are different spellings of the same address, including the
// IPv4-mapped form.
func SameHost(a, b string) bool {
	if a == b {
		return true
	}
	if !strings.Contains(a, ":") && !strings.Contains(b, ":") {
		return false
	}
	x, err := netip.ParseAddr(a)
	if err != nil {
		return false
	}
	y, err := netip.ParseAddr(b)
	return err == nil && x.WithZone("").Unmap() == y.WithZone("").Unmap()
}
