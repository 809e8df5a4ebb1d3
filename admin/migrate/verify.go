package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"kvorum/admin/advice"
	"kvorum/admin/metadata"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration"
	"kvorum/migration/mirror"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
	"kvorum/protocol"
)

// verifyTries is the maximum number of times that Verify reads a ZooKeeper that is being modified.
const verifyTries = 5

// errZooKeeperChanged is wrapped by the error for a ZooKeeper that changed during the read.
var errZooKeeperChanged = errors.New("ZooKeeper was modified while it was being read")

// Verify compares ZooKeeper's contents with the metadata log at the offset recorded in /migration. It changes nothing. path is as for metadata.Open;
// "" uses the log of the running controllers in m, and also compares their configs with the brokers' configs.
//
// ZooKeeper has no snapshot reads. If the metadata changes during the read, or differs from the running controllers' metadata, Verify retries a few
// times and returns the result of the last attempt.
func (m *Migration) Verify(ctx context.Context, path string) (*mirror.Comparison, error) {
	latest, err := m.latestImage(ctx, path)
	if err != nil {
		return nil, err
	}
	z, err := m.openZooKeeper(ctx)
	if err != nil {
		return nil, err
	}
	defer z.Close()
	for try := 1; ; try++ {
		c, err := m.compare(ctx, z, path, latest)
		retry := errors.Is(err, errZooKeeperChanged) || err == nil && path == "" && !c.Equal()
		if !retry || try == verifyTries || !clock.Sleep(ctx, verifyPause) {
			if err == nil && path == "" {
				c.Settings = m.verifySettings(ctx, latest)
			} else if err == nil {
				c.Settings = settingsNotCompared(migration.Note, errors.New("a metadata log does not contain them"))
			}
			return c, err
		}
	}
}

// verifyPause gives the controllers time to finish their writes.
const verifyPause = 300 * time.Millisecond

// latestImage returns the image at the end of the log in path, or of the running controllers if path is "".
func (m *Migration) latestImage(ctx context.Context, path string) (*image.Image, error) {
	if path == "" {
		if _, err := m.controllers().Route(ctx, protocol.KeyReadMetadataLog); err != nil {
			return nil, err
		}
		state, err := metadata.CurrentState(ctx, m.controllers())
		if err != nil {
			return nil, err
		}
		return state.Image, nil
	}
	log, err := metadata.Open(path)
	if err != nil {
		return nil, err
	}
	defer log.Close() // opened read-only
	if err := log.Complete(); err != nil {
		return nil, err
	}
	state, err := log.StateAt(metadata.EndOfLog)
	if err != nil {
		return nil, err
	}
	return state.Image, nil
}

// compare is one attempt of Verify. ZooKeeper must include every change in latest, the image from before the first attempt.
func (m *Migration) compare(ctx context.Context, z *zk.Client, path string, latest *image.Image) (*mirror.Comparison, error) {
	before, err := mirroredOffset(ctx, z)
	if err != nil {
		return nil, err
	}
	tree, err := z.Read(ctx, m.Progress)
	if err != nil {
		return nil, err
	}
	at, err := mirroredOffset(ctx, z)
	if err != nil {
		return nil, err
	}
	if path == "" {
		if path, err = os.MkdirTemp("", "kvorum-verify-"); err != nil {
			return nil, err
		}
		defer os.RemoveAll(path)
		// The latest snapshot can be ahead of ZooKeeper, so the comparison needs the earlier records.
		if err := metadata.FetchHistory(ctx, m.controllers(), path); err != nil {
			return nil, err
		}
	}
	metadata, err := metadata.Open(path)
	if err != nil {
		return nil, err
	}
	defer metadata.Close() // opened read-only
	im, err := imageAt(metadata, at)
	if err != nil {
		return nil, err
	}
	if before != at { // no-op records also advance the offset
		was, err := imageAt(metadata, before)
		if err != nil {
			return nil, err
		}
		if !was.Equal(im) {
			return nil, fmt.Errorf("%w: /migration advanced from offset %d to %d: try again, or stop the controllers first", errZooKeeperChanged, before, at)
		}
	}
	c := mirror.Compare(tree, im, m.PasswordSecret)
	if at < latest.At().Offset { // Dual write may have stopped.
		if pending := mirror.Compare(tree, latest, m.PasswordSecret); !pending.Equal() {
			c = pending
		}
	}
	return &c, nil
}

// imageAt returns the image at exactly the offset that ZooKeeper has recorded.
func imageAt(log *metadata.Log, at kafka.Offset) (*image.Image, error) {
	state, err := log.StateAt(at)
	if err != nil {
		return nil, err
	}
	switch has := state.Image.At().Offset; {
	case has < at:
		return nil, errors.Join(advice.Errorf(advice.AskControllers,
			"ZooKeeper has the metadata up to offset %d, but %s ends at offset %d, so it is from a lagging controller: specify the directory of the last active "+
				"controller, or query the running controllers", at, log.Path, has),
			log.Complete())
	case has > at:
		return nil, fmt.Errorf("ZooKeeper has the metadata up to offset %d, but %s provides the state at offset %d: specify a controller directory that covers "+
			"ZooKeeper's offset, or a checkpoint that ends there", at, log.Path, has)
	}
	return state.Image, nil
}

// mirroredOffset returns the metadata log offset up to which ZooKeeper has been updated.
func mirroredOffset(ctx context.Context, z *zk.Client) (kafka.Offset, error) {
	n, ok, err := z.Get(ctx, znode.MigrationPath)
	if err != nil {
		return 0, err
	}
	if !ok {
		return 0, errors.New("ZooKeeper has no /migration: no migration was started, or it was rolled back")
	}
	v, err := znode.DecodeMigration(n.Data)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%s: %w", znode.MigrationPath, err)
	case v.Offset < 0:
		return 0, errors.New("the metadata has not been copied yet: /migration in ZooKeeper has no offset")
	}
	return v.Offset, nil
}
