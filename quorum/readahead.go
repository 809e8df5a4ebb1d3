package quorum

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/replay"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// ReadAhead reads a controller's latest snapshot in the background during Raft startup, which waits for the disk and for other controllers.
type ReadAhead struct {
	done chan struct{}
	id   kafka.EpochOffset
	// read is nil if there is no readable snapshot. The regular snapshot load reports the reason.
	read *replay.Snapshot
}

// StartReadAhead starts reading the latest snapshot in a directory that is not being written to yet. The caller must call Wait.
func StartReadAhead(path string) (*ReadAhead, error) {
	dir, err := snapshot.OpenDir(nil, path)
	if err != nil {
		return nil, err
	}
	a := &ReadAhead{done: make(chan struct{})}
	go func() {
		defer close(a.done)
		latest, ok := dir.Latest()
		if !ok {
			return
		}
		r, err := dir.Open(latest.ID)
		if err != nil {
			return
		}
		defer r.Close()
		if s, err := loader.ReadSnapshot(latest.ID, r); err == nil && r.Verify() == nil {
			a.id, a.read = latest.ID, &s
		}
	}()
	return a, nil
}

// Wait blocks until the background read has finished.
func (a *ReadAhead) Wait() { <-a.done }

// take returns the snapshot if it has the given ID. Only the first call can return it.
func (a *ReadAhead) take(id kafka.EpochOffset) *replay.Snapshot {
	if a == nil {
		return nil
	}
	a.Wait()
	s := a.read
	a.read = nil
	if a.id != id {
		return nil
	}
	return s
}
