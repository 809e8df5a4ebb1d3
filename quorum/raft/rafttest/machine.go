package rafttest

import (
	"bytes"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/quorum/raft"
	"kvorum/quorum/raft/rules"
)

// Machine is the replicated state machine in memory. It applies the rules of quorum/raft and tracks the end of a log that the caller stores.
type Machine struct {
	State raft.State

	end kafka.EpochOffset
}

// NewMachine returns a Machine with an empty log.
func NewMachine(base kafka.LeaderEpoch) *Machine { return &Machine{State: rules.First(base)} }

// End returns the log end offset.
func (m *Machine) End() kafka.Offset { return m.end.Offset }

// Apply applies the next command in log order. appended holds the batches that the command adds to the log, or nil, and shares no memory with the
// command.
func (m *Machine) Apply(c rules.Command) (o raft.Outcome, appended []byte) {
	d, err := rules.Apply(m.State, m.end, c)
	if err != nil {
		panic("rafttest: " + err.Error()) // only an unknown level fails, and no test uses one
	}
	m.State = d.State
	for v := range batch.All(d.Batches) {
		m.end = kafka.EpochOffset{Offset: v.EndOffset(), Epoch: v.Epoch()}
	}
	return raft.Outcome{Accepted: d.Accepted, Epoch: m.State.Epoch, Leader: m.State.Leader, End: m.end.Offset}, bytes.Clone(d.Batches)
}
