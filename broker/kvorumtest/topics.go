package kvorumtest

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Topic describes a topic to create when the cluster starts. Pass it to Topics.
type Topic struct {
	Name string
	// Partitions is the number of partitions, and Replicas is the replication factor. Leave them 0 to use the cluster's defaults: one
	// partition, with a replica on each of up to three brokers.
	Partitions, Replicas int
	Configs              map[string]string
	// Records are produced in order. Each record goes to the partition in its Partition field, which is 0 unless you set it.
	Records []*kgo.Record
}

// Topics creates the given topics and produces their records before Start, StartCluster or New returns.
func Topics(topics ...Topic) Option {
	return func(o *options) { o.topics = append(o.topics, topics...) }
}

// seed creates the initial topics and produces their records.
func (c *Cluster) seed(ctx context.Context) error {
	if len(c.options.topics) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	var records []*kgo.Record
	for _, t := range c.options.topics {
		if err := t.create(ctx, admin); err != nil {
			return err
		}
		for _, r := range t.Records {
			record := *r // copy, because the client modifies the record and other clusters may use the same Topic
			record.Topic = t.Name
			records = append(records, &record)
		}
	}
	for _, written := range client.ProduceSync(ctx, records...) {
		if written.Err != nil {
			return fmt.Errorf("write a record to partition %d of topic %q: %w", written.Record.Partition, written.Record.Topic, written.Err)
		}
	}
	return nil
}

func (t *Topic) create(ctx context.Context, admin *kadm.Client) error {
	configs := map[string]*string{}
	for key, value := range t.Configs {
		configs[key] = &value
	}
	resp, err := admin.CreateTopic(ctx, int32(cmp.Or(t.Partitions, -1)), int16(cmp.Or(t.Replicas, -1)), configs, t.Name) // -1 selects the broker's default.
	switch {
	case err == nil:
		return nil
	case resp.ErrMessage != "":
		return fmt.Errorf("create topic %q: %s (%w)", t.Name, resp.ErrMessage, err)
	default:
		return fmt.Errorf("create topic %q: %w", t.Name, err)
	}
}
