package quorumrecovery

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
)

// Action is the action that a recovery request asks a broker to perform.
type Action string

// Recovery actions. The response to each one describes the broker's metadata state.
const (
	Look    Action = "look"
	Give    Action = "promise"
	Release Action = "release"
	Copy    Action = "copy" // write all of the broker's metadata to a snapshot
	Read    Action = "read" // read a snapshot chunk
	Ends    Action = "ends" // report the log ends of some partitions
)

// Changes reports whether the action changes the broker's behavior.
func (d Action) Changes() bool { return d == Give || d == Release }

// Request is a quorum recovery request to a broker.
type Request struct {
	Do       Action            `json:"do"`
	Recovery kafka.UUID        `json:"recovery,omitzero"`
	Epoch    kafka.LeaderEpoch `json:"epoch,omitempty"`
	// Snapshot is the snapshot to read, starting at Position.
	Snapshot kafka.EpochOffset `json:"snapshot,omitzero"`
	Position int64             `json:"position,omitempty"`
	// Logs lists the partitions whose log ends are requested.
	Logs []Logs `json:"logs,omitempty"`
}

// Logs identifies the logs of some partitions of a topic.
type Logs struct {
	Topic      kafka.TopicID       `json:"topic"`
	Partitions []kafka.PartitionID `json:"partitions"`
	// Ends is set in a response. It holds each log end offset with the epoch of the last record, or kafka.NoOffset if the broker has no usable log.
	Ends []kafka.EpochOffset `json:"ends,omitempty"`
}

// Response is a broker's response to a Request. It describes the broker's copy of the cluster metadata.
type Response struct {
	// End is the end of the broker's copy of the metadata log. Heard is the highest epoch that the broker has seen, or that a recovery that obtained its
	// promise may use.
	End   kafka.EpochOffset `json:"end"`
	Heard kafka.LeaderEpoch `json:"heard"`
	// History is the history of the copy. Release 0.10.0 does not report it.
	History historyid.History `json:"history,omitzero"`
	// SilentMs is the time since a controller last responded to the broker.
	SilentMs int64   `json:"silent_ms"`
	Promise  Promise `json:"promise"`
	// Snapshot is the broker's latest snapshot, which has Size bytes. If it ends where the log ends, it contains all of the broker's metadata.
	Snapshot kafka.EpochOffset `json:"snapshot"`
	Size     int64             `json:"size"`
	Logs     []Logs            `json:"logs,omitempty"`
}

// Complete reports whether the snapshot contains all of the broker's metadata.
func (a *Response) Complete() bool { return a.Size > 0 && a.Snapshot.Offset >= a.End.Offset }
