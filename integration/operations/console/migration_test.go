//go:build processes

package console

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
)

// migrating opens the Migration page during a migration whose controller is waiting for an unreachable ZooKeeper.
func (s *shop) migrating(t *testing.T, b *chromium) {
	// Unlike the shop cluster, this controller is unsecured.
	q := cluster.StartKvorum(t.Context(), t, cluster.Options{Size: 1, FirstID: 3001, Properties: map[string]string{
		"zookeeper.metadata.migration.enable": "true", "zookeeper.connect": loopback.Address(t), "inter.broker.listener.name": "PLAINTEXT",
	}})
	open := filepath.Join(t.TempDir(), "open.properties")
	if err := os.WriteFile(open, []byte("security.protocol=PLAINTEXT\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := b.tab(t)
	host := p.enter(s.console("--bootstrap-controller", strings.Join(q.Addresses, ","), "--controller-config", open))
	p.follow("header a[href='/migration']")
	p.shows("Rollback")
	p.auditPage("/migrating")
	p.checkNoErrors(host)
}
