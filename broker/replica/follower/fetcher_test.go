package follower

import (
	"log/slog"
	"sync"
	"testing"

	"kvorum/internal/kafka"
)

// numbered is a replica that has only a name.
type numbered struct {
	Replica
	id kafka.PartitionID
}

func (n numbered) Name() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: "t", Partition: n.id}
}
func (n numbered) TopicID() kafka.TopicID { return kafka.UUID{9} }

// TestPostConcurrentWithReceive checks that no change is lost if it is posted while the loop receives earlier ones. It is most useful under the race
// detector.
func TestPostConcurrentWithReceive(t *testing.T) {
	f := newFetcher(NewFetchers(&Client{Log: slog.New(slog.DiscardHandler)}, nil), fetcherKey{})
	const posts = 1000
	var posting sync.WaitGroup
	posting.Go(func() {
		for i := range posts {
			f.post(numbered{id: kafka.PartitionID(i)}, startFetching)
		}
	})
	for len(f.states) < posts && !t.Failed() {
		f.receive()
	}
	posting.Wait()
}
