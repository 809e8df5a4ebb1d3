package logdirs

import (
	"context"
	"errors"
	"testing"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

// By the broker's own clock and config, the producer has been idle for too long.
func TestProducersExpireOnlyAsConfirmed(t *testing.T) {
	const expirationMs = 90_000
	nowMs := time.Now().UnixMilli()
	writtenMs := nowMs - 2*expirationMs
	for name, c := range map[string]struct {
		confirm   func(*Dirs) (int64, error)
		producers int
	}{
		"confirmed":      {func(*Dirs) (int64, error) { return nowMs, nil }, 0},
		"clock is ahead": {func(*Dirs) (int64, error) { return writtenMs + 1, nil }, 1},
		"no controller":  {func(*Dirs) (int64, error) { return 0, errors.New("connection refused") }, 1},
		"outdated config": {func(d *Dirs) (int64, error) {
			raised := *d.tuning.Load()
			raised.ProducerExpirationMs = 10 * expirationMs
			d.Tune(raised)
			return nowMs, nil
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var d *Dirs
			o := dirsOptions(t, pebblevfs.NewMem(), "/a")
			o.ProducerExpirationMs = expirationMs
			metadataOf(&o).confirm = func(context.Context) (deletion.Confirmation, error) {
				confirmedMs, err := c.confirm(d)
				return deletion.Confirmation{NowMs: confirmedMs}, err
			}
			d = mustOpenDirs(t, o)
			l, err := d.Create(part("t", 0), topicA, o.Config("t"), kafka.DirectoryUnassigned)
			if err != nil {
				t.Fatal(err)
			}
			appendKeyed(t, l, 5, "k", writtenMs)
			if d.Retention.expireProducers(t.Context()); len(l.Producers().All()) != c.producers {
				t.Errorf("got %d producers, want %d", len(l.Producers().All()), c.producers)
			}
			if err := d.Close(1); err != nil {
				t.Fatal(err)
			}
		})
	}
}
