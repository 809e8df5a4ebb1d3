package reader

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/problem"
)

const (
	// maxNamedErrors limits the errors that one problem quotes.
	maxNamedErrors = 3
	// maxRechecks limits the failures that are checked again in each maintenance interval.
	maxRechecks = 8
)

const restoreRemedy = "the leader uploads the records again if its disk has them (LOCAL-START in `kvorum topic describe`); if only a follower has " +
	"them, move the leadership to that follower. Otherwise, restore the objects from a backup or from an earlier version in the bucket; " +
	"`kvorum storage remote verify --checksums` lists all affected segments. If the objects are lost, delete the records up to the end of the segment, " +
	"or reset the consumers' offsets past it"

// condition is a failure that needs an operator. Other failures are temporary, or are reported as a problem of the whole bucket.
type condition struct {
	cause           error
	kind            problem.Kind
	summary, remedy string
}

var conditions = []condition{
	{bucket.ErrNotFound, problem.RemoteObjectMissing, "objects of remote segments are missing",
		"check that no lifecycle rule deletes objects, and copy the objects here if a broker has uploaded them to another location; " + restoreRemedy},
	{object.ErrCorrupt, problem.RemoteObjectCorrupt, "objects of remote segments are corrupt", restoreRemedy},
	{object.ErrKey, problem.RemoteKeyMissing, "remote segments cannot be decrypted",
		"add the original key pair to rsm.config.encryption.key.pairs and restart the broker"},
	{bucket.ErrArchived, problem.RemoteObjectArchived, "objects of remote segments are archived",
		"remove the lifecycle rule that archives objects under the cluster's prefix, and move these objects back to a tier that can be read directly " +
			"(rehydrate them on Azure, or restore and copy them on S3); the broker notices that within a minute"},
	{bucket.ErrDenied, problem.RemoteReadDenied, "the bucket denies access to remote segments",
		"check that the broker's credentials are valid and permit reading and listing these objects"},
}

func needsOperator(err error) bool {
	return slices.ContainsFunc(conditions, func(c condition) bool { return errors.Is(err, c.cause) })
}

// Problems reports the objects that reads and checks have found to be missing, corrupt or inaccessible. A problem ends when the object has been read or
// its segment has been deleted.
func (r *Reader) Problems() []problem.Problem {
	failures := r.currentFailures()
	var problems []problem.Problem
	for _, c := range conditions {
		var messages, partitions []string
		for _, f := range failures {
			if errors.Is(f.err, c.cause) {
				messages, partitions = append(messages, f.err.Error()), append(partitions, f.partition.TopicPartition.String())
			}
		}
		if len(messages) == 0 {
			continue
		}
		messages = slices.Compact(slices.Sorted(slices.Values(messages)))
		slices.Sort(partitions)
		if more := len(messages) - maxNamedErrors; more > 0 {
			messages = append(messages[:maxNamedErrors], fmt.Sprintf("and %d more in the broker's log", more))
		}
		problems = append(problems, problem.Problem{
			Kind: c.kind, Summary: c.summary + ": " + strings.Join(messages, "; "), Remedy: c.remedy, Partitions: slices.Compact(partitions),
			Impact: "consumers and new replicas that need these objects retry without progress, unless another segment holds the same records; " +
				"replicas that have the records on disk retain them and all later segments",
		})
	}
	return problems
}

// currentFailures returns the failures of the segments that are still in the catalog, and forgets the others.
func (r *Reader) currentFailures() []failure {
	return slices.DeleteFunc(r.cache.listFailures(), func(f failure) bool {
		deleted := true
		r.config.Catalogs.View(f.partition, func(c *core.Catalog) {
			s, ok := c.Segment(f.id)
			deleted = !ok || s.State != core.CopyFinished
		})
		if deleted {
			r.cache.forgetFailure(f.key)
		}
		return deleted
	})
}

// recheck reads some of the items that failed, so that a problem ends after a repair even if no consumer reads the object again. It also reads an item
// just before recording it as a loss, because the cause of its earlier failures may have ended.
func (r *Reader) recheck(ctx context.Context) {
	failures, recording := r.currentFailures(), r.config.Defective != nil
	// In any fixed order, failures that last would keep the others waiting.
	rand.Shuffle(len(failures), func(i, j int) { failures[i], failures[j] = failures[j], failures[i] })
	for i, f := range failures {
		due := recording && object.Unusable(f.err) && f.count > 1 && !f.recorded.Load()
		if !due && i >= maxRechecks {
			continue
		}
		if err := r.repeat(ctx, f); due && err != nil {
			// During an outage, or on a broker that is cut off, each further attempt would last until its timeout.
			recording = object.Unusable(err) && r.config.Defective(ctx, f.partition, f.segment)
			f.recorded.Store(recording)
		}
	}
}

// repeat repeats a failed check or read. The cache records the outcome.
func (r *Reader) repeat(ctx context.Context, f failure) error {
	confirmed := func() bool { return true }
	switch f.part {
	case objectsPart:
		return r.Check(ctx, f.partition, f.segment, confirmed)
	case contentPart:
		whole := core.Extent{Segment: f.segment, From: f.segment.Start, End: f.segment.Last + 1}
		return r.Verify(ctx, f.partition, whole, func(int) error { return nil }, confirmed)
	}
	return r.blocking(ctx, f.partition, core.Log{}, func(t *task) error { return t.reread(f) })
}

func (t *task) reread(f failure) error {
	s, err := t.open(f.segment)
	if err != nil || f.part == manifestPart {
		return err
	}
	if f.part != batchPart {
		_, err = get[any](t, t.item(s, f.part, f.n), nil)
		return err
	}
	c := t.newCursor(s, place{f.n, f.offset})
	if _, err = c.nextIn(core.Extent{Segment: s.Segment, From: f.offset, End: s.Last + 1}, f.offset); err == nil {
		t.cache.forgetFailure(f.key)
	}
	return err
}
