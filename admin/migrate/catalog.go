package migrate

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/internal/kafka"
	"kvorum/migration"
)

// queryCatalog returns the configs of __remote_log_metadata, and the partitions from which records were deleted.
func queryCatalog(ctx context.Context, adm *kadm.Client) migration.CatalogFacts {
	all, err := adm.DescribeTopicConfigs(ctx, kafka.RemoteMetadataTopic)
	if err != nil {
		return migration.CatalogFacts{Err: err}
	}
	topic, err := all.On(kafka.RemoteMetadataTopic, func(r *kadm.ResourceConfig) error { return r.Err })
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return migration.CatalogFacts{}
	} else if err != nil {
		return migration.CatalogFacts{Err: err}
	}
	starts, err := adm.ListStartOffsets(ctx, kafka.RemoteMetadataTopic)
	if err = errors.Join(err, starts.Error()); err != nil {
		return migration.CatalogFacts{Err: err}
	}
	f := migration.CatalogFacts{Configs: map[string]string{}}
	for _, c := range topic.Configs {
		f.Configs[c.Key] = c.MaybeValue()
	}
	for partition, start := range starts[kafka.RemoteMetadataTopic] {
		if start.Offset > 0 {
			f.Trimmed = append(f.Trimmed, partition)
		}
	}
	slices.Sort(f.Trimmed)
	return f
}
