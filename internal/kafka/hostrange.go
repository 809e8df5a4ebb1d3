package kafka

import (
	"net/netip"
	"strconv"
	"strings"
)

// HostRange parses the host of an ACL as an address range: either a CIDR block such as 10.0.0.0/24 or 2001:db8::/32 (KIP-1276), or a single address
// in any spelling. Address bits after the prefix and IPv6 zones are ignored. An IPv6 range never contains an IPv4 address. HostRange returns false
// for anything else, such as a hostname.
func HostRange(host string) (netip.Prefix, bool) {
	text, length, ranged := strings.Cut(host, "/")
	address, err := netip.ParseAddr(text)
	if err != nil {
		return netip.Prefix{}, false
	}
	address = address.WithZone("")
	if !ranged {
		address = address.Unmap()
		return netip.PrefixFrom(address, address.BitLen()), true
	}
	bits, err := strconv.ParseUint(length, 10, 8)
	if err != nil || int(bits) > address.BitLen() || address.Is4In6() {
		return netip.Prefix{}, false
	}
	return netip.PrefixFrom(address, int(bits)), true
}
