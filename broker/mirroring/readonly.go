package mirroring

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

func (s *snapshot) readOnly(id kafka.TopicID) bool {
	t, mirrored := s.Topics[id]
	return mirrored && t.Phase != mirror.Promoted
}

// CheckWritable returns a protocol error if a topic is a mirror topic that has not been promoted. During the promotion the error is retriable, because
// brokers learn of its end at slightly different times.
func (s *Service) CheckWritable(id kafka.TopicID) error {
	latest := s.prepared.Load()
	if !latest.readOnly(id) { // The replicas must have started the leader epochs of the producer resets.
		latest = s.applied.Load()
	}
	if !latest.readOnly(id) {
		return nil
	}
	t := latest.Topics[id]
	if t.Phase == mirror.Sealing {
		return &ReadOnlyError{errcode.New(errcode.NotEnoughReplicas, "the topic is read-only until its promotion from mirror %s has completed", t.Mirror), false}
	}
	return &ReadOnlyError{
		errcode.New(errcode.PolicyViolation, "the topic is read-only because mirror %s copies it from another cluster; "+
			"produce to that cluster, or run `kvorum mirror promote %s`", t.Mirror, t.Mirror),
		latest.Mirrors[t.Mirror].Unstarted || t.Unstarted,
	}
}

// ReadOnlyError is the error for a write to a mirror topic.
type ReadOnlyError struct {
	cause *errcode.Error
	// Draining is true if the topic has been paused since its adoption. The topic may then be the source of a planned reversal, which waits for
	// its open transactions to end. Their markers must still be appended.
	Draining bool
}

func (e *ReadOnlyError) Error() string { return e.cause.Error() }

// Unwrap returns the protocol error.
func (e *ReadOnlyError) Unwrap() error { return e.cause }
