//go:build processes

package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestCommitsFirstWriteAfterFailover compares six nodes with the baseline: the time from the kill of a broker until
// each of its empty partitions has acknowledged a record. Each measurement needs a new cluster. The test fails on a statistically significant increase.
func TestCommitsFirstWriteAfterFailover(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	binaries := map[string]string{"before": baselineBinary(t), "now": cluster.Binary(t)}
	seconds, writing := map[string][]float64{}, map[string][]float64{}
	alternate(sizes.pairs, "now", "before", func(pair int, which string) {
		t.Run(fmt.Sprint(which, " ", pair), func(t *testing.T) {
			syncDisks() // The removal of the previous cluster would delay the fsyncs.
			c := formatSixOf(t, binaries[which])
			c.start(t)
			for _, topic := range createInTenTopics(t, c, sizes.replicatedPartitions) {
				c.awaitISR(t, topic)
			}
			led, killed := failOverLastBroker(t, c)
			elected := time.Since(killed)
			writeTo(t, c, led)
			took := time.Since(killed)
			seconds[which], writing[which] = append(seconds[which], took.Seconds()), append(writing[which], (took-elected).Seconds())
			t.Logf("%d partitions: new leaders after %v, records acknowledged after %v", len(led), elected.Round(time.Millisecond), took.Round(time.Millisecond))
		})
	})
	if !t.Failed() {
		compareTimes(t, "broker killed, until each partition has acknowledged a record", seconds["now"], seconds["before"])
		compareTimes(t, "the part of that after the elections", writing["now"], writing["before"])
	}
}

// TestCommitsFirstWriteToNewTopic compares the time from the creation of a topic with replication factor 3 until each partition has acknowledged a record.
// The test fails on a statistically significant increase.
func TestCommitsFirstWriteToNewTopic(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	clusters := map[string]*testCluster{"before": formatSixOf(t, baselineBinary(t)), "now": formatSixOf(t, cluster.Binary(t))}
	for _, c := range clusters {
		c.start(t)
	}
	for _, n := range []int{sizes.replicatedPartitions / 300, sizes.replicatedPartitions / 30} {
		seconds := map[string][]float64{}
		alternate(sizes.pairs, "now", "before", func(pair int, which string) {
			c, topic := clusters[which], fmt.Sprintf("new-%d-%d", n, pair)
			partitions := make([]kadm.Partition, n)
			for i := range partitions {
				partitions[i] = kadm.Partition{Topic: topic, Partition: int32(i)}
			}
			syncDisks()
			started := time.Now()
			createOn(t, c.clients[0], topic, int32(n), 3)
			writeTo(t, c, partitions)
			seconds[which] = append(seconds[which], time.Since(started).Seconds())
		})
		compareTimes(t, fmt.Sprintf("creation of %d partitions until each has acknowledged a record", n), seconds["now"], seconds["before"])
	}
}
