package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/ownership"
	"kvorum/broker/storage"
	"kvorum/broker/storage/sidecar"
	"kvorum/config"
	"kvorum/internal/kafka"
)

// backupMetrics are exported only by a broker that uploads backups.
var backupMetrics = []metric[backup.Stats]{
	gauge("kvorum_remote_backup_age_seconds", "Time since the start of the broker's last successful backup to the bucket.",
		func(s backup.Stats) float64 { return known(s.Age.Seconds(), min(s.MetadataRounds, s.LogRounds) > 0) }),
	counter("kvorum_remote_backup_failures_total", "Backups to the bucket that failed.", func(s backup.Stats) int64 { return s.Failures }),
}

// openBucket returns the bucket behind the gate that keeps this cluster from changing another cluster's objects.
func (b *Broker) openBucket(location config.RemoteStore, objects object.Options) (*ownership.Gate, error) {
	_, err := os.Stat(filepath.Join(b.cfg.Node.MetadataLogDir, sidecar.Restored.Name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	restored := err == nil
	store, err := bucket.Open(location)
	if err != nil {
		return nil, err
	}
	inherited := b.catalogs.NewSearch(func(p core.Partition, s core.Segment) bool { return ownership.IsInherited(objects, p, s) })
	return ownership.New(ownership.Config{
		Store: store, Cluster: format.Cluster{ID: b.cfg.ClusterID, Prefix: location.Prefix}, Image: b.visible.Load, RestoredNode: restored,
		Finalized: func() bool { return config.RemoteTuningOf(b.layers.Load().Running()).DeleteInherited }, Logger: b.logger.With("component", "remote"),
		Inherited: inherited.Find,
	}), nil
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
		ConfirmImage: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, b.cfg.Node.Broker.SessionTimeout)
			defer cancel()
			_, err := b.confirmMetadata(ctx)
			return err
		},
		Unencrypted: func() config.Choice { return config.RemoteTuningOf(b.layers.Load().Running()).UnencryptedBackup },
		Purged:      b.dirs.Retained.Erasing,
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

// recordsDeleted makes the backup report the new log start offset of a topic, if a restore would use its records.
func (b *Broker) recordsDeleted(topic string) {
	if b.backup == nil {
		return
	}
	if c := b.replicas.TopicConfig(topic); c.Tiered || c.Compact {
		b.backup.Hasten()
	}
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
