package listener

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// hostsTimeout limits the total time for resolving all names. It allows for two resolver attempts.
	hostsTimeout = 10 * time.Second
	// maxConcurrentLookups is the number of names that are resolved in parallel.
	maxConcurrentLookups = 16
)

// Addresses resolves the hosts in max.connections.per.ip.overrides and returns their limits by address. As in Apache Kafka, a name resolves to a
// single address, preferably IPv4, and is not resolved again until the configuration changes. If a host cannot be resolved, Addresses returns no
// limits and an error that names the host.
func Addresses(ctx context.Context, hosts map[string]int) (map[netip.Addr]int, error) {
	return addresses(ctx, net.DefaultResolver, hosts)
}

func addresses(ctx context.Context, from resolver, hosts map[string]int) (map[netip.Addr]int, error) {
	ctx, cancel := context.WithTimeout(ctx, hostsTimeout)
	defer cancel()
	names := slices.Sorted(maps.Keys(hosts))
	found := make([]netip.Addr, len(names))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentLookups)
	for i, name := range names {
		group.Go(func() error {
			var err error
			if found[i], err = addressOf(ctx, from, name); err != nil {
				return fmt.Errorf("max.connections.per.ip.overrides: resolve %s: %w", name, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	limits := make(map[netip.Addr]int, len(names))
	for i, name := range names {
		limits[found[i]] = hosts[name]
	}
	return limits, nil
}

// addressOf resolves host to a single address, like InetAddress.getByName in Java.
func addressOf(ctx context.Context, from resolver, host string) (netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap(), nil
	}
	known, err := from.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	if len(known) == 0 {
		return netip.Addr{}, fmt.Errorf("no addresses found")
	}
	return preferred(known), nil
}

// preferred returns the first IPv4 address, or the first address if none is IPv4.
func preferred(known []netip.Addr) netip.Addr {
	return known[max(0, slices.IndexFunc(known, func(a netip.Addr) bool { return a.Unmap().Is4() }))].Unmap()
}
