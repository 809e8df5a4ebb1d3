//go:build processes

package quorum

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// recordsTopic is written continuously. Each broker leads one of its partitions, with replication factor 3 and min.insync.replicas=2.
const recordsTopic = cluster.LoadTopic

// startLoad creates recordsTopic and starts the load, which stops when the test ends.
func (s *operator) startLoad(brokers []int32, addresses []string) *cluster.Load {
	s.t.Helper()
	client := cluster.NewLoadClient(s.t, kgo.SeedBrokers(addresses...), kgo.AllowIdempotentProduceCancellation())
	topic := cluster.TopicSpec{Name: recordsTopic, Configs: cluster.MinISR(2)}
	for i := range brokers {
		topic.Assignment = append(topic.Assignment, []int32{brokers[i], brokers[(i+1)%len(brokers)], brokers[(i+2)%len(brokers)]})
	}
	topic.CreateAt(s.ctx, s.t, addresses[0])
	return cluster.StartLoad(s.ctx, s.t, client, 10*time.Millisecond, 10*time.Second) // The pause keeps the load light, because all nodes share two cores.
}

// awaitProgress waits until an operation that started after since has been acknowledged.
func (s *operator) awaitProgress(what string, last *atomic.Int64, since time.Time) {
	s.t.Helper()
	s.WaitUntil(what, func() bool { return last.Load() > since.UnixNano() })
}
