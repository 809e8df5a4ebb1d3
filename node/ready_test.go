package node_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/metadatalog/image"
	"kvorum/node"
)

// TestHTTPReflectsControllerWhenReady checks that when Ready is called on a controller-only node, the HTTP listener already reports the controller
// and any ZooKeeper migration.
func TestHTTPReflectsControllerWhenReady(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // a ZooKeeper server that never responds
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	migrates := "zookeeper.metadata.migration.enable=true\nzookeeper.connect=" + silent.Addr().String() + "\ninter.broker.listener.name=PLAINTEXT\n"
	for name, c := range map[string]struct {
		lines, metric string
		level         image.MetadataVersion
	}{
		"KRaft cluster":            {"", "\nkafka_controller_active_controller_count ", image.MaxMetadataVersion},
		"migration from ZooKeeper": {migrates, "\nkvorum_migration_state{state=", image.MV39IV0},
	} {
		t.Run(name, func(t *testing.T) {
			properties, err := config.Parse("process.roles=controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=127.0.0.1:0\n" +
				"listeners=CONTROLLER://127.0.0.1:0\ncontroller.listener.names=CONTROLLER\n" +
				"log.dirs=" + filepath.Join(t.TempDir(), "node") + "\n" + c.lines)
			if err != nil {
				t.Fatal(err)
			}
			cfg, err := config.ParseNode(properties)
			if err != nil {
				t.Fatal(err)
			}
			cfg.MetricsListener = &config.Endpoint{Host: "127.0.0.1"}
			format(t, cfg, c.level)
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			var at node.Serving
			var health, metrics string
			var failed [2]error
			err = node.Run(ctx, cfg, node.Options{Logger: slog.New(slog.DiscardHandler), Ready: func(s node.Serving) {
				at = s
				_, health, failed[0] = tryGet(ctx, s.HTTP, "/health")
				_, metrics, failed[1] = tryGet(ctx, s.HTTP, "/metrics")
				cancel()
			}})
			if err := errors.Join(err, failed[0], failed[1]); err != nil {
				t.Fatal(err)
			}
			if at.ClusterID == "" || at.Client != nil || at.Controller != nil {
				t.Errorf("controller-only node: got addresses %+v", at)
			}
			if !strings.Contains(health, `"roles":["controller"]`) || !strings.Contains(metrics, c.metric) {
				t.Errorf("want metric %q and the controller role; got health %s", strings.TrimSpace(c.metric), health)
			}
		})
	}
}
