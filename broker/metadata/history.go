package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/batch"
	"kvorum/snapshot"
)

// readHistory finds the history of the stored log, from a snapshot within the log and the batches after it. It continues past a snapshot without an ID,
// because an Apache Kafka broker that has run on this directory omits the ID from its snapshots.
func (f *Fetcher) readHistory() error {
	var own historyid.Copy
	start, end := f.store.LogStart(), f.store.EndOffset()
	for _, info := range f.snapshots.List() {
		if start == 0 || !own.History.ID.IsZero() || info.ID.Offset < start || info.ID.Offset > end {
			continue
		}
		if found, err := f.historyOfSnapshot(info.ID); err == nil {
			own = found
		} else if !errors.Is(err, snapshot.ErrCorrupt) {
			return err
		}
	}
	if own.End < start {
		return nodedir.Corruptf("no intact snapshot in %s is within the metadata log, which has the offsets from %d to %d", f.dir, start, end)
	}
	for own.End < end {
		batches, err := f.store.Read(own.End, 1<<20)
		if err == nil {
			own, err = replayHistory(own, batches)
		}
		if err != nil {
			return err
		}
	}
	f.history.Store(&own)
	return nil
}

// ExpectHistory gives an empty log the latest of the histories that the broker's partitions belong to, so that it fetches no other. It must precede Run.
func (f *Fetcher) ExpectHistory(known []historyid.Copy) {
	if f.Empty() && len(known) > 0 {
		f.history.Store(new(slices.MaxFunc(known, func(a, b historyid.Copy) int { return cmp.Compare(a.End, b.End) })))
	}
}

func (f *Fetcher) historyOfSnapshot(id kafka.EpochOffset) (historyid.Copy, error) {
	r, err := f.snapshots.Open(id)
	if err != nil {
		return historyid.Copy{}, err
	}
	defer r.Close() // opened read-only
	own := historyid.Copy{End: id.Offset}
	for err == nil && r.Next() {
		err = own.History.Replay(r.Value())
	}
	if err = errors.Join(err, r.Err()); err != nil {
		return historyid.Copy{}, err
	}
	return own, nil
}

// advanceHistory accounts for batches that were appended to the stored log.
func (f *Fetcher) advanceHistory(batches []byte) error {
	own, err := replayHistory(*f.history.Load(), batches)
	if err == nil {
		f.history.Store(&own)
	}
	return err
}

func replayHistory(own historyid.Copy, batches []byte) (historyid.Copy, error) {
	for v, err := range batch.All(batches) {
		if err == nil && !v.Control() {
			records := v.MetadataRecords()
			for err == nil && records.Next() {
				err = own.History.Replay(records.Value())
			}
			err = errors.Join(err, records.Err())
		}
		if err != nil {
			return own, fmt.Errorf("replay the metadata log at offset %d: %w", own.End, err)
		}
		own.End = v.EndOffset()
	}
	return own, nil
}

// withHistory returns im with the history of the stored log. An image lacks the history if the loader has started from a snapshot of Apache Kafka.
func (f *Fetcher) withHistory(im *image.Image) (*image.Image, error) {
	if own := f.history.Load().History; !own.ID.IsZero() && own.Since <= im.At().Offset && historyid.Of(im).ID.IsZero() {
		return own.AddTo(im)
	}
	return im, nil
}

// CheckHistory returns an error if the sender of a Fetch response has a history that this broker does not follow. It is safe for concurrent use.
func (f *Fetcher) CheckHistory(resp *kmsg.FetchResponse) error { return f.history.Load().Check(resp) }

// RejectsLeader is like Rejects, but also rejects every leader while the controllers have another history.
func (f *Fetcher) RejectsLeader(epoch kafka.LeaderEpoch) bool {
	return f.foreign.Load() || f.Rejects(epoch)
}

// foreignProblems returns what a broker reports to controllers with another history. It does not register with them, so a health check of their cluster
// would not find it.
func foreignProblems(broker int32) []problem.Problem {
	return []problem.Problem{{
		Kind:    problem.ForeignHistory,
		Summary: fmt.Sprintf("broker %d has metadata that the controllers have never had, probably because they all started on empty volumes", broker),
		Impact:  "the controllers run a second cluster, without the topics, users and ACLs of the first, and the broker does not join it",
		Remedy:  "keep the broker's files, and start the controllers on their previous disks or recover the quorum from the broker",
	}}
}
