package reader

import (
	"context"
	"fmt"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// DamagedStateError means that a retry cannot read the state at the end of the remote segment that starts at offset Start.
type DamagedStateError struct {
	Start kafka.Offset
	cause error
}

func (e *DamagedStateError) Error() string { return e.cause.Error() }
func (e *DamagedStateError) Unwrap() error { return e.cause }

// Bootstrap returns a segment that holds the record with the given leader epoch and offset, and the state with which a follower continues after that
// segment. The caller sets LogStart, and must not modify the slices. If the segment's objects are corrupt or missing, the error is a
// *DamagedStateError.
func (r *Reader) Bootstrap(ctx context.Context, p core.Partition, epoch kafka.LeaderEpoch, offset kafka.Offset) (core.Segment, storage.RemoteStart, error) {
	var chosen core.Segment
	var start storage.RemoteStart
	err := r.blocking(ctx, p, core.Log{}, func(t *task) (err error) {
		var candidates []core.Segment
		r.config.Catalogs.View(p, func(c *core.Catalog) { candidates = c.StartingPoints(epoch, offset) })
		if len(candidates) == 0 {
			return fmt.Errorf("%w in leader epoch %d", t.notInCatalog(offset), epoch)
		}
		chosen, err = firstUsable(t, candidates, func(s core.Segment) (err error) {
			start, err = t.stateAfter(s)
			return err
		})
		if object.Unusable(err) {
			return &DamagedStateError{Start: candidates[0].Start, cause: err}
		}
		return err
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := r.countsOf(p.Topic)
	counts.BootstrapRequests++
	if err != nil {
		counts.BootstrapErrors++
		return core.Segment{}, storage.RemoteStart{}, err
	}
	return chosen, start, nil
}

// LeaderEpochs returns the leader epoch checkpoint that was uploaded with a segment. The caller must not modify it.
func (r *Reader) LeaderEpochs(ctx context.Context, p core.Partition, in core.Segment) (epochs []byte, err error) {
	err = r.blocking(ctx, p, core.Log{}, func(t *task) error {
		s, err := t.open(in)
		if err == nil {
			epochs, err = getIndex[[]byte](t, s, object.LeaderEpochIndex)
		}
		return err
	})
	return epochs, err
}

func (t *task) stateAfter(in core.Segment) (storage.RemoteStart, error) {
	s, err := t.open(in)
	if err != nil {
		return storage.RemoteStart{}, err
	}
	state, err := getIndex[*snapshot](t, s, object.ProducerSnapshot, object.LeaderEpochIndex)
	if err != nil {
		return storage.RemoteStart{}, err
	}
	epochs, err := getIndex[[]byte](t, s, object.LeaderEpochIndex)
	return storage.RemoteStart{End: s.Last + 1, LeaderEpochs: epochs, ProducerSnapshot: state.data}, err
}
