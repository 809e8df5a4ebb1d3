package console

import (
	"os"
	"path/filepath"
	"strings"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
)

// migrating opens the Migration page during a migration whose controller is waiting for an unreachable ZooKeeper.
func (s *shop) migrating(b *chromium) {
	s.Helper()
	// Unlike the shop cluster, this controller is unsecured.
	q := cluster.StartKvorum(s.Context(), s, cluster.Options{Size: 1, FirstID: 3001, Properties: map[string]string{
		"zookeeper.metadata.migration.enable": "true", "zookeeper.connect": loopback.Address(s), "inter.broker.listener.name": "PLAINTEXT",
	}})
	open := filepath.Join(s.TempDir(), "open.properties")
	if err := os.WriteFile(open, []byte("security.protocol=PLAINTEXT\n"), 0o600); err != nil {
		s.Fatal(err)
	}
	address := s.console("--bootstrap-controller", strings.Join(q.Addresses, ","), "--controller-config", open)
	p := b.tab(s)
	p.visit(address)
	host, _, _ := strings.Cut(address, "?")
	p.visit(host + "migration")
	p.shows("Rollback")
	p.auditPage("/migrating")
	p.checkNoErrors(host)
}
