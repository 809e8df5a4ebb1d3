package remote

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/tasks"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// PartitionStatus describes a hosted tiered partition.
type PartitionStatus struct {
	Partition core.Partition
	Leader    bool
	// Loaded is false while the catalog is unknown. CopiedEnd is then NoOffset, and Usage is empty.
	Loaded bool
	// CopiedEnd is the first local offset that is not in remote storage.
	LogStart, LocalStart, CopiedEnd kafka.Offset
	LocalBytes                      int64
	// RetentionBytes and LocalRetentionBytes are the topic's effective limits, or negative if it has none.
	RetentionBytes, LocalRetentionBytes int64
	core.Usage
	// Err is the error of the last copy or deletion, if it failed and is still needed.
	Err string

	log   *storage.Log
	tasks *tasks.Partition
	// tiered is false for a partition that only has segments left to delete.
	tiered bool
	// retentionBlocked is true if the oldest remote segment has a future timestamp.
	retentionBlocked bool
	// missingSince is the time since which the offset missingFrom has been in neither tier, or zero if no offset is missing.
	missingSince time.Time
	missingFrom  kafka.Offset
	failures     [tasks.Kinds]failure
}

// failure is the last error of a kind of task, and the number of consecutive errors.
type failure struct {
	err   error
	count int
}

// Counts holds the totals of one topic since startup.
type Counts struct{ CopyRequests, CopyBytes, CopyErrors, DeleteRequests, DeleteErrors int64 }

// Stats describes the service as a whole.
type Stats struct {
	BucketUp bool
	// BucketChecked is false until the first probe has ended.
	BucketChecked                   bool
	RunningCopies, RunningDeletions int
	// CopyThrottled is the total time for which the copy quota has delayed copies.
	CopyThrottled time.Duration
}

// sweepResult lists the partitions of deleted topics that the last sweep could not handle.
type sweepResult struct {
	unknown, failed []core.Partition
	err             error
}

// report is what the loops and tasks publish for metrics and health checks.
type report struct {
	running [tasks.Kinds]atomic.Int32
	swept   atomic.Pointer[sweepResult]

	mu         sync.Mutex
	partitions map[*tracked]PartitionStatus
	counts     map[string]Counts
}

func (r *report) set(t *tracked, status PartitionStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.partitions[t] = status
}

func (r *report) forget(t *tracked) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.partitions, t)
}

// forgetTopics drops the counts of the topics that are not in an image.
func (r *report) forgetTopics(im *image.Image) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.counts, func(topic string, _ Counts) bool { return im.TopicByName(topic) == nil })
}

func (r *report) count(topic string, add func(*Counts)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.counts[topic]
	add(&c)
	r.counts[topic] = c
}

func (r *report) countCopy(topic string, copiedBytes int64, failed bool) {
	r.count(topic, func(c *Counts) {
		c.CopyRequests++
		if c.CopyBytes += copiedBytes; failed {
			c.CopyErrors++
		}
	})
}

// statuses returns the tracked partitions, sorted by name.
func (r *report) statuses() []PartitionStatus {
	r.mu.Lock()
	all := slices.Collect(maps.Values(r.partitions))
	r.mu.Unlock()
	slices.SortFunc(all, func(a, b PartitionStatus) int { return compareNames(a.Partition, b.Partition) })
	return all
}

func compareNames(a, b core.Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Status returns the hosted tiered partitions, sorted by name.
func (s *Service) Status() []PartitionStatus {
	all := slices.DeleteFunc(s.report.statuses(), func(p PartitionStatus) bool { return !p.tiered })
	for i := range all {
		p := &all[i]
		p.LocalBytes = p.log.Size()
		if err := cmp.Or(p.failures[tasks.Copy].err, p.failures[tasks.Expire].err, p.failures[tasks.Release].err); err != nil {
			p.Err = err.Error()
		}
	}
	return all
}

// Counts returns the totals by topic.
func (s *Service) Counts() map[string]Counts {
	s.report.mu.Lock()
	defer s.report.mu.Unlock()
	return maps.Clone(s.report.counts)
}

// Stats returns the current state of the service.
func (s *Service) Stats() Stats {
	return Stats{
		BucketUp: s.prober.up(), RunningCopies: int(s.report.running[tasks.Copy].Load()), RunningDeletions: int(s.report.running[tasks.Expire].Load()),
		CopyThrottled: time.Duration(s.throttle.waited.Load()), BucketChecked: !errors.Is(s.prober.err(), errUnchecked),
	}
}
