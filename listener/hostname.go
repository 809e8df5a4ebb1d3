package listener

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"
)

// hostnameTimeout limits the DNS lookups for the host name.
const hostnameTimeout = 5 * time.Second

// resolver is the subset of net.Resolver that this package uses.
type resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	LookupAddr(ctx context.Context, addr string) ([]string, error)
}

// Hostname returns the fully qualified name of this machine, which is advertised if the configuration specifies no host. It corresponds to
// InetAddress.getLocalHost().getCanonicalHostName() in Java.
func Hostname() (string, error) {
	short, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("get the host name of this machine: %w; set advertised.listeners", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), hostnameTimeout)
	defer cancel()
	return fullName(ctx, net.DefaultResolver, short), nil
}

// fullName qualifies a short host name by a reverse lookup of its address. As in Java, it returns the address itself if the address has no name.
// Unlike Java, it does not return localhost just because the hosts file maps localhost to the same address.
func fullName(ctx context.Context, from resolver, short string) string {
	if strings.Contains(short, ".") {
		return short
	}
	addresses, err := from.LookupNetIP(ctx, "ip", short)
	if err != nil || len(addresses) == 0 {
		return short
	}
	address := preferred(addresses)
	known, err := from.LookupAddr(ctx, address.String())
	for i := range known {
		known[i] = strings.TrimSuffix(known[i], ".")
	}
	full := slices.IndexFunc(known, func(name string) bool { return strings.HasPrefix(strings.ToLower(name), strings.ToLower(short)+".") })
	switch {
	case full >= 0:
		return known[full]
	case slices.Contains(known, short) || address.IsLoopback():
		return short
	case err != nil || len(known) == 0:
		return address.String()
	default:
		return known[0]
	}
}
