package core

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// Event is an input to an Observer.
type Event interface{ observerEvent() }

// Started starts the Observer.
type Started struct{}

// Fetched is the result of a Fetch request to Address.
type Fetched struct {
	Address kafka.Endpoint
	Resp    *kmsg.FetchResponse
	Err     error // may be a *Superseded
}

// SnapshotFetched is the result of a FetchSnapshot request to Address.
type SnapshotFetched struct {
	Address kafka.Endpoint
	Resp    *kmsg.FetchSnapshotResponse
	Err     error // may be a *Superseded
}

// Superseded is the error of a request that was abandoned because another controller is reported to be the leader.
type Superseded struct{ By Leader }

func (s *Superseded) Error() string {
	return fmt.Sprintf("no response, and controller %d is now the leader in epoch %d", s.By.ID, s.By.Epoch)
}

// Stored reports that Effects.Store or Effects.Chunk has completed. The log ends at End (exclusive) and has been applied.
type Stored struct {
	End       kafka.Offset
	LastEpoch kafka.LeaderEpoch
}

// Tick reports that time has passed. Effects.WakeAtMs specifies when the next Tick is due.
type Tick struct{}

func (Started) observerEvent()         {}
func (Fetched) observerEvent()         {}
func (SnapshotFetched) observerEvent() {}
func (Stored) observerEvent()          {}
func (Tick) observerEvent()            {}

// Effects lists what the shell must do after a step. At most one of a request, a write and a wait is set.
type Effects struct {
	Address  kafka.Endpoint // destination of Fetch or Snapshot
	Peer     bool           // Address belongs to another broker
	Fetch    *kmsg.FetchRequest
	Snapshot *kmsg.FetchSnapshotRequest
	// Store holds complete, committed batches that continue the log. The shell must make them durable and apply them before it sends Stored.
	Store []byte
	Chunk *Chunk
	// WakeAtMs is the time at which the next Tick is due, or 0 if none is needed.
	WakeAtMs int64
	// Learned is a newly discovered leader, which the broker's other requests can use.
	Learned *Leader
	// CaughtUp is set once, when the log first catches up with the leader.
	CaughtUp bool
	Note     string // optional message to log
}

// Chunk is a snapshot chunk to store. If Last is true, the snapshot is complete and replaces the log.
type Chunk struct {
	ID       kafka.EpochOffset
	Position int64
	Bytes    []byte
	Last     bool
}
