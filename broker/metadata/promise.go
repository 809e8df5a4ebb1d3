package metadata

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"kvorum/broker/quorumrecovery"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/snapshot"
)

const (
	// promiseFile stores this broker's recovery promise (docs/internals/formats/recovery.md).
	promiseFile = "recovery.json"
	// replacedDir holds a snapshot of this broker's metadata from before a quorum recovery, because the new quorum may have less.
	replacedDir = "before-recovery"
	// maxPromiseFile limits the size of promiseFile, which holds about a dozen numbers.
	maxPromiseFile = 64 << 10
)

// readPromise reads the recovery promise that an earlier process made. A corrupt file is an error, because without the promise this process might
// follow the abandoned quorum again.
func readPromise(dir string) (*quorumrecovery.Promise, error) {
	path, p := filepath.Join(dir, promiseFile), new(quorumrecovery.Promise)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err == nil && info.Size() > maxPromiseFile {
		err = fmt.Errorf("file is too large (%d bytes)", info.Size())
	}
	var text []byte
	if err == nil {
		text, err = readall.File(path)
	}
	if err == nil {
		err = jsondoc.Decode(text, p)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the quorum recovery promise in %s: %w; remove the file if this broker is not part of a quorum recovery", path, err)
	}
	return p, nil
}

// promised returns the recovery promise. It first clears the promise if the log has reached the promised epoch.
func (f *Fetcher) promised() quorumrecovery.Promise {
	p := *f.promise.Load()
	if !p.Held() || p.Reached(f.store.LastEpoch()).Held() {
		return p
	}
	err := f.alterPromise(func(p quorumrecovery.Promise) (quorumrecovery.Promise, error) {
		return p.Reached(f.store.LastEpoch()), nil
	})
	if err != nil {
		f.logger.Warn("cannot clear the fulfilled recovery promise", "error", err) // harmless: nothing depends on clearing it
		return p
	}
	f.logger.Info("a new quorum has replaced the lost quorum", "epoch", int32(f.store.LastEpoch()))
	return *f.promise.Load()
}

// alterPromise updates the recovery promise. When it returns nil, the promise is durable and enforced, so nothing that it forbids is stored
// afterward.
func (f *Fetcher) alterPromise(alter func(quorumrecovery.Promise) (quorumrecovery.Promise, error)) error {
	f.storing.Lock()
	defer f.storing.Unlock()
	was := f.promise.Load()
	next, err := alter(*was)
	if err != nil || next.Recovery == was.Recovery && next.Epoch == was.Epoch {
		return err
	}
	text, err := json.MarshalIndent(next, "", "  ")
	if err == nil {
		err = nodedir.WriteFile(filepath.Join(f.dir, promiseFile), append(text, '\n'))
	}
	if err == nil {
		f.promise.Store(&next)
	}
	return err
}

// Rejects reports whether this broker ignores controllers at the given epoch because their quorum was abandoned.
func (f *Fetcher) Rejects(epoch kafka.LeaderEpoch) bool { return f.promise.Load().Rejects(epoch) }

// Recover handles a quorum recovery request. silent is the time since a controller last responded to this broker. data is the requested snapshot
// chunk, if any.
func (f *Fetcher) Recover(q quorumrecovery.Request, silent time.Duration) (a quorumrecovery.Response, data []byte, err error) {
	highestEpoch := func(p quorumrecovery.Promise) kafka.LeaderEpoch {
		return max(f.store.LastEpoch(), p.Highest(), kafka.LeaderEpoch(f.epoch.Load()))
	}
	switch q.Do {
	case quorumrecovery.Look:
	case quorumrecovery.Give:
		err = f.alterPromise(func(p quorumrecovery.Promise) (quorumrecovery.Promise, error) {
			return p.Grant(q.Recovery, q.Epoch, highestEpoch(p), silent)
		})
	case quorumrecovery.Release:
		err = f.alterPromise(func(p quorumrecovery.Promise) (quorumrecovery.Promise, error) { return p.Release(q.Recovery) })
	case quorumrecovery.Copy:
		err = f.snapshotNow()
	case quorumrecovery.Read:
		var chunk snapshot.Chunk
		chunk, err = f.snapshots.ReadChunk(q.Snapshot, q.Position, snapshot.MaxChunkBytes)
		data = chunk.Bytes
	default:
		err = fmt.Errorf("unknown quorum recovery action %q", q.Do)
	}
	if err != nil {
		return a, nil, err
	}
	if q.Do.Changes() {
		f.logger.Warn("handled quorum recovery request", "action", string(q.Do), "recovery", q.Recovery.String(), "epoch", int32(q.Epoch))
	}
	p, at := *f.promise.Load(), f.loader.Image().At()
	a = quorumrecovery.Response{
		End: kafka.EpochOffset{Offset: at.Offset + 1, Epoch: at.Epoch}, Heard: highestEpoch(p), SilentMs: silent.Milliseconds(), Promise: p,
		History: f.history.Load().History,
	}
	if latest, ok := f.snapshots.Latest(); ok {
		a.Snapshot, a.Size = latest.ID, latest.Size
	}
	return a, data, nil
}

// snapshotNow writes a snapshot of the current image. It blocks appends to the log while it runs.
func (f *Fetcher) snapshotNow() error {
	f.storing.Lock()
	defer f.storing.Unlock()
	im := f.loader.Image()
	if !f.canSave(im) {
		return errors.New("the broker has no metadata yet, or its disk is full")
	}
	return f.saveSnapshot(im)
}

// backUpBeforeRecovery saves this broker's metadata if the snapshot that is about to replace it starts a new quorum, which may have less metadata.
// The backup is only for operators, so a failure is not fatal.
func (f *Fetcher) backUpBeforeRecovery(by kafka.EpochOffset) {
	if int64(by.Epoch) < int64(f.store.LastEpoch())+quorumrecovery.Jump || f.Empty() {
		return
	}
	var err error
	im := f.loader.Image()
	if f.canSave(im) {
		err = f.saveSnapshot(im)
	}
	latest, ok := f.snapshots.Latest()
	backup := filepath.Join(f.dir, replacedDir, snapshot.Name(latest.ID))
	if err == nil && ok {
		err = errors.Join(os.MkdirAll(filepath.Dir(backup), 0o755), os.Link(filepath.Join(f.dir, snapshot.Name(latest.ID)), backup))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) || !ok {
		f.logger.Warn("switching to a new quorum; cannot back up the previous metadata", "error", err)
		return
	}
	f.logger.Warn("switching to a new quorum; backed up the previous metadata", "path", backup)
}
