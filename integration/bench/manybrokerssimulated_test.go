//go:build processes

package bench

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
)

// simulatedCluster is three real controllers with simulated kvorum brokers.
type simulatedCluster struct {
	controllers
	brokers []*broker.Broker
	configs []broker.Config
}

// start starts the simulated broker with the given index.
func (c *simulatedCluster) start(t *testing.T, i int) {
	t.Helper()
	b, err := broker.Start(t.Context(), c.configs[i])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	c.brokers[i] = b
}

func awaitUnfenced(t *testing.T, brokers ...*broker.Broker) {
	t.Helper()
	for _, b := range brokers {
		select {
		case <-b.Unfenced():
		case <-time.After(time.Minute):
			t.Fatalf("a simulated broker was not unfenced within a minute: %v", b.Err())
		}
	}
}

// logEnd returns the position at the end of the metadata log.
func (c *simulatedCluster) logEnd(t *testing.T) broker.Position {
	t.Helper()
	watch := client{addresses: c.Addresses}
	defer watch.close()
	state := watch.quorum(t)
	return broker.Position{Offset: state.HighWatermark, Epoch: state.LeaderEpoch}
}

// awaitFetched waits until the brokers have fetched everything that is committed now.
func (c *simulatedCluster) awaitFetched(t *testing.T, brokers []*broker.Broker) {
	t.Helper()
	end := c.logEnd(t).Offset
	err := cluster.Until(t.Context(), time.Minute, func(context.Context) error {
		for _, b := range brokers {
			if offset := b.Offset(); offset < end {
				return fmt.Errorf("a simulated broker has fetched up to offset %d of %d: %v", offset, end, b.Err())
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestManyBrokersSimulated measures the controllers of a cluster that is too large for real brokers on one machine.
func TestManyBrokersSimulated(t *testing.T) {
	size := sizeOf(t, clusterSize{brokers: 1000, racks: 5, topics: 100, partitionsPerTopic: 10_000})
	c := &simulatedCluster{controllers: controllers{kvorum, kvorum.format(t, cluster.Options{Size: 3})}, brokers: make([]*broker.Broker, size.brokers)}
	c.Start(t.Context(), t)
	for i, address := range loopback.Addresses(t, size.brokers) {
		c.configs = append(c.configs, broker.Config{
			ID: int32(1001 + i), ClusterID: c.ClusterID, Controllers: c.Addresses, Address: address, Rack: fmt.Sprint("rack-", i%size.racks), Kvorum: true,
		})
	}
	started := time.Now()
	for i := range c.brokers {
		c.start(t, i)
	}
	awaitUnfenced(t, c.brokers...)
	noteDuration(t, kvorum, fmt.Sprintf("Registration of %d brokers, until all are unfenced", size.brokers), time.Since(started))
	c.fill(t, size)
	noteIdleTotal(t, "Idle CPU usage of the three controllers", c.processes(), 10*time.Second)
	noteRSS(t, kvorum, "RSS of the active controller", c.processes()[c.Active(t.Context(), t)])
	noteSerialCreation(t, c.Addresses, c.processes())
	witness := c.addRealBroker(t)
	c.replaceBroker(t, witness)
	noteDuration(t, kvorum, "Active controller killed, until a topic is created", kill(t, c.Quorum))
	c.awaitFetched(t, c.brokers)
	fenced := 0
	for _, b := range c.loseRack(t, size, witness) {
		if b.WasFenced() {
			fenced++
		}
	}
	note(t, kvorum, "Running brokers that were fenced during the benchmark", 0, fmt.Sprint(fenced))
}

// fill creates the partitions. The brokers skip these records, because a copy for each would only measure the loopback interface.
func (c *simulatedCluster) fill(t *testing.T, size clusterSize) {
	t.Helper()
	started := time.Now()
	for _, b := range c.brokers {
		b.SkipRecords()
	}
	for range size.topics {
		size.create(t, c.Addresses)
	}
	noteDuration(t, kvorum, fmt.Sprintf("Creation of %d partitions in %d topics, which the brokers do not fetch", size.partitions(), size.topics),
		time.Since(started))
	end := c.logEnd(t)
	for _, b := range c.brokers {
		b.ResumeAt(end)
	}
	c.awaitFetched(t, c.brokers)
}

// addRealBroker starts a real broker, whose metadata shows when other brokers are fenced.
func (c *simulatedCluster) addRealBroker(t *testing.T) *cluster.Node {
	t.Helper()
	witness := c.FormatKvorumBrokers(t.Context(), t, 1, nil)[0]
	started := time.Now()
	witness.Start(t)
	awaitBrokers(t, witness.Client, len(c.brokers)+1)
	noteDuration(t, kvorum, "Start of a new real broker, until it serves the metadata", time.Since(started))
	noteRSS(t, kvorum, "RSS of that broker, which has no replicas", witness)
	return witness
}

// replaceBroker kills the first simulated broker and starts it again.
func (c *simulatedCluster) replaceBroker(t *testing.T, witness *cluster.Node) {
	t.Helper()
	started := time.Now()
	c.brokers[0].Close()
	awaitBrokers(t, witness.Client, len(c.brokers))
	c.awaitFetched(t, c.brokers[1:])
	noteDuration(t, kvorum, "Broker killed, until all brokers have fetched the new leaders", time.Since(started))

	c.configs[0].From = c.logEnd(t)
	started = time.Now()
	c.start(t, 0)
	awaitUnfenced(t, c.brokers[0])
	noteDuration(t, kvorum, "Registration of that broker, until it is unfenced", time.Since(started))
}

// loseRack kills the simulated brokers of the last rack, and returns the others. The others skip the resulting records, as in fill.
func (c *simulatedCluster) loseRack(t *testing.T, size clusterSize, witness *cluster.Node) (left []*broker.Broker) {
	t.Helper()
	started := time.Now()
	var closing sync.WaitGroup
	for i, b := range c.brokers {
		if i%size.racks == size.racks-1 {
			closing.Go(b.Close)
		} else {
			b.SkipRecords()
			left = append(left, b)
		}
	}
	closing.Wait()
	awaitBrokers(t, witness.Client, len(left)+1)
	row := fmt.Sprintf("A rack of %d brokers killed, until the real broker has the new leaders; the others do not fetch", len(c.brokers)-len(left))
	noteDuration(t, kvorum, row, time.Since(started))
	witness.Kill()
	return left
}
