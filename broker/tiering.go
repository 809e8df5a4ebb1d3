package broker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/remote"
	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/catalog"
	remotecore "kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/ownership"
	"kvorum/broker/remote/reader"
	"kvorum/broker/remote/replicatier"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/sidecar"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/listener/quota"
	"kvorum/protocol/loss"
)

// tiering holds the components of tiered storage. All but tiers are nil if it is disabled.
type tiering struct {
	tiers *replicatier.Tiers
	// bucket passes every write and deletion through the ownership checks.
	bucket       *ownership.Gate
	catalogs     *catalog.Catalogs
	remoteReader *reader.Reader
	remote       *remote.Service
	// backup is also nil if only the backup is disabled.
	backup *backup.Service
}

// openTiering creates the components of tiered storage. It sends no request, so the broker starts while the bucket is unavailable.
func (b *Broker) openTiering() error {
	node, own := b.cfg.Node, b.cfg.Node.Broker.Remote
	if !own.Enabled {
		return nil
	}
	b.catalogs = b.newCatalogs()
	objects, err := object.OptionsOf(own)
	if err == nil {
		b.bucket, err = b.openBucket(own.Store, objects)
	}
	if err != nil {
		return fmt.Errorf("configure tiered storage: %w", err)
	}
	logger := b.logger.With("component", "remote")
	b.remoteReader = reader.New(reader.Config{
		Store:  b.bucket,
		Prefix: objects.Prefix, Keys: objects.Keys, Catalogs: b.catalogs, CacheBytes: own.CacheBytes, ReadAheadBytes: own.ReadAheadBytes,
		MaxPending: own.MaxPendingReads, QuotaWindow: quota.Window(own.FetchQuota), Clock: clock.System, Logger: logger,
		Defective: func(ctx context.Context, p remotecore.Partition, s remotecore.Segment) bool {
			if b.hasLocally(p, s) || !b.remote.ConfirmSegment(ctx, p, s.ID) {
				return false
			}
			b.replicas.RecordLoss(loss.RemoteSegment, b.visible.Load().Topic(p.TopicID), p.Partition, s.Start, s.Last+1)
			return true
		},
	})
	b.remote = remote.New(remote.Config{
		Self: kafka.BrokerID(node.ID), Store: b.bucket, StoreName: own.Store.String(), Objects: objects, Catalogs: b.catalogs, Reader: b.remoteReader,
		Hosted: b.hostedReplicas, Image: b.visible.Load, Confirmed: b.recentlyConfirmed, Confirm: b.confirmForTiering, Disks: b.Disks,
		DeleteLocal: b.dirs.Retention.DeleteVerified,
		Interval:    own.TaskInterval, RestoreWindow: b.restoreWindow, MaxCustomBytes: own.MaxCustomBytes,
		UploadBytesPerSecond: own.UploadBytesPerSecond, CopyWindow: quota.Window(own.CopyQuota), Scheduler: b.scheduler,
		DeletedTopics: b.dirs.Values(sidecar.DeletedTieredTopics), Random: rand.Reader, Logger: logger, ConfirmOwner: b.bucket.Confirm,
	}, config.RemoteTuningOf(b.layers.Load().Running()))
	b.backup, err = b.newBackup(objects)
	return err
}

// hasLocally reports whether this broker's disk has the records of a remote segment, which are then not lost with it.
func (b *Broker) hasLocally(p remotecore.Partition, s remotecore.Segment) bool {
	hosted, err := b.replicas.Lookup(p.TopicPartition)
	if err != nil {
		return false
	}
	l := hosted.Log()
	return l != nil && l.TopicID() == p.TopicID && l.LocalStart() <= s.Start && s.Last < l.LogEnd()
}

func (b *Broker) hostedReplicas() []remote.Replica {
	hosted := b.replicas.Hosted()
	all := make([]remote.Replica, len(hosted))
	for i, p := range hosted {
		all[i] = p.Tier().(*replicatier.Replica)
	}
	return all
}

// recentlyConfirmed reports whether the applied image was the active controller's latest within half a session timeout. The controller cannot have
// fenced this broker since then.
func (b *Broker) recentlyConfirmed() bool {
	return !b.replicas.Unconfirmed() && time.Since(b.replicas.ConfirmedAt()) < b.cfg.Node.Broker.SessionTimeout/2
}

// confirmForTiering permits one deletion, and returns the time by which to judge it. Apache Kafka's controllers confirm nothing on request, so a recent
// contact with them is all that stops a deposed leader.
func (b *Broker) confirmForTiering(ctx context.Context) (nowMs int64, err error) {
	confirmation, err := b.confirmMetadata(ctx)
	if err == nil && !b.recentlyConfirmed() {
		err = errors.New("no controller has responded recently")
	}
	return confirmation.NowMs, err
}

// tuneTiering applies the dynamic broker configs of tiered storage.
func (b *Broker) tuneTiering(running config.Running) {
	if b.remote == nil {
		return
	}
	t := config.RemoteTuningOf(running)
	b.remote.Tune(t)
	b.remoteReader.Tune(t.ReaderThreads, t.FetchBytesPerSecond)
	b.replicas.TuneRemote(t)
}

// runTiering runs tiered storage until ctx is done.
func (b *Broker) runTiering(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	// A broker without a bucket can also host a topic that was tiered.
	running.Go(func() {
		b.tiers.Run(ctx, func(ctx context.Context) error {
			_, err := b.confirmForTiering(ctx)
			return err
		})
	})
	if b.remote == nil {
		return
	}
	running.Go(func() { b.catalogs.Run(ctx) })
	loops := []func(context.Context){b.remoteReader.Run, b.remote.Run, b.bucket.Run}
	if b.backup != nil {
		loops = append(loops, b.backup.Run)
	}
	if !runOnBucket(ctx, loops) {
		b.logger.Error("remote storage does not respond, shutting down without waiting for it", "waited", bucketStopTimeout)
	}
}

// bucketStopTimeout limits how long a shutdown waits for calls to the bucket. It is longer than the cleanup of a canceled upload.
const bucketStopTimeout = 15 * time.Second

// runOnBucket runs loops that use the bucket until ctx is done, and reports whether they ended in time. A system call on a hung network mount cannot be
// canceled. Its goroutine is abandoned, because waiting for it would keep the broker from closing its logs cleanly.
func runOnBucket(ctx context.Context, loops []func(context.Context)) bool {
	ended := make(chan struct{})
	go func() {
		loop.RunAll(ctx, loops...)
		close(ended)
	}()
	<-ctx.Done()
	select {
	case <-ended:
		return true
	case <-time.After(bucketStopTimeout):
		return false
	}
}

func (b *Broker) tieringProblems() []problem.Problem {
	if b.remote == nil {
		return nil
	}
	all := slices.Concat(b.remote.Problems(), b.catalogs.Problems(), b.remoteReader.Problems())
	if b.backup != nil {
		all = append(all, b.backup.Problems()...)
	}
	return append(all, b.bucket.Problems()...)
}

// retainedTopics extends the holds and purges of deleted topics from the log directories to remote storage and the backup.
type retainedTopics struct {
	local  *logdirs.Retained
	remote *remote.Service // nil if tiered storage is disabled
	backup *backup.Service // nil if the backup is disabled
}

func (r retainedTopics) Hold(id kafka.TopicID) {
	if r.local.Hold(id); r.remote != nil {
		r.remote.Hold(id)
	}
}

func (r retainedTopics) Purge(p logdirs.PurgedTopic) {
	if r.local.Purge(p); r.remote != nil {
		r.remote.Purge(p.TopicID)
	}
	if r.backup != nil {
		r.backup.Hasten()
	}
}
