package core

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// Event is what can happen to an Observer.
type Event interface{ observerEvent() }

// Started begins it.
type Started struct{}

// Fetched is the answer of Address to a Fetch.
type Fetched struct {
	Address kafka.Endpoint
	Resp    *kmsg.FetchResponse
	Err     error // may be a *Succeeded
}

// SnapshotFetched is the answer of Address to a FetchSnapshot.
type SnapshotFetched struct {
	Address kafka.Endpoint
	Resp    *kmsg.FetchSnapshotResponse
	Err     error // may be a *Succeeded
}

// Succeeded is why a request was given up: another controller is said to lead.
type Succeeded struct{ By Leader }

func (s *Succeeded) Error() string {
	return fmt.Sprintf("it has not answered, and controller %d leads in epoch %d", s.By.ID, s.By.Epoch)
}

// Stored says that Effects.Store or Effects.Chunk is done: the log ends at End (exclusive)
// and is acted upon.
type Stored struct {
	End       kafka.Offset
	LastEpoch kafka.LeaderEpoch
}

// Tick says that time has passed; Effects.WakeAtMs tells when it is due.
type Tick struct{}

func (Started) observerEvent()         {}
func (Fetched) observerEvent()         {}
func (SnapshotFetched) observerEvent() {}
func (Stored) observerEvent()          {}
func (Tick) observerEvent()            {}

// Effects is what the shell has to do after a step: at most one of a request,
// a write and a wait.
type Effects struct {
	Address  kafka.Endpoint // of Fetch or Snapshot
	Peer     bool           // it is another broker's
	Fetch    *kmsg.FetchRequest
	Snapshot *kmsg.FetchSnapshotRequest
	// Store is whole committed batches that follow the log, to be durable and acted
	// upon before Stored.
	Store []byte
	Chunk *Chunk
	// WakeAtMs is when a Tick is wanted, 0 for never.
	WakeAtMs int64
	// Learned is a new leader, for the broker's other requests.
	Learned *Leader
	// CaughtUp is set once, when the log has been as long as the leader's.
	CaughtUp bool
	Note     string // for the log; often empty
}

// Chunk is a piece of a snapshot to keep. With Last the snapshot is whole and
// replaces the log.
type Chunk struct {
	ID       kafka.EpochOffset
	Position int64
	Bytes    []byte
	Last     bool
}
