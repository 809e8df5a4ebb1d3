package listener

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"strings"
	"testing"
)

// hosts is a fake resolver for a single machine.
type hosts struct {
	addresses []string
	names     []string
}

func (h hosts) LookupNetIP(context.Context, string, string) (out []netip.Addr, err error) {
	for _, a := range h.addresses {
		out = append(out, netip.MustParseAddr(a))
	}
	if out == nil {
		err = errors.New("no such host")
	}
	return out, err
}

func (h hosts) LookupAddr(_ context.Context, address string) ([]string, error) {
	if h.names == nil || address != h.addresses[len(h.addresses)-1] {
		return nil, errors.New("no such host")
	}
	return h.names, nil
}

func TestFullName(t *testing.T) {
	for _, c := range []struct {
		name, short string
		hosts       hosts
		want        string
	}{
		{"resolved by DNS", "kafka1", hosts{[]string{"fd00::7", "10.0.0.7"}, []string{"kafka1.example.com."}}, "kafka1.example.com"},
		{"a pod's hosts file", "kafka-0", hosts{[]string{"10.0.0.7"}, []string{"kafka-0.kafka.default.svc.cluster.local", "kafka-0"}},
			"kafka-0.kafka.default.svc.cluster.local"},
		{"a container's hosts file", "3f2a", hosts{[]string{"172.17.0.2"}, []string{"3f2a"}}, "3f2a"},
		{"a hosts file with all names at one address", "vm", hosts{[]string{"127.0.0.1"}, []string{"localhost", "vm"}}, "vm"},
		{"a hosts file with only another name", "vm", hosts{[]string{"127.0.0.1"}, []string{"localhost"}}, "vm"},
		{"an address with a different name", "kafka1", hosts{[]string{"10.0.0.7"}, []string{"ip-10-0-0-7.internal."}}, "ip-10-0-0-7.internal"},
		{"an address without a name", "kafka1", hosts{[]string{"10.0.0.7"}, nil}, "10.0.0.7"},
		{"unresolvable", "kafka1", hosts{}, "kafka1"},
		{"already fully qualified", "kafka1.example.com", hosts{}, "kafka1.example.com"},
	} {
		if got := fullName(t.Context(), c.hosts, c.short); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// knownHosts is a fake resolver that maps host names to addresses.
type knownHosts map[string][]string

func (n knownHosts) LookupNetIP(ctx context.Context, _, host string) ([]netip.Addr, error) {
	return hosts{addresses: n[host]}.LookupNetIP(ctx, "", "")
}

func (knownHosts) LookupAddr(context.Context, string) ([]string, error) {
	return nil, errors.New("no such host")
}

// TestAddressesOfHosts checks that a host's limit applies to its address, and that the error for an unresolvable host names it.
func TestAddressesOfHosts(t *testing.T) {
	known := knownHosts{"both": {"2001:db8::1", "::ffff:10.0.0.1"}, "six": {"2001:db8::2", "2001:db8::3"}}
	got, err := addresses(t.Context(), known, map[string]int{"both": 1, "six": 2, "10.0.0.2": 3, "::1": 4})
	want := map[netip.Addr]int{}
	for text, limit := range map[string]int{"10.0.0.1": 1, "2001:db8::2": 2, "10.0.0.2": 3, "::1": 4} {
		want[netip.MustParseAddr(text)] = limit
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if _, err := addresses(t.Context(), known, map[string]int{"both": 1, "nobody": 2}); err == nil ||
		!strings.Contains(err.Error(), "resolve nobody") {
		t.Errorf("unresolvable host: got %v", err)
	}
}
