// Package replay turns committed batches of the metadata log into metadata images and the changes that publishers act on.
//
// It sits between the log and every component that follows the cluster's metadata, on controllers and brokers alike. Its inputs are batches and
// snapshot images, and its outputs are (changes, image) pairs. File I/O and the goroutine are in package loader.
//
//kvorum:pure
package replay

import (
	"fmt"
	"math"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

// Kind is the source of an image.
type Kind int8

// The sources of an image.
const (
	FromLog      Kind = iota // log records were applied
	FromSnapshot             // the whole state was replaced, or is new to the publisher
)

// Manifest describes how an image was produced.
type Manifest struct {
	Kind Kind
	// Batches and Bytes count the log data that was read for the image, including aborted transactions.
	Batches int
	Bytes   int64
}

// Published is one update for publishers. All of its fields are immutable.
type Published struct {
	// Changes leads from the previously published image to Image.
	Changes  *image.Changes
	Image    *image.Image
	Manifest Manifest
}

// Snapshot is the contents of a snapshot.
type Snapshot struct {
	// Image is positioned at the last log record that the snapshot covers.
	Image *image.Image
	// KRaftVersion and Voters are nil if the snapshot does not contain them.
	KRaftVersion *record.KRaftVersion
	Voters       *record.KRaftVoters
}

// Observer is called for control records, in order, after their batch has been applied. It receives every control record in the log (leader changes,
// kraft.version and voters), and the kraft.version and voters of a loaded snapshot. offset is the record's offset in the log, or within the snapshot
// file.
type Observer func(offset kafka.Offset, epoch kafka.LeaderEpoch, c record.Control)

// Replayer holds the state of a log replay: the last published image, and later changes that cannot be published yet. It is not safe for concurrent
// use and reads no clock.
//
// Each batch is applied atomically. The records of a metadata transaction (KIP-868) are published together when it ends, or never if it is aborted.
type Replayer struct {
	observe Observer
	state
}

// state is copied so that batches can be applied tentatively.
type state struct {
	next      kafka.Offset // next offset to replay
	published *image.Image
	current   *image.Image
	pending   *image.Changes // changes from published to current; nil if they are the same
	manifest  Manifest       // describes pending

	inTransaction bool
	began         kafka.Offset // the open transaction's first offset
	before        *image.Image // value of current before the open transaction
}

// New returns a Replayer that starts with an empty image at offset 0. observe may be nil.
func New(observe Observer) *Replayer {
	if observe == nil {
		observe = func(kafka.Offset, kafka.LeaderEpoch, record.Control) {}
	}
	empty := image.Empty()
	return &Replayer{observe: observe, state: state{published: empty, current: empty}}
}

// Image returns the last published image.
func (r *Replayer) Image() *image.Image { return r.published }

// NextOffset returns the base offset of the batch that Feed expects next.
func (r *Replayer) NextOffset() kafka.Offset { return r.next }

// InTransaction reports whether a metadata transaction is open, and the offset at which it began. While it is open, the published image does not
// advance, and no snapshot may include later records.
func (r *Replayer) InTransaction() (began kafka.Offset, open bool) {
	return r.began, r.inTransaction
}

// Feed applies whole committed batches starting at NextOffset, skipping any that lie before it, and returns the steps to publish. There is usually
// one step, none while a transaction is open, and an additional one when a transaction begins.
//
// On error, the batches before the failing one have been applied and are included in the steps. NextOffset is the failing batch's base offset, and
// feeding that batch again returns the same error. Feed does not retain batches.
func (r *Replayer) Feed(batches []byte) ([]Published, error) {
	var steps []Published
	// A bad batch invalidates the delta that it shares with the preceding batches. After an error, retry one batch at a time to apply as many as
	// possible.
	for _, limit := range []int{math.MaxInt, 1} {
		var err error
		for err == nil && len(batches) > 0 {
			batches, steps, err = r.feedRun(batches, limit, steps)
		}
		if err != nil && limit == 1 {
			return r.flush(steps), fmt.Errorf("replay the metadata log at offset %d: %w", r.next, err)
		}
	}
	return r.flush(steps), nil
}

// feedRun applies up to limit batches to a copy of the state, commits the copy if all succeed, and returns the remaining batches. A control batch
// ends the run, so that the observer is called at that point.
func (r *Replayer) feedRun(batches []byte, limit int, steps []Published) ([]byte, []Published, error) {
	w, rest := run{state: r.state}, batches
	for v, err := range batch.All(batches) {
		if err == nil {
			err = w.applyBatch(v)
		}
		if err != nil {
			return batches, steps, err
		}
		rest = rest[v.Size():]
		if limit--; limit == 0 || w.controls != nil {
			break
		}
	}
	w.end()
	r.state = w.state
	for i, c := range w.controls {
		r.observe(w.next-kafka.Offset(len(w.controls)-i), w.at.Epoch, c)
	}
	return rest, append(steps, w.steps...), nil
}

// flush publishes the pending changes, unless a transaction is open.
func (s *state) flush(steps []Published) []Published {
	if s.pending == nil || s.inTransaction {
		return steps
	}
	steps = append(steps, Published{Changes: s.pending, Image: s.current, Manifest: s.manifest})
	s.published, s.pending, s.manifest = s.current, nil, Manifest{}
	return steps
}

// Load replaces the state with a snapshot. The returned changes are relative to the last published image, and the unpublished records of an open
// transaction are discarded. The observer is called with the snapshot's kraft.version and voters.
func (r *Replayer) Load(s Snapshot) Published {
	step := Published{Changes: image.Diff(r.published, s.Image), Image: s.Image, Manifest: Manifest{Kind: FromSnapshot}}
	r.state = state{next: s.Image.At().Offset + 1, published: s.Image, current: s.Image}
	epoch := s.Image.At().Epoch
	if s.KRaftVersion != nil {
		r.observe(1, epoch, s.KRaftVersion)
	}
	if s.Voters != nil {
		r.observe(2, epoch, s.Voters)
	}
	return step
}
