// Package backup uploads what a restore needs in addition to the remote segments: the cluster metadata, the compacted partitions, and the offsets of
// all partitions. Package restore reads these objects. docs/internals/formats/cluster-backup.md describes them.
package backup

import (
	"cmp"
	"context"
	"crypto/rsa"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
)

const (
	// firstDelay gives a starting broker time to become the leader of its partitions before the first round.
	firstDelay = 10 * time.Second
	// retryDelay is the longest wait after a failed round.
	retryDelay = 30 * time.Second
)

// Config holds the configuration and dependencies of a Service.
type Config struct {
	Store             bucket.Store
	Prefix, ClusterID string
	Self              kafka.BrokerID
	// ConfirmLocation fails if the other brokers use another bucket or prefix. A restore would not find a backup that is written in that state.
	ConfirmLocation func(context.Context) error
	// Throttle waits until the copy quota allows the upload of a number of bytes from a compacted partition.
	Throttle func(ctx context.Context, bytes int) error
	// Interval is the time between the end of one round and the start of the next.
	Interval time.Duration
	// DataKey encrypts every object, and is nil if remote segments are not encrypted. SecretsKey encrypts secrets, which are omitted if it is nil. It also
	// encrypts records if DataKey is nil.
	DataKey    *rsa.PrivateKey
	SecretsKey *rsa.PublicKey
	// Unencrypted returns whether the records of user topics may be uploaded without a key.
	Unencrypted func() config.Choice
	// Purged returns the topics that an operator has purged.
	Purged func() []kafka.TopicID
	// Image returns the metadata that the broker has applied. ConfirmedAt returns the last time at which it was known to be the latest.
	Image       func() *image.Image
	ConfirmedAt func() time.Time
	// ConfirmImage returns once Image has everything that the controllers had committed before the call.
	ConfirmImage func(context.Context) error
	// TopicConfig returns the effective config of a topic, or the defaults if the name is empty.
	TopicConfig func(topic string) storage.LogConfig
	// Led returns the open partitions that the broker leads.
	Led    func() []Led
	Logger *slog.Logger
}

// Led is a partition that the broker leads.
type Led struct {
	Log   *storage.Log
	Epoch kafka.LeaderEpoch
	// Committed returns the high watermark. It fails once the broker is no longer the leader in Epoch.
	Committed func() (kafka.Offset, error)
}

// position returns the partition's committed offsets, or false if the broker has lost the leadership. The start is not the log start offset if that
// lacks a proof, because the backup would then drop records that only this replica has lost.
func (l Led) position(now time.Time) (format.Position, bool) {
	deleted := l.Log.Deletions().Note().State
	start := min(deleted.Start, max(deleted.Deleted(), deleted.Inherited))
	end, err := l.Committed()
	key := format.Key{TopicID: l.Log.TopicID(), Partition: l.Log.Partition().Partition}
	return format.Position{Key: key, Epoch: l.Epoch, Start: start, End: max(start, end), AtMs: now.UnixMilli()}, err == nil
}

// Service is one broker's part of the backup. It runs two loops, so that a large compacted topic does not delay the backup of the metadata.
type Service struct {
	cfg      Config
	metadata metadataWriter
	logs     logWriter
	// hasten starts the next round of the metadata loop early.
	hasten chan struct{}

	mu sync.Mutex
	// rounds holds the outcome of each loop.
	rounds [2]outcome
	// others lists the other live clusters that write to the prefix.
	others []string
	// unknown lists the topics that have a backup, but are neither in the metadata nor known to be deleted.
	unknown  []kafka.TopicID
	failures int64
	coverage coverage
}

type outcome struct {
	subject string
	// completedAt is the start of the last successful round, or the creation of the Service.
	completedAt time.Time
	err         error
	completed   int // the number of successful rounds
}

// New returns a Service. It sends no request before Run.
func New(cfg Config) *Service {
	objects := Objects{Store: cfg.Store, Root: format.Root(cfg.Prefix, cfg.ClusterID)}
	if cfg.DataKey != nil {
		objects.EncryptWith, objects.DecryptWith = &cfg.DataKey.PublicKey, []*rsa.PrivateKey{cfg.DataKey}
	}
	now := time.Now()
	s := &Service{cfg: cfg, hasten: make(chan struct{}, 1), rounds: [...]outcome{{"metadata and offsets", now, nil, 0}, {"compacted partitions", now, nil, 0}}}
	s.metadata = metadataWriter{cfg: &s.cfg, objects: objects, sharedWith: s.setOthers, unknownTopics: s.setUnknown}
	s.metadata.deletions.topics = map[kafka.TopicID]deletedTopic{}
	s.logs = logWriter{cfg: &s.cfg, objects: objects, chunks: objects, covered: s.setCoverage, inspected: map[format.Key]inspection{}}
	s.logs.chunks.EncryptWith = cmp.Or(objects.EncryptWith, cfg.SecretsKey)
	return s
}

// Run uploads backups until ctx is canceled.
func (s *Service) Run(ctx context.Context) {
	loop.RunAll(ctx,
		func(ctx context.Context) {
			s.loop(ctx, periodic.MetadataBackup, &s.rounds[0], s.hasten, s.metadata.round)
		},
		func(ctx context.Context) { s.loop(ctx, periodic.LogBackup, &s.rounds[1], nil, s.logs.round) })
}

// Hasten makes the broker report its offsets and remove the backups of purged topics within seconds, so that a restore does not bring back deleted records.
func (s *Service) Hasten() { loop.Wake(s.hasten) }

// pause waits for the next round, and returns false once ctx is done. hasten ends the wait, but not before firstDelay, which limits the requests that a
// client causes by deleting records continuously.
func pause(ctx context.Context, delay time.Duration, hasten chan struct{}) bool {
	if clock.Sleep(ctx, min(delay, firstDelay)) && delay > firstDelay {
		loop.Await(ctx, clock.System, hasten, delay-firstDelay)
	}
	return ctx.Err() == nil
}

func (s *Service) loop(ctx context.Context, task periodic.Task, o *outcome, hasten chan struct{}, round func(context.Context) error) {
	for delay := min(s.cfg.Interval, firstDelay); pause(ctx, delay, hasten); {
		if s.cfg.Image().MetadataVersion() == 0 {
			continue // The broker has not applied any metadata yet.
		}
		began := time.Now()
		err := s.cfg.ConfirmLocation(ctx)
		if err == nil {
			err = round(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		s.record(o, began, err)
		task.DoneIf(err == nil)
		if delay = s.cfg.Interval; err != nil {
			delay = min(delay, retryDelay)
		}
	}
}

func (s *Service) record(o *outcome, began time.Time, err error) {
	s.mu.Lock()
	repeated := o.err != nil
	if o.err = err; err == nil {
		o.completedAt = began
		o.completed++
	} else {
		s.failures++
	}
	s.mu.Unlock()
	switch {
	case err != nil && !repeated:
		s.cfg.Logger.Warn("backup failed, retrying", "of", o.subject, "error", err)
	case err == nil && repeated:
		s.cfg.Logger.Info("backup succeeded again", "of", o.subject)
	}
}

func (s *Service) setOthers(clusters []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.others = clusters
}

func (s *Service) setUnknown(topics []kafka.TopicID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unknown = topics
}

func (s *Service) setCoverage(c coverage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.coverage = c
}

// Stats describes a broker's backups.
type Stats struct {
	// Age is the time since the start of the last successful round of the loop that is further behind. Before the first round, it counts from New.
	Age time.Duration
	// Failures counts the failed rounds.
	Failures int64
	// MetadataRounds and LogRounds count the successful rounds of each loop.
	MetadataRounds, LogRounds int
}

// Stats returns the current statistics.
func (s *Service) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, b := s.rounds[0], s.rounds[1]
	return Stats{max(time.Since(a.completedAt), time.Since(b.completedAt)), s.failures, a.completed, b.completed}
}

// staleAfter is the age at which a backup is reported as stale, and a broker or cluster no longer counts as a live writer.
func (c *Config) staleAfter() time.Duration { return 3*c.Interval + time.Minute }

// Problems reports failed, stale and incomplete backups, other clusters that write to the prefix, and the backups of unknown topics.
func (s *Service) Problems() (found []problem.Problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.rounds {
		p := problem.Problem{Impact: "A restore from the bucket would lose the changes since the last successful backup."}
		switch age := time.Since(o.completedAt); {
		case o.err != nil:
			p.Kind, p.Summary = problem.BackupFailed, fmt.Sprintf("broker %d cannot back up its %s: %v", s.cfg.Self, o.subject, o.err)
			p.Remedy = "Check that all brokers use the same bucket and prefix, that the bucket is reachable, and that the broker may read, write, list and " +
				"delete the objects under " + s.cfg.Prefix + "kvorum/."
			if errors.Is(o.err, errPredecessor) {
				p.Remedy = "If the earlier cluster was lost, stop this cluster and run `kvorum cluster restore`. Otherwise, give this cluster a new prefix before it " +
					"tiers a topic, or delete the objects under " + s.metadata.objects.Root + "."
			}
		case age > s.cfg.staleAfter():
			p.Kind, p.Summary = problem.BackupStale, fmt.Sprintf("broker %d has not completed a backup of its %s for %s", s.cfg.Self, o.subject, age.Round(time.Minute))
			p.Remedy = "Check the upload rate to the bucket, and remote.log.manager.copy.max.bytes.per.second. A new leader uploads each compacted " +
				"partition in full, which can take longer than the interval."
		default:
			continue
		}
		found = append(found, p)
	}
	if len(s.others) > 0 {
		found = append(found, problem.Problem{
			Kind: problem.BucketPrefixShared, Case: problem.SlowCheck,
			Summary: fmt.Sprintf("another running cluster writes to the bucket prefix %q: %s", s.cfg.Prefix, strings.Join(s.others, ", ")),
			Impact:  "The segments of each cluster appear as orphans to the other, and deleting those orphans destroys records.",
			Remedy:  "Give each cluster its own prefix or bucket.",
		})
	}
	for _, id := range s.unknown[:min(len(s.unknown), maxOthers)] {
		found = append(found, problem.Problem{
			Kind:    problem.RemoteTopicUnknown,
			Summary: fmt.Sprintf("the bucket has a backup of the compacted topic with ID %s, which is not in the metadata, and no broker saw its deletion", id),
			Impact:  "The backup is retained, because the controllers may have lost the topic.",
			Remedy:  fmt.Sprintf("If the topic was deleted on purpose, run `kvorum topic purge %s`.", id),
		})
	}
	return append(found, s.coverage.problems(&s.cfg)...)
}
