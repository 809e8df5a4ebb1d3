package broker

import (
	"fmt"
	"time"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// backupMetrics are exported only by a broker that uploads backups.
var backupMetrics = []metric[backup.Stats]{
	gauge("kvorum_remote_backup_age_seconds", "Time since the start of the broker's last successful backup to the bucket.",
		func(s backup.Stats) float64 { return s.Age.Seconds() }),
	counter("kvorum_remote_backup_failures_total", "Backups to the bucket that failed.", func(s backup.Stats) int64 { return s.Failures }),
}

// newBackup returns the service that backs up the cluster to the bucket, or nil if backups are disabled. segments are the options of remote segments.
func (b *Broker) newBackup(segments object.Options) (*backup.Service, error) {
	own := b.cfg.Node.Broker.Backup
	if own.Interval == 0 {
		return nil, nil
	}
	cfg := backup.Config{
		Store: b.bucket, Prefix: segments.Prefix, ClusterID: b.cfg.ClusterID, Self: kafka.BrokerID(b.cfg.Node.ID), Interval: own.Interval,
		DataKey: segments.Keys[segments.KeyID], Image: b.visible.Load, Led: b.ledPartitions, Logger: b.logger.With("component", "backup"),
		ConfirmLocation: b.remote.ConfirmLocation, Throttle: b.remote.ChargeCopyQuota,
		// The replicas are created later, because they depend on tiered storage.
		ConfirmedAt: func() time.Time { return b.replicas.ConfirmedAt() },
		TopicConfig: func(topic string) storage.LogConfig { return b.replicas.TopicConfig(topic) },
	}
	switch {
	case own.PublicKeyFile != "":
		var err error
		if cfg.SecretsKey, err = backup.ReadPublicKey(own.PublicKeyFile); err != nil {
			return nil, fmt.Errorf("kvorum.remote.backup.public.key.file: %w", err)
		}
	case cfg.DataKey != nil:
		cfg.SecretsKey = &cfg.DataKey.PublicKey
	}
	return backup.New(cfg), nil
}

// ledPartitions returns the open partitions that the broker leads.
func (b *Broker) ledPartitions() (led []backup.Led) {
	for _, p := range b.replicas.Hosted() {
		if epoch, leads := p.LeaderEpoch(); leads && p.Log() != nil {
			led = append(led, backup.Led{Log: p.Log(), Epoch: epoch, Committed: func() (kafka.Offset, error) { return p.CommittedUpTo(epoch) }})
		}
	}
	return led
}

func (b *Broker) backupProblems() []problem.Problem {
	if b.backup == nil {
		return nil
	}
	return b.backup.Problems()
}
