package remote

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/tasks"
	"kvorum/internal/problem"
)

// reportAfterFailures is the number of consecutive failures from which a task is a problem. A single failure is common during an election.
const reportAfterFailures = 3

// reportAfterPostponements applies instead to a deletion that waits for other nodes. It is reached after about half a minute.
const reportAfterPostponements = 12

// followerGrace is how long a follower may lack offsets before that is a problem. It learns of copies and of retention later than the leader does.
const followerGrace = time.Minute

// Problems reports what keeps tiered storage from working. It does not block.
func (s *Service) Problems() []problem.Problem {
	filling := "local retention deletes only segments that it finds in the bucket; " + describeFilling(s.cfg.Disks())
	var all []problem.Problem
	bucketErr := s.prober.err()
	if bucketErr != nil {
		all = append(all, s.bucketProblem(bucketErr, filling))
	}
	for _, p := range s.report.statuses() {
		switch {
		case !p.tiered || p.missingSince.IsZero():
		case p.Leader:
			all = append(all, missingProblem(p))
		case time.Since(p.missingSince) >= followerGrace:
			all = append(all, s.incompleteFollowerProblem(p))
		}
		if p.retentionBlocked {
			all = append(all, problem.RetentionBlocked(p.Partition.TopicPartition.String()))
		}
		if bucketErr == nil { // Otherwise the bucket explains the failures.
			all = append(all, s.taskProblems(p, filling)...)
		}
	}
	if swept := s.report.swept.Load(); swept != nil {
		all = append(all, s.sweepProblems(swept)...)
	}
	return all
}

// Rechecking reports whether the catalog of a hosted partition is not loaded, or the bucket has not been compared with the catalog since.
func (s *Service) Rechecking() bool {
	return !s.prober.state.Load().located || slices.ContainsFunc(s.report.statuses(), func(p PartitionStatus) bool { return p.tiered && !p.Loaded })
}

func (s *Service) bucketProblem(err error, filling string) problem.Problem {
	p := problem.Problem{
		Kind: problem.RemoteStorageUnavailable, Summary: fmt.Sprintf("broker %d cannot use remote storage %s: %v", s.cfg.Self, s.cfg.StoreName, err),
		Impact: "consumers of remote records wait; " + filling,
		Remedy: "restore the broker's access to the bucket; uploads and reads then resume automatically",
	}
	if s.prober.reachable() {
		p.Impact = "reads work, but uploads fail; " + filling
		p.Remedy = "check whether the bucket is full or read-only; retention continues to delete segments, and uploads resume automatically"
	}
	if s.prober.misplaced() {
		p.Impact = "this broker uploads no segments, writes no backup, and suspends both local and remote retention; " + filling
	}
	switch owner, rejected := errors.AsType[*bucket.OwnerError](err); {
	case rejected:
		p.Kind, p.Remedy = problem.BucketPrefixShared, owner.Remedy
	case errors.Is(err, errUnchecked):
		p.Summary = fmt.Sprintf("broker %d has not finished its first check of remote storage %s", s.cfg.Self, s.cfg.StoreName)
		p.Impact, p.Remedy = "uploads and the retention of tiered partitions wait", fmt.Sprintf("wait for the check, which takes at most %s", probeTimeout)
	case errors.Is(err, errNotShared):
		p.Remedy = "set kvorum.remote.storage.url to the same value on every broker, and check that all brokers mount the same directory if it is a file URL"
	case errors.Is(err, errNoHistory):
		p.Case = problem.SlowCheck
		p.Remedy = "set kvorum.remote.storage.url to its earlier value, mount the directory, or restore the objects; " +
			"if they are permanently lost, list them with `kvorum storage remote verify`, " +
			"disable tiering for their topics with remote.log.delete.on.disable=true, which retains the local records but deletes all remote ones, even if intact, " +
			"and enable it again when `kvorum storage remote verify` reports no missing objects for those topics"
	case errors.Is(err, bucket.ErrDenied):
		p.Kind = problem.RemoteStorageDenied
		p.Summary = fmt.Sprintf("remote storage %s rejects the credentials of broker %d: %v", s.cfg.StoreName, s.cfg.Self, err)
		p.Remedy = "renew the broker's credentials, or allow them to read, write, list and delete the objects under the prefix"
	}
	return p
}

func missingProblem(p PartitionStatus) problem.Problem {
	name := p.Partition.TopicPartition.String()
	return problem.Problem{
		Kind: problem.RemoteRecordsMissing, Partitions: []string{name},
		Summary: fmt.Sprintf("offset %d of partition %s is neither on the leader's disk nor in a known remote segment", p.missingFrom, name),
		Impact:  "consumers cannot read past that offset, and remote retention stops there",
		Remedy: "run `kvorum storage remote verify` to find the missing range; if a follower has the records on its disk, make it the leader; " +
			"if the records are lost, skip them with `kvorum topic trim`",
	}
}

func (s *Service) incompleteFollowerProblem(p PartitionStatus) problem.Problem {
	name := p.Partition.TopicPartition.String()
	return problem.Problem{
		Kind: problem.RemoteReplicaIncomplete, Partitions: []string{name},
		Summary: fmt.Sprintf("offset %d of partition %s is neither on the disk of follower %d nor in a known remote segment", p.missingFrom, name, s.cfg.Self),
		Impact:  "if that follower becomes the leader, the records are unreadable or are deleted",
		Remedy: "if the leader has the records, let it upload them before you move the leadership: remove any copy lag and remote.log.copy.disable; " +
			"otherwise run `kvorum storage remote verify`, and skip lost records with `kvorum topic trim`",
	}
}

func (s *Service) taskProblems(p PartitionStatus, filling string) (all []problem.Problem) {
	name := p.Partition.TopicPartition.String()
	if p.tasks.UploadStalled() {
		p.failures[tasks.Copy] = failure{errUploadStalled, reportAfterFailures}
	}
	report := func(kind tasks.Kind, format string) {
		if f := p.failures[kind]; f.count >= reportAfterFailures {
			all = append(all, problem.Problem{
				Kind: problem.RemoteCopyFailing, Partitions: []string{name}, Impact: filling, Remedy: "fix the cause; the broker keeps retrying",
				Summary: fmt.Sprintf(format, s.cfg.Self, name, f.err),
			})
		}
	}
	report(tasks.Copy, "broker %d cannot upload partition %s: %v")
	report(tasks.Align, "broker %d cannot determine which segments of partition %s are uploaded: %v")
	report(tasks.Release, "broker %d retains the local segments of partition %s: %v")
	if f := p.failures[tasks.Expire]; f.count >= reportAfterPostponements || f.count >= reportAfterFailures && !errors.Is(f.err, tasks.ErrPostponed) {
		all = append(all, s.deletionProblem([]string{name}, f.err))
	}
	return all
}

func (s *Service) deletionProblem(partitions []string, err error) problem.Problem {
	p := problem.Problem{
		Kind: problem.RemoteDeletionFailing, Partitions: partitions,
		Summary: fmt.Sprintf("broker %d cannot delete remote segments: %v", s.cfg.Self, err),
		Impact:  "expired or deleted records remain in the bucket", Remedy: "fix the cause; the broker keeps retrying",
	}
	if errors.Is(err, tasks.ErrPostponed) {
		p.Case = problem.Postponed
	}
	return p
}

func (s *Service) sweepProblems(swept *sweepResult) (all []problem.Problem) {
	for _, p := range swept.failed {
		all = append(all, s.deletionProblem([]string{p.TopicPartition.String()}, swept.err))
	}
	for _, p := range swept.unknown {
		all = append(all, problem.Problem{
			Kind: problem.RemoteTopicUnknown, Partitions: []string{p.TopicPartition.String()},
			Summary: fmt.Sprintf("topic %s with ID %s has remote segments but is not in the metadata, and no broker has deleted them", p.Topic, p.TopicID),
			Impact:  "the segments remain in the bucket, because the controllers may have lost the topic",
			Remedy:  fmt.Sprintf("if the topic was deleted on purpose, run `kvorum topic purge %s`", p.TopicID),
		})
	}
	return all
}
