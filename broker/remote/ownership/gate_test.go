package ownership

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

var prod, drill, second = format.Cluster{ID: "A", Prefix: "prod/"}, format.Cluster{ID: "B", Prefix: "drill/"}, format.Cluster{ID: "C", Prefix: "second/"}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type world struct {
	*testing.T
	dir   string
	store bucket.Store
}

// newWorld returns a bucket to which prod has written, and from which drill was restored.
func newWorld(t *testing.T) *world {
	w := &world{T: t, dir: t.TempDir()}
	w.store = w.open("")
	check(t, backup.Objects{Store: w.store, Root: format.ClustersRoot(prod.Prefix)}.Put(t.Context(), prod.ID, nil, 0))
	w.restore(drill, prod)
	return w
}

func (w *world) open(dir string) bucket.Store {
	store, err := bucket.OpenDirectory(filepath.Join(w.dir, dir))
	check(w.T, err)
	return store
}

func (w *world) restore(target, source format.Cluster) {
	objects := backup.Objects{Store: w.store, Root: format.Root(target.Prefix, target.ID)}
	check(w.T, objects.PutDocument(w.Context(), format.PlanDir+"digest", &planSource{source}))
	check(w.T, objects.Put(w.Context(), format.PlanVoteDir+"1-digest", nil, 0))
}

func (w *world) gate(c format.Cluster, finalized bool) *Gate {
	records := []record.Message{{Record: &record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MaxMetadataVersion)}}}
	if c.ID != prod.ID {
		records = append(records, record.Message{Record: format.RestoredRecord(prod.ID)})
	}
	im, err := image.Fold(image.Empty(), 0, 1, 0, records)
	check(w.T, err)
	return New(Config{
		Store: w.store, Cluster: c, Image: func() *image.Image { return im }, Finalized: func() bool { return finalized }, Logger: slog.New(slog.DiscardHandler),
		Inherited: func() (found, known bool) { return c.ID != prod.ID, true },
	})
}

func segment(prefix string) string {
	var name object.Name
	name.Partition.Topic, name.Partition.TopicID = "events", kafka.TopicID{1}
	return name.Location(prefix).Key(object.LogObject)
}

// expect checks that the gate passes or rejects every kind of change to the objects of a cluster.
func (w *world) expect(g *Gate, c format.Cluster, allowed bool) {
	w.Helper()
	for _, key := range []string{segment(c.Prefix), format.Root(c.Prefix, c.ID) + format.ReportName(1)} {
		for operation, err := range map[string]error{
			"delete": g.Delete(w.Context(), key), "put": g.Put(w.Context(), key, strings.NewReader("x"), 1), "abort": g.AbortUploads(w.Context(), key, time.Now()),
		} {
			if _, rejected := errors.AsType[*bucket.OwnerError](err); allowed && err != nil || !allowed && !rejected {
				w.Errorf("%s %s: got %v, want allowed=%t", operation, key, err, allowed)
			}
		}
	}
}

func TestRestoredClusterChangesNothingAtTheLocationOfItsSource(t *testing.T) {
	w := newWorld(t)
	w.expect(w.gate(drill, false), drill, true)
	if g := w.gate(drill, false); g.Delete(t.Context(), segment(prod.Prefix)) == nil {
		t.Error("an inherited segment was deleted before the restore was finalized")
	}
	for _, finalized := range []bool{false, true} {
		mistaken := format.Cluster{ID: drill.ID, Prefix: prod.Prefix}
		w.expect(w.gate(mistaken, finalized), mistaken, false)

		// The same location in another spelling, on a node that an earlier release has restored.
		aliased := New(Config{
			Store: w.open("prod"), Cluster: format.Cluster{ID: drill.ID}, Image: image.Empty, RestoredNode: true, Finalized: func() bool { return finalized },
		})
		w.expect(aliased, aliased.cfg.Cluster, false)
	}
	w.expect(w.gate(prod, false), prod, true)
}

func TestNothingIsWrittenBeforeTheMetadataIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Config{Store: newWorld(t).store, Cluster: prod, Image: image.Empty})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := g.Put(ctx, "prod/probe", strings.NewReader(""), 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}

func TestFinalizedRestoreStopsEverySource(t *testing.T) {
	w := newWorld(t)
	w.restore(second, drill)
	running, intermediate := w.gate(prod, false), w.gate(drill, false)
	w.expect(running, prod, true)
	w.expect(intermediate, drill, true)

	successor := w.gate(second, true)
	check(t, successor.takeOver(t.Context()))
	time.Sleep(maxDeletionAge) // The earlier checks of the sources expire.
	w.expect(running, prod, false)
	w.expect(intermediate, drill, false)
	w.expect(w.gate(prod, false), prod, false)
	check(t, successor.Delete(t.Context(), segment(prod.Prefix)))

	check(t, w.store.Delete(t.Context(), format.Root(prod.Prefix, prod.ID)+format.SuccessorName))
	check(t, w.gate(second, true).Delete(t.Context(), segment(prod.Prefix))) // A restart does not write to the old prefix again.
	w.expect(running, prod, true)
}

func TestOnlyOneRestoreTakesOver(t *testing.T) {
	w := newWorld(t)
	w.restore(second, prod)
	check(t, w.gate(drill, true).Delete(t.Context(), segment(prod.Prefix)))
	late := w.gate(second, true)
	if err, problems := late.Delete(t.Context(), segment(prod.Prefix)), late.Problems(); err == nil || len(problems) != 1 {
		t.Errorf("got %v and the problems %+v", err, problems)
	}
	w.expect(late, second, true)
}

type unreadableStore struct{ bucket.Store }

func (unreadableStore) Get(context.Context, string, int64, int64) (io.ReadCloser, error) {
	return nil, bucket.ErrDenied
}

func TestUnreadableEvidenceAllowsNoDeletion(t *testing.T) {
	w := newWorld(t)
	w.store = unreadableStore{w.store}
	if err := w.gate(prod, false).Delete(t.Context(), segment(prod.Prefix)); !errors.Is(err, bucket.ErrDenied) {
		t.Errorf("got %v", err)
	}
}
