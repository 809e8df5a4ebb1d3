package share

import (
	"context"
	"log/slog"
	"sync"

	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/replica"
	"kvorum/broker/share/core"
	"kvorum/config/configdef"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// Key identifies a share-partition.
type Key struct {
	Group     string
	Topic     kafka.TopicID
	Partition kafka.PartitionID
}

// Settings holds the current configs of a group.
type Settings struct {
	core.Rules
	// Isolation is the group's isolation level (share.isolation.level).
	Isolation replica.Isolation
	// Reset determines the start offset for a group that has no state for the partition (share.auto.offset.reset).
	Reset configdef.OffsetReset
}

// Config configures Shares.
type Config struct {
	Replicas  Replicas
	Persister Persister
	// DeadLetterWriter writes dead letters.
	DeadLetterWriter DeadLetterWriter
	Settings         func(group string) Settings
	// Mirrored reports whether a mirror has written a partition in or since a leader epoch. A mirror copies lost records again.
	Mirrored func(topic kafka.TopicID, partition kafka.PartitionID, since kafka.LeaderEpoch) bool
	Clock    clock.Clock
	Logger   *slog.Logger
}

// Replicas provides access to this broker's partitions (replica.Partitions).
type Replicas interface {
	Lookup(kafka.TopicPartition) (*replica.Partition, error)
	Fetch(context.Context, replica.FetchOptions, []replica.FetchPartition, []replica.FetchResult) []replica.FetchResult
}

// State is the state of a share-partition as stored by the share coordinator.
type State struct {
	core.Stored
	// Epoch is the state epoch. It increases when the group's offsets are reset, and writes with an older epoch are rejected.
	Epoch int32
	// Writer is the leader in whose log the progress was made.
	Writer sharestate.Writer
}

// Persister reads and writes state at the share coordinator. Its methods retry until they get a response or ctx is done. A returned error is a Kafka
// protocol error and means that an immediate retry is pointless.
type Persister interface {
	// Read returns the state to the leader with the given epoch and fences leaders with earlier epochs. A negative start offset means that the group's
	// configs determine where it starts.
	Read(context.Context, Key, kafka.LeaderEpoch) (State, error)
	// Write merges an update into the state. The caller must wait for one write to finish before starting the next.
	Write(context.Context, Key, kafka.LeaderEpoch, State) error
	// Reset replaces the state with a start offset, unless the state has a later epoch.
	Reset(ctx context.Context, k Key, stateEpoch int32, start kafka.Offset) error
}

// DeadLetterWriter writes records that could not be processed to the group's dead-letter topic. It retries for as long as a retry may succeed.
type DeadLetterWriter interface {
	WriteDeadLetter(context.Context, Key, kafka.TopicPartition, core.DeadLetter)
}

// Shares manages the share-partitions of this broker. It is safe for concurrent use.
type Shares struct {
	Config
	steady clock.Steady
	ctx    context.Context // parent context of all loops
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	counts Counts

	mu         sync.Mutex
	closed     bool
	partitions map[Key]*partition
	invalid    map[Key]invalidState
}

// New returns a Shares with no partitions. The caller must close it.
func New(c Config) *Shares {
	s := &Shares{Config: c, steady: clock.SteadyFrom(c.Clock.Now()), partitions: map[Key]*partition{}, invalid: map[Key]invalidState{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Close stops all loops and waits for them to exit.
func (s *Shares) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.cancel()
	s.tasks.Wait()
}

// nowMs returns the time used for acquisition lock expiry. It is not affected by wall clock jumps.
func (s *Shares) nowMs() int64 { return s.steady.Ms(s.Clock.Now()) }

// find returns the loop of a share-partition, or nil if there is none.
func (s *Shares) find(k Key) *partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.partitions[k]
}

// getOrStart returns the loop of a share-partition, starting one if necessary. It returns an error if this broker cannot serve the partition.
func (s *Shares) getOrStart(k Key, name kafka.TopicPartition) (*partition, error) {
	replica, err := s.Replicas.Lookup(name)
	if err != nil {
		return nil, err
	}
	epoch, leads := replica.LeaderEpoch()
	switch {
	case replica.TopicID() != k.Topic:
		return nil, errcode.UnknownTopicOrPartition.Err()
	case !leads:
		return nil, errcode.New(errcode.NotLeaderOrFollower, "this broker is not the leader of partition %s", name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.partitions[k]; p != nil && p.epoch >= epoch {
		return p, nil
	} else if p != nil {
		p.cancel(errNotLeader)
	}
	if s.closed {
		return nil, errNotLeader
	}
	p := newPartition(s, k, name, replica, epoch)
	s.partitions[k] = p
	s.tasks.Go(p.run)
	return p, nil
}

// forget removes a loop that has exited.
func (s *Shares) forget(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.partitions[p.Key] == p {
		delete(s.partitions, p.Key)
	}
}

var errNotLeader = errcode.New(errcode.NotLeaderOrFollower, "this broker is no longer the leader of the share-partition")

// Follow stops the loops of partitions that have a new leader epoch or have been deleted.
func (s *Shares) Follow(c *image.Changes) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.partitions) == 0 {
		return
	}
	led := map[partitionKey]kafka.LeaderEpoch{}
	for t := range c.Topics() {
		for p := range t.Partitions() {
			epoch := kafka.NoEpoch
			if p.New != nil {
				epoch = p.New.LeaderEpoch
			}
			led[partitionKey{t.Either().ID, p.ID}] = epoch
		}
	}
	for k, p := range s.partitions {
		if epoch, changed := led[partitionKey{k.Topic, k.Partition}]; changed && epoch != p.epoch {
			p.cancel(errNotLeader)
		}
	}
}

// Retire stops the loops of a group that has no sessions left on this broker, once their state is fully written.
func (s *Shares) Retire(group string) {
	s.counts.fetches.Delete(group)
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, p := range s.partitions {
		if k.Group == group {
			p.retire.Store(true)
			p.signal()
		}
	}
}
