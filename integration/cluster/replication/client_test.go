package replication

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// waitTimeout limits each wait, and allows for a busy machine.
const waitTimeout = 3 * time.Minute

// await waits until check returns no error.
func await(ctx context.Context, t *testing.T, what string, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		err := check(ctx)
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("%s: timed out after %v: %v", what, waitTimeout, err)
		case <-time.After(50 * time.Millisecond): // poll interval
		}
	}
}

// newClient returns a client that notices leader changes quickly and does not wait long for a paused broker.
func newClient(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.MetadataMinAge(50 * time.Millisecond), kgo.RequestTimeoutOverhead(2 * time.Second),
		kgo.ProduceRequestTimeout(5 * time.Second), kgo.UnknownTopicRetries(-1)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// create creates a topic. It retries, because a stalled machine can lose a response or make a broker temporarily unavailable.
func create(ctx context.Context, t *testing.T, admin *kadm.Client, partitions int32, replicas int16, configs map[string]*string, name string) {
	t.Helper()
	await(ctx, t, "topic "+name+" to be created", func(ctx context.Context) error {
		_, err := admin.CreateTopic(ctx, partitions, replicas, configs, name)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
}

// deleteRecords deletes the records below the given offsets. When it returns, all in-sync replicas know the new log start offsets.
func deleteRecords(ctx context.Context, t *testing.T, admin *kadm.Client, to kadm.Offsets) {
	t.Helper()
	await(ctx, t, "records to be deleted", func(ctx context.Context) error {
		deleted, err := admin.DeleteRecords(ctx, to)
		return errors.Join(err, deleted.Error())
	})
}

// awaitISR waits until every partition of a topic has a leader and an ISR of the given size.
func awaitISR(ctx context.Context, t *testing.T, admin *kadm.Client, topic string, size int) {
	t.Helper()
	await(ctx, t, fmt.Sprintf("%d replicas of each partition of %s in sync", size, topic), func(ctx context.Context) error {
		topics, err := admin.ListTopics(ctx, topic)
		if err != nil {
			return err
		}
		var all error
		for _, p := range topics[topic].Partitions.Sorted() {
			if len(p.ISR) != size || p.Leader < 0 {
				all = errors.Join(all, fmt.Errorf("partition %d: leader %d, ISR %v of %v", p.Partition, p.Leader, p.ISR, p.Replicas))
			}
		}
		return errors.Join(all, topics[topic].Err)
	})
}
