package helm

import (
	"context"
	"net"
	"strings"
)

// awaitDNS waits until every DNS server resolves the name of every broker and controller. After an installation, a pod can be ready while a server still
// caches that its name does not exist, and a command that needs that pod fails.
func (k *kubernetes) awaitDNS() {
	k.Helper()
	pods := strings.Fields(k.field("pods -l kvorum/layout --field-selector status.phase=Running", ".items[*].metadata.name"))
	for server := range strings.FieldsSeq(k.field("pods -n kube-system -l app=coredns", ".items[*].status.podIP")) {
		resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { return k.Dial(ctx, "tcp", server+":53") }}
		for _, pod := range pods {
			k.until(func() error {
				_, err := resolver.LookupIP(k.Context(), "ip4", pod+".kvorum-nodes."+namespace+".svc.cluster.local.")
				return err
			})
		}
	}
}
