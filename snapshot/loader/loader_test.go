package loader

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/internal/vfs"
	"kvorum/metadatalog"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/protocol/batch"
	"kvorum/snapshot"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// recorder is a publisher that records its calls.
type recorder struct {
	name string
	to   chan replay.Published
}

func newRecorder(name string) *recorder { return &recorder{name, make(chan replay.Published, 100)} }

func (r *recorder) Name() string { return r.name }
func (r *recorder) Publish(c *image.Changes, im *image.Image, m replay.Manifest) {
	r.to <- replay.Published{Changes: c, Image: im, Manifest: m}
}

// until returns the published steps up to and including the one at offset.
func (r *recorder) until(t *testing.T, offset kafka.Offset) (steps []replay.Published) {
	t.Helper()
	for {
		select {
		case s := <-r.to:
			steps = append(steps, s)
			if s.Image.At().Offset == offset {
				checkChain(t, steps)
				return steps
			}
		case <-t.Context().Done():
			t.Fatalf("no step reaches offset %d", offset)
		}
	}
}

func openStore(t *testing.T) *metadatalog.Store {
	t.Helper()
	s, err := metadatalog.Open(t.TempDir(), metadatalog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// runLoader starts a loader. The returned function stops it and returns Run's error.
func runLoader(t *testing.T, o Options) (*Loader, func() error) {
	t.Helper()
	l := New(o)
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- l.Run(ctx) }()
	stop := sync.OnceValue(func() error { cancel(); return <-result })
	t.Cleanup(func() { _ = stop() })
	return l, stop
}

// write appends a batch of records to a log.
func write(t *testing.T, s *metadatalog.Store, records ...record.Record) {
	t.Helper()
	var values [][]byte
	for _, r := range records {
		v, err := record.Message{Record: r}.Append(nil)
		must(t, err)
		values = append(values, v)
	}
	must(t, s.Append(metadatalog.Append{Batches: batch.AppendData(nil, s.EndOffset(), 7, 1000, values)}))
}

func topic(n byte) record.Record {
	return &record.TopicRecord{Name: fmt.Sprintf("t%d", n), TopicID: kafka.TopicID{1, n}}
}

// checkChain checks that each step starts where the previous one ended.
func checkChain(t testing.TB, steps []replay.Published) {
	t.Helper()
	for i, s := range steps {
		if s.Changes.New != s.Image || i > 0 && s.Changes.Old != steps[i-1].Image {
			t.Errorf("step %d does not lead from the previous image to its own", i)
		}
	}
}

// createdTopics returns the names of the topics created in steps.
func createdTopics(steps []replay.Published) string {
	var names []string
	for _, s := range steps {
		for c := range s.Changes.Topics() {
			names = append(names, c.New.Name)
		}
	}
	return strings.Join(names, " ")
}

func TestLoaderFollows(t *testing.T) {
	store := openStore(t)
	write(t, store, topic(1))
	write(t, store, topic(2))
	first := newRecorder("first")
	l, stop := runLoader(t, Options{Log: store, Publishers: []Publisher{first}})
	steps := first.until(t, 1)
	if got := createdTopics(steps); got != "t1 t2" || steps[0].Manifest.Kind != replay.FromSnapshot {
		t.Errorf("the first step is %q, %+v; want the whole state in one step", got, steps[0].Manifest)
	}
	write(t, store, &record.BeginTransactionRecord{}, topic(3))
	write(t, store, &record.EndTransactionRecord{})
	steps = first.until(t, 4)
	if got := createdTopics(steps); got != "t3" || steps[0].Manifest.Kind != replay.FromLog || steps[0].Manifest.Batches != 2 {
		t.Errorf("the second step is %q, %+v", got, steps[0].Manifest)
	}
	second := newRecorder("second")
	if err := l.AddPublisher(t.Context(), second); err != nil {
		t.Fatal(err)
	}
	if got := createdTopics(second.until(t, 4)); got != "t1 t2 t3" {
		t.Errorf("a publisher added later received %q", got)
	}
	if err := l.RemovePublisher(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	write(t, store, topic(4))
	if got := createdTopics(second.until(t, 5)); got != "t4" {
		t.Errorf("the publisher added later then received %q", got)
	}
	if len(first.to) != 0 {
		t.Error("a removed publisher was still called")
	}
	if l.Image().At().Offset != 5 {
		t.Errorf("image at %+v", l.Image().At())
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	if err := l.AddPublisher(t.Context(), first); err != ErrStopped {
		t.Errorf("AddPublisher after Run returned: got %v, want ErrStopped", err)
	}
}

// dirWith creates a snapshot directory that contains one snapshot.
func dirWith(t *testing.T, id kafka.EpochOffset, data []byte) *snapshot.Dir {
	t.Helper()
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, snapshot.Name(id)), data, 0o644))
	d, err := snapshot.OpenDir(vfs.Default, dir)
	must(t, err)
	return d
}

func TestLoaderStartsFromSnapshot(t *testing.T) {
	g := goldens(t)[0]
	store := trimmedLog(t, g.id)
	r := newRecorder("it")
	_, stop := runLoader(t, Options{
		Log:        store,
		Snapshots:  dirWith(t, g.id, g.data),
		Publishers: []Publisher{r},
	})
	last := g.id.Offset - 1
	if steps := r.until(t, last); len(steps) != 1 {
		t.Errorf("%d steps for a snapshot", len(steps))
	}
	for v := range batch.All(g.log) {
		if v.BaseOffset() >= g.id.Offset {
			must(t, store.Append(metadatalog.Append{Batches: v}))
			last = v.LastOffset()
		}
	}
	steps := r.until(t, last)
	whole := replay.New(nil)
	if _, err := whole.Feed(g.log); err != nil {
		t.Fatal(err)
	}
	if im := steps[len(steps)-1].Image; im.Hash() != whole.Image().Hash() {
		t.Error("the snapshot plus the rest of the log differs from the whole log")
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}

// trimmedLog returns an empty log that starts at the given offset.
func trimmedLog(t *testing.T, at kafka.EpochOffset) *metadatalog.Store {
	t.Helper()
	s := openStore(t)
	if err := s.Reset(at, 0, nil); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestLoaderErrors(t *testing.T) {
	for _, c := range []struct {
		name  string
		build func(t *testing.T) Options
		want  string
	}{
		{"a bad record", func(t *testing.T) Options {
			s := openStore(t)
			write(t, s, topic(1))
			write(t, s, topic(1))
			return Options{Log: s}
		}, "at offset 1: replay TopicRecord at offset 1: topic t1"},
		{"no snapshots", func(t *testing.T) Options {
			return Options{Log: trimmedLog(t, kafka.EpochOffset{Offset: 10, Epoch: 1})}
		}, "starts at offset 10, but no snapshot covers the earlier records (0 found)"},
		{"a snapshot that is too old", func(t *testing.T) Options {
			g := goldens(t)[0]
			after := kafka.EpochOffset{Offset: g.id.Offset + 1, Epoch: g.id.Epoch}
			return Options{Log: trimmedLog(t, after), Snapshots: dirWith(t, g.id, g.data)}
		}, "no snapshot covers the earlier records (1 found)"},
		{"a corrupt snapshot", func(t *testing.T) Options {
			g := goldens(t)[0]
			return Options{Log: trimmedLog(t, g.id), Snapshots: dirWith(t, g.id, g.data[:len(g.data)-80])}
		}, "no snapshot of the earlier records is readable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := New(c.build(t)).Run(t.Context())
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
