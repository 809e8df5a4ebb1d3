//go:build processes

package bench

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/process"
)

// nodeProperties are the broker configs of both implementations. The short deletion delay frees the disk space of a round soon after it ends. The
// internal topics have as many partitions as the test kit gives to Apache Kafka.
var nodeProperties = map[string]string{
	"log.segment.delete.delay.ms": "1000", "transaction.state.log.num.partitions": "4", "offsets.topic.num.partitions": "4",
}

// propertiesOf returns nodeProperties for a kvorum binary. For this tree's binary it disables the retention of deleted topics, which Apache Kafka
// does not have. A binary of another commit may not know that config.
func propertiesOf(t *testing.T, binary string) map[string]string {
	properties := maps.Clone(nodeProperties)
	if binary == cluster.Binary(t) {
		properties["kvorum.topic.restore.window.ms"] = "0"
	}
	return properties
}

// availableSides returns both implementations, or only kvorum if Apache Kafka cannot run here.
func availableSides(t *testing.T) []side {
	sides := []side{kvorum}
	t.Run("peer", func(t *testing.T) {
		requireApache(t)
		sides = append(sides, apache)
	})
	return sides
}

// produceFirst produces one record to an auto-created topic on a single node, retrying until the node is ready.
func produceFirst(ctx context.Context, bootstrap string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 2 * time.Millisecond }),
		kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(ctx, &kgo.Record{Topic: "first", Value: []byte("record")}).FirstErr()
}

// adminOf returns an admin client, which the caller must close.
func adminOf(t *testing.T, bootstrap string) *kadm.Client {
	t.Helper()
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	return admin
}

func createOn(t *testing.T, bootstrap, topic string, partitions int32, replicas int16) {
	t.Helper()
	createWith(t, bootstrap, topic, partitions, replicas, nil)
}

// createWith creates a topic with the given topic configs.
func createWith(t *testing.T, bootstrap, topic string, partitions int32, replicas int16, configs map[string]*string) {
	t.Helper()
	admin := adminOf(t, bootstrap)
	defer admin.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// The name is unique, so TOPIC_ALREADY_EXISTS means that the response to an earlier attempt was lost in an election.
	_, err := admin.CreateTopic(ctx, partitions, replicas, configs, topic)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		t.Fatal(err)
	}
}

// randomBytes returns n incompressible bytes, which are the same in every run.
func randomBytes(n int) []byte {
	var seed [32]byte
	value := make([]byte, n)
	if _, err := rand.NewChaCha8(seed).Read(value); err != nil {
		panic(err)
	}
	return value
}

// writeEach writes one record to every partition.
func writeEach(t *testing.T, bootstrap, topic string, partitions int, options ...kgo.Opt) {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100 * time.Millisecond)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var records []*kgo.Record
	for p := range partitions {
		records = append(records, &kgo.Record{Partition: int32(p), Value: bytes.Repeat([]byte{'v'}, 100)})
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// running is a node with a process.
type running interface{ Process() *process.Process }
