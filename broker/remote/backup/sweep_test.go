package backup

import (
	"context"
	"errors"
	"testing"
	"time"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// backedUp returns a world with a backup of two records, and a broker that follows the world's image.
func backedUp(t *testing.T) (*world, *Service) {
	w := newWorld(t)
	s := w.broker(1, 0, func(c *Config) { c.Image = func() *image.Image { return w.image } })
	w.write(0, "a")
	check(t, w.log.Roll(1))
	w.write(1, "b")
	check(t, w.log.Roll(1))
	w.backUpLogs(s)
	check(t, s.metadata.round(t.Context()))
	return w, s
}

// sweepAfter runs a round, and then a sweep at a later time of the bucket's clock. It checks whether the backup remains.
func (w *world) sweepAfter(s *Service, age time.Duration, retained bool) {
	w.t.Helper()
	check(w.t, s.metadata.round(w.t.Context()))
	s.metadata.sweptAt = time.Time{}
	check(w.t, s.metadata.sweep(w.t.Context(), time.Now().Add(age)))
	if left := len(w.logObjects()); retained != (left > 0) {
		w.t.Fatalf("%d objects remain after %v, want retained=%t", left, age, retained)
	}
}

func (w *world) deleteTopic(s *Service, fromLog bool) {
	before := w.image
	w.apply(&record.RemoveTopicRecord{TopicID: topicID})
	s.Publish(image.Diff(before, w.image), fromLog)
}

func TestBackupOfADeletedTopicIsRemovedADayAfterTheDeletion(t *testing.T) {
	t.Parallel()
	w, s := backedUp(t)
	w.deleteTopic(s, true)
	w.sweepAfter(s, sweepInterval/2, true)

	stale := w.broker(1, 0, func(c *Config) { c.ConfirmedAt = func() time.Time { return time.Now().Add(-2 * maxUnconfirmed) } })
	if err := stale.metadata.sweep(t.Context(), time.Now().Add(2*sweepInterval)); !errors.Is(err, errUnconfirmed) {
		t.Errorf("a sweep with an unconfirmed image: got %v", err)
	}
	w.sweepAfter(w.broker(1, 0), 2*sweepInterval, false) // The evidence outlives the process.
	if markers, err := w.objects().List(t.Context(), format.DeletionDir); err != nil || len(markers) > 0 {
		t.Errorf("got the markers %v, %v", markers, err)
	}
}

func TestBackupOfATopicThatIsOnlyAbsentIsRetainedAndReported(t *testing.T) {
	t.Parallel()
	w, s := backedUp(t)
	w.deleteTopic(s, false)
	w.sweepAfter(s, 100*sweepInterval, true)
	if p := failures(s); len(p) != 1 || p[0].Kind != problem.RemoteTopicUnknown {
		t.Errorf("got the problems %+v", p)
	}
}

func TestPurgeRemovesTheBackupInTheNextRound(t *testing.T) {
	t.Parallel()
	w, s := backedUp(t)
	w.purged = []kafka.TopicID{topicID} // The topic exists, so this is no evidence.
	w.sweepAfter(s, 0, true)
	w.purged = nil
	w.deleteTopic(s, false)
	w.sweepAfter(s, 2*sweepInterval, true)
	w.purged = []kafka.TopicID{topicID}
	unconfirmed := w.broker(1, 0, func(c *Config) { c.ConfirmImage = func(context.Context) error { return errors.New("no controller") } })
	if err := unconfirmed.metadata.round(t.Context()); !errors.Is(err, errUnconfirmed) || len(w.logObjects()) == 0 {
		t.Errorf("without a confirmation: got %v and the objects %v", err, w.logObjects())
	}
	if check(t, s.metadata.round(t.Context())); len(w.logObjects()) > 0 || len(failures(s)) > 0 {
		t.Errorf("got the objects %v and the problems %+v", w.logObjects(), failures(s))
	}
}

func TestBackupThatIsUploadedAfterTheDeletionIsRemoved(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	leader, s := w.broker(2, 0), w.broker(1, 0, func(c *Config) { c.Image = func() *image.Image { return w.image } })
	w.write(0, "a")
	w.deleteTopic(s, true)
	w.sweepAfter(s, 0, false)
	w.backUpLogs(leader)
	w.sweepAfter(s, 0, true)
	w.sweepAfter(s, 2*sweepInterval, false)
}

func (w *world) stopCompacting() {
	w.log.SetConfig(storage.NewLogConfig(config.Layers{}, map[string]string{"cleanup.policy": "delete"}))
}

func (w *world) tier(at kafka.Offset) object.Location {
	sealed, err := w.log.Tiering().LendSegment(at)
	check(w.t, err)
	defer sealed.Release()
	p := core.Partition{TopicPartition: w.log.Partition(), TopicID: topicID}
	segment := core.Segment{ID: core.SegmentID{1}, Start: at, Last: sealed.End - 1, Size: int32(sealed.Size), Epochs: []kafka.EpochStart{{Start: at}}}
	_, err = object.Upload(w.t.Context(), w.store, object.Source{Partition: p, Segment: segment, Log: sealed}, object.Options{Prefix: "p/", ChunkSize: 1024})
	check(w.t, err)
	return object.Name{Partition: p, Start: at, ID: segment.ID}.Location("p/")
}

func TestBackupOfANewlyTieredTopicIsRetainedUntilSegmentsHaveItsRecords(t *testing.T) {
	t.Parallel()
	w, s := backedUp(t)
	w.stopCompacting()
	w.sweepAfter(s, 2*sweepInterval, true)
	w.tier(1)
	w.sweepAfter(s, 2*sweepInterval, true)
	check(t, w.store.Delete(t.Context(), w.tier(0).Key(object.LogObject)))
	w.sweepAfter(s, 2*sweepInterval, true)
	w.tier(0)
	w.sweepAfter(s, 2*sweepInterval, false)
}

func TestBackupOfAnUncompactedTopicIsRemovedWithItsRecords(t *testing.T) {
	t.Parallel()
	w, s := backedUp(t)
	w.stopCompacting()
	for _, start := range []kafka.Offset{1, 2} {
		check(t, w.log.Deletions().AdvanceDurably(start))
		w.sweepAfter(s, 2*sweepInterval, start < 2)
	}
}

func TestNewLeaderRetainsTheOnlyCompleteGeneration(t *testing.T) {
	t.Parallel()
	w, _ := backedUp(t)
	complete := w.latest("a", "b")
	w.backUpLogs(w.broker(2, 1))
	g := w.latest("a", "b")
	check(t, w.objects().Delete(t.Context(), g.ChunkObject(g.Chunks[0]).Name()))
	w.store.allowed = w.store.puts
	if w.broker(1, 2).logs.round(t.Context()) == nil || !complete.CompleteIn(w.logObjects()) {
		t.Error("a leader that cannot upload has deleted the only complete generation")
	}
}

func TestLeaderThatHasLostRecordsDoesNotReplaceTheirBackup(t *testing.T) {
	t.Parallel()
	w, s := backedUp(t)
	check(t, w.log.TruncateFullyAndStartAt(5))
	for i := range kafka.Offset(2 * format.KeptGenerations) {
		w.write(5+i, "later")
		if s.logs.round(t.Context()) == nil {
			t.Fatal("a log without its first records was backed up")
		}
	}
	w.latest("a", "b")
	check(t, s.metadata.round(t.Context()))
	if reported, err := s.metadata.latestPositions(t.Context()); err != nil || reported[format.Key{TopicID: topicID}].Start != 0 {
		t.Errorf("got the positions %+v, %v", reported, err)
	}
}
