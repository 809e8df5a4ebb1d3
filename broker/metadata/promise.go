package metadata

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"kvorum/broker/recovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/snapshot"
)

const (
	// promiseFile is where this broker keeps what it has promised (docs/internals/formats/recovery.md).
	promiseFile = "recovery.json"
	// replacedDir has what this broker knew before a new quorum began with less.
	replacedDir = "before-recovery"
	// maxPromiseFile bounds what is read of the file: a dozen numbers.
	maxPromiseFile = 64 << 10
)

// readPromise reads what was promised by an earlier process. Without it this one might go back to
// the quorum that was given up, so that damage is an error.
func readPromise(dir string) (*recovery.Promise, error) {
	path, p := filepath.Join(dir, promiseFile), new(recovery.Promise)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err == nil && info.Size() > maxPromiseFile {
		err = fmt.Errorf("it has %d bytes", info.Size())
	}
	var text []byte
	if err == nil {
		text, err = os.ReadFile(path)
	}
	if err == nil {
		err = json.Unmarshal(text, p)
	}
	if err != nil {
		return nil, fmt.Errorf("%s says in which recovery of the quorum this broker takes part, and cannot be read: %w: "+
			"remove it if there is none", path, err)
	}
	return p, nil
}

// promised is what this broker has promised, by what its log is now.
func (f *Fetcher) promised() recovery.Promise {
	p := *f.promise.Load()
	if !p.Held() || p.Reached(f.store.LastEpoch()).Held() {
		return p
	}
	err := f.alterPromise(func(p recovery.Promise) (recovery.Promise, error) { return p.Reached(f.store.LastEpoch()), nil })
	if err != nil {
		f.logger.Warn("a promise that is kept was not forgotten", "error", err) // nothing depends on it
		return p
	}
	f.logger.Info("a new quorum has taken the place of the one that was lost", "epoch", int32(f.store.LastEpoch()))
	return *f.promise.Load()
}

// alterPromise changes the promise, and returns when it is on the disk and holds: nothing that it
// forbids is stored from then on.
func (f *Fetcher) alterPromise(alter func(recovery.Promise) (recovery.Promise, error)) error {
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

// Refuses reports whether this broker does not follow controllers of an epoch: their quorum was
// given up.
func (f *Fetcher) Refuses(epoch kafka.LeaderEpoch) bool { return f.promise.Load().Refuses(epoch) }

// Recover does what somebody asks for who begins a new quorum. silent is how long no controller
// has answered this broker. data is the piece of a snapshot that was asked for.
func (f *Fetcher) Recover(q recovery.Question, silent time.Duration) (a recovery.Answer, data []byte, err error) {
	heard := func(p recovery.Promise) kafka.LeaderEpoch {
		return max(f.store.LastEpoch(), p.Highest(), kafka.LeaderEpoch(f.epoch.Load()))
	}
	switch q.Do {
	case recovery.Look:
	case recovery.Give:
		err = f.alterPromise(func(p recovery.Promise) (recovery.Promise, error) {
			return p.Give(q.Recovery, q.Epoch, heard(p), silent)
		})
	case recovery.Release:
		err = f.alterPromise(func(p recovery.Promise) (recovery.Promise, error) { return p.Release(q.Recovery) })
	case recovery.Copy:
		err = f.writeDown()
	case recovery.Read:
		var chunk snapshot.Chunk
		chunk, err = f.snapshots.ReadChunk(q.Snapshot, q.Position, snapshot.MaxChunkBytes)
		data = chunk.Bytes
	default:
		err = fmt.Errorf("nobody knows what %q is", q.Do)
	}
	if err != nil {
		return a, nil, err
	}
	if q.Do.Changes() {
		f.logger.Warn("somebody recovers the quorum", "did", string(q.Do), "recovery", q.Recovery.String(), "epoch", int32(q.Epoch))
	}
	p, at := *f.promise.Load(), f.loader.Image().At()
	a = recovery.Answer{
		End: kafka.EpochOffset{Offset: at.Offset + 1, Epoch: at.Epoch}, Heard: heard(p), SilentMs: silent.Milliseconds(), Promise: p,
	}
	if latest, ok := f.snapshots.Latest(); ok {
		a.Snapshot, a.Size = latest.ID, latest.Size
	}
	return a, data, nil
}

// writeDown writes a snapshot of all that this broker knows, while nothing is stored.
func (f *Fetcher) writeDown() error {
	f.storing.Lock()
	defer f.storing.Unlock()
	im := f.loader.Image()
	if !f.canSave(im) {
		return errors.New("it knows nothing yet, or its disk is full")
	}
	return f.saveSnapshot(im)
}

// keepReplaced keeps what this broker knows where a snapshot is about to replace it that begins a
// new quorum: that may know less. It is a help for people, so that its failure ends nothing.
func (f *Fetcher) keepReplaced(by kafka.EpochOffset) {
	if int64(by.Epoch) < int64(f.store.LastEpoch())+recovery.Jump || f.Empty() {
		return
	}
	var err error
	im := f.loader.Image()
	if f.canSave(im) {
		err = f.saveSnapshot(im)
	}
	newest, ok := f.snapshots.Latest()
	kept := filepath.Join(f.dir, replacedDir, snapshot.Name(newest.ID))
	if err == nil && ok {
		err = errors.Join(os.MkdirAll(filepath.Dir(kept), 0o755), os.Link(filepath.Join(f.dir, snapshot.Name(newest.ID)), kept))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) || !ok {
		f.logger.Warn("a new quorum begins, and what this broker knew before is not kept", "error", err)
		return
	}
	f.logger.Warn("a new quorum begins, and what this broker knew before is kept", "path", kept)
}
