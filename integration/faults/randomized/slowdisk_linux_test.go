//go:build processes

package randomized

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestSlowDisksChangeNoLeaderAndNoISR runs records, offset commits and transactions on the reference cluster while every fsync takes longer. The load lasts
// for more acknowledgments than fit into the time after which a slow follower is removed or a stalled broker is demoted.
func TestSlowDisksChangeNoLeaderAndNoISR(t *testing.T) {
	for name, latencies := range map[string][numBrokers]string{
		"all slow": {"200ms", "200ms", "200ms"},
		"mixed":    {"2ms", "20ms", "200ms"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var journals []string
			for range numBrokers {
				journals = append(journals, t.TempDir())
			}
			s := startTestbed(t, testbedOptions{reference: true, idle: true, binary: cluster.PlantedBinary(t), wrap: func(host int) []string {
				return []string{"env", "KVORUM_POWERLOSS=" + journals[host], "KVORUM_FSYNC=" + latencies[host]}
			}})
			o := &outages{powerTestbed: &powerTestbed{testbed: s}}
			o.createTopics()
			o.awaitInSync()
			changes := func() (counts []int) {
				for _, message := range []string{"no longer the active controller", "fencing broker ", "demoting broker ", "removing a slow follower", "disk is stalled"} {
					counts = append(counts, o.countLogged(message))
				}
				return counts
			}
			logged, leaders := changes(), inSync(o.ctx, o.addresses[0])
			o.wide, o.counters = newWideTopic(s), newCounters(s)
			o.underLoad(o.writeRounds)
			if now := changes(); !slices.Equal(now, logged) {
				t.Errorf("the counts of resignations, fencings, demotions, ISR removals and stalls changed from %v to %v", logged, now)
			}
			if now := inSync(o.ctx, o.addresses[0]); now != leaders {
				t.Errorf("the leaders and their epochs changed from %s to %s", leaders, now)
			}
			o.wide.check()
			o.counters.checkCommits()
		})
	}
}

// slowRounds of writes take at least 8 s, because each waits for an fsync of 200 ms.
const slowRounds = 40

// writeRounds writes to a new topic with one leader on each broker, and waits for the acknowledgments of each round before the next.
func (o *outages) writeRounds() {
	const topic = "rounds"
	client := o.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	cluster.CreateTopic(o.ctx, o.t, kadm.NewClient(client), numBrokers, -1, nil, topic)
	ctx, cancel := context.WithTimeout(o.ctx, 5*recoveryTimeout)
	defer cancel()
	for range slowRounds {
		var records []*kgo.Record
		for partition := range int32(numBrokers) {
			records = append(records, &kgo.Record{Partition: partition})
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			o.t.Fatal(err)
		}
	}
}
