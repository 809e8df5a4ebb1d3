//go:build processes

package replication

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// quick makes a client notice leader changes quickly, and not wait long for a paused broker.
var quick = []kgo.Opt{
	kgo.MetadataMinAge(50 * time.Millisecond), kgo.RequestTimeoutOverhead(2 * time.Second), kgo.ProduceRequestTimeout(5 * time.Second),
	kgo.UnknownTopicRetries(-1),
}

// newClient returns a client with the quick options.
func newClient(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	return cluster.NewClient(t, slices.Concat(quick, options)...)
}

// startCluster starts controllers with the first properties and brokers with the second. Its clients have the quick options.
func startCluster(ctx context.Context, t *testing.T, controllers int, ofControllers map[string]string, brokers int,
	ofBrokers map[string]string) *cluster.Deployment {
	t.Helper()
	d := cluster.StartSeparate(ctx, t, cluster.Options{Size: controllers, Properties: ofControllers}, brokers, ofBrokers)
	d.Options = quick
	return d
}

// createReplicated creates a topic with replication factor 3 and min.insync.replicas=2, and waits until all replicas are in sync.
func createReplicated(ctx context.Context, t *testing.T, admin *kadm.Client, topic string, partitions int32) {
	t.Helper()
	cluster.CreateTopic(ctx, t, admin, partitions, 3, cluster.MinISR(2), topic)
	cluster.AwaitISR(ctx, t, admin, topic, 3)
}

// deleteRecords deletes the records below the given offsets. When it returns, all in-sync replicas know the new log start offsets.
func deleteRecords(ctx context.Context, t *testing.T, admin *kadm.Client, to kadm.Offsets) {
	t.Helper()
	cluster.Eventually(ctx, t, "records to be deleted", func(ctx context.Context) error {
		deleted, err := admin.DeleteRecords(ctx, to)
		return errors.Join(err, deleted.Error())
	})
}
