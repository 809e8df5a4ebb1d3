package node

import (
	"context"
	"log/slog"
	"os"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/migration/driver"
	"kvorum/migration/run"
	"kvorum/migration/zk"
	"kvorum/quorum"
	"kvorum/security/link"
)

// openMigration creates the runner for a migration from ZooKeeper, or returns nil if no migration is configured. The runner is idle until the
// controller becomes active.
func openMigration(m *config.Migration, meta *nodedir.MetaProperties, dial link.Dial, logger *slog.Logger) (*run.Runner, error) {
	if m == nil {
		return nil, nil
	}
	logger = logger.With("component", "migration")
	security, err := zk.ReadSecurity(&m.ZooKeeper, os.Getenv("KAFKA_OPTS"))
	if err != nil {
		return nil, err
	}
	return run.New(run.Config{
		Node: meta.NodeID, ClusterID: meta.ClusterID, Secret: m.Secret, Cipher: m.Cipher, Listener: m.Listener, OnCommand: m.OnCommand,
		ZooKeeper: zk.Config{Connect: m.Connect, SessionTimeout: m.SessionTimeout, Security: security, Log: logger},
		Dial:      dial, Log: logger,
	})
}

// runnerAdapter forwards events from the controller's event loop to a migration runner.
type runnerAdapter struct{ *run.Runner }

// Elected implements quorum.Migration.
func (t runnerAdapter) Elected(e kafka.LeaderEpoch, appendTo func(context.Context, kafka.LeaderEpoch, []record.Message) (kafka.Offset, error)) {
	t.Runner.Elected(e, appendTo)
}

// Committed implements quorum.Migration.
func (t runnerAdapter) Committed(l quorum.MigrationLog) { t.Runner.Committed(run.Committed(l)) }

// migrationCollector exports the migration state and the dual-write lag. It uses the metric names of Apache Kafka 3.9's controllers
// (ControllerMetadataMetrics, QuorumControllerMetrics) if they have an equivalent.
type migrationCollector struct{ status func() run.Status }

var (
	descWriteBehind = prometheus.NewDesc("kafka_controller_zk_write_behind_lag",
		"Number of metadata log records not yet written to ZooKeeper. Reported by the active controller during dual write.", nil, nil)
	descMigration = prometheus.NewDesc("kvorum_migration_state",
		"State of the ZooKeeper migration on this controller. The series for the current state has the value 1.", []string{"state"}, nil)
)

// Describe implements prometheus.Collector. It sends no descriptors, which makes this an unchecked collector.
func (migrationCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m migrationCollector) Collect(out chan<- prometheus.Metric) {
	s := m.status()
	if s.State == driver.DualWrite {
		out <- prometheus.MustNewConstMetric(descWriteBehind, prometheus.GaugeValue, float64(s.Lag))
	}
	out <- prometheus.MustNewConstMetric(descMigration, prometheus.GaugeValue, 1, s.State.String())
}
