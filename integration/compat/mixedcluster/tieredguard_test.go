//go:build processes

package mixedcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"kvorum/admin"
	"kvorum/admin/health"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/problem"
)

// TestTieredTopicIsNotOpened assigns a tiered topic to a kvorum broker on which tiered storage is disabled. A replica that led
// it would report its local start offset as the log start offset, and Apache Kafka would delete the remote segments.
func TestTieredTopicIsNotOpened(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	w := &fixture{T: t, ctx: ctx, driver: kit.StartDriver(t)}
	// A controller validates these configs, but does not load the classes.
	q := cluster.StartApache(ctx, t, kit, w.driver, cluster.Options{Size: 1, Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "unused",
	}})
	broker := q.StartKvorumBrokers(ctx, t, 1, nil)[0]
	w.connect(nil, []*cluster.Node{broker})
	_, err := w.Admin().CreateTopic(ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "tiered")
	w.NoError(err)

	w.Eventually("the partition to have no leader", func(context.Context) error {
		topics, err := w.Admin().ListTopics(ctx, "tiered")
		if p, ok := topics["tiered"].Partitions[0]; err == nil && (!ok || p.Leader >= 0) {
			err = fmt.Errorf("the topic is %+v", topics["tiered"])
		}
		return err
	})
	if _, err := os.Stat(filepath.Join(broker.DataDir(), "tiered-0")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the broker has created a directory for the partition (%v)", err)
	}
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{broker.Client}, Timeout: timeout})
	w.NoError(err)
	defer c.Close()
	report, err := health.Check(ctx, c)
	w.NoError(err)
	if !slices.ContainsFunc(report.Findings, func(f health.Finding) bool { return f.Kind == string(problem.UnsupportedPartition) }) {
		t.Errorf("health does not explain why the partition is offline: %+v", report.Findings)
	}
}
