// Package replay turns committed batches of the metadata log into images, and
// images into what publishers act on.
//
// It stands between the log and everything that follows the cluster's state:
// batches and the image of a snapshot go in, and (changes, image) come out, for a
// controller as for a broker. Package loader has the files and the goroutine.
package replay

import (
	"fmt"
	"math"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

// Kind says where an image came from.
type Kind int8

// The kinds.
const (
	FromLog      Kind = iota // records of the log were added
	FromSnapshot             // everything was replaced, or is new to the publisher
)

// Manifest describes what led to an image.
type Manifest struct {
	Kind Kind
	// Batches and Bytes are those of the log that were read for it, transactions
	// that were aborted included.
	Batches int
	Bytes   int64
}

// Published is one step that publishers see. All of it is immutable.
type Published struct {
	// Changes lead to Image from what was published before.
	Changes  *image.Changes
	Image    *image.Image
	Manifest Manifest
}

// Snapshot is what a snapshot says.
type Snapshot struct {
	// Image is at the snapshot's last record.
	Image *image.Image
	// KRaftVersion and Voters are nil where the snapshot has none.
	KRaftVersion *record.KRaftVersion
	Voters       *record.KRaftVoters
}

// Observer is told of each control record of the log and of snapshots, in
// order, when its batch has been applied: the leader of an epoch, kraft.version,
// the voters, a snapshot's header. offset is its place in the log, or in the
// snapshot's own count.
type Observer func(offset kafka.Offset, epoch kafka.LeaderEpoch, c record.Control)

// Replayer is the state of a replay: the last image that was published, and
// what follows it that may not be published yet. It has one user at a time and
// reads no clock.
//
// A batch is applied whole or not at all. Records of a metadata transaction
// (KIP-868) are published at its end, together, or never if it is aborted.
type Replayer struct {
	observe Observer
	state
}

// state is copied to try batches.
type state struct {
	next      kafka.Offset // where the log goes on
	published *image.Image
	current   *image.Image
	pending   *image.Changes // from published to current; nil if they are one
	manifest  Manifest       // of pending

	inTransaction bool
	began         kafka.Offset // the open transaction's first offset
	before        *image.Image // current, before it
}

// New returns a Replayer that begins with an empty image at offset 0. observe
// may be nil.
func New(observe Observer) *Replayer {
	if observe == nil {
		observe = func(kafka.Offset, kafka.LeaderEpoch, record.Control) {}
	}
	empty := image.Empty()
	return &Replayer{observe: observe, state: state{published: empty, current: empty}}
}

// Image is the last image that was published.
func (r *Replayer) Image() *image.Image { return r.published }

// NextOffset is the offset of the batch that Feed expects.
func (r *Replayer) NextOffset() kafka.Offset { return r.next }

// InTransaction reports whether a metadata transaction is open, and where it
// began. While one is, the image stands still, and no snapshot may be taken of
// what is beyond it.
func (r *Replayer) InTransaction() (began kafka.Offset, open bool) {
	return r.began, r.inTransaction
}

// Feed applies whole committed batches that continue at NextOffset, and returns
// the steps to publish: mostly one, none while a transaction is open, more when
// one begins. A batch that lies before NextOffset is skipped.
//
// At an error the batches before the bad one have been applied and are in the
// steps, NextOffset is that batch's, and the same batch gives the same error
// again. Feed keeps nothing of batches.
func (r *Replayer) Feed(batches []byte) ([]Published, error) {
	var steps []Published
	// A bad batch spoils the delta that it shares with those before it. One by one they get as far as they can.
	for _, most := range []int{math.MaxInt, 1} {
		var err error
		for err == nil && len(batches) > 0 {
			batches, steps, err = r.feedRun(batches, most, steps)
		}
		if err != nil && most == 1 {
			return r.flush(steps), fmt.Errorf("replay the metadata log at offset %d: %w", r.next, err)
		}
	}
	return r.flush(steps), nil
}

// feedRun applies at most so many batches to a copy of the state and then takes the copy; it returns
// the batches that are left. A control batch ends the run, since the observer is told of it then.
func (r *Replayer) feedRun(batches []byte, most int, steps []Published) ([]byte, []Published, error) {
	w, rest := run{state: r.state}, batches
	for v, err := range batch.All(batches) {
		if err == nil {
			err = w.take(v)
		}
		if err != nil {
			return batches, steps, err
		}
		rest = rest[v.Size():]
		if most--; most == 0 || w.controls != nil {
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

// flush publishes what is pending, unless a transaction is open.
func (s *state) flush(steps []Published) []Published {
	if s.pending == nil || s.inTransaction {
		return steps
	}
	steps = append(steps, Published{Changes: s.pending, Image: s.current, Manifest: s.manifest})
	s.published, s.pending, s.manifest = s.current, nil, Manifest{}
	return steps
}

// Load replaces the state by that of a snapshot. The step's changes are in comparison
// with the last published image; what a transaction had not published is dropped. The
// observer is told of kraft.version and the voters.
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
