package diskspace

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// A Disk owns the free space of its file system (docs/internals/design/0035-disk-space.md). Background work reserves space before it writes, and the limits
// count reserved space as used. Producers are therefore rejected before they can take what was promised.

// ErrNoSpace means that a disk cannot spare the space for a write. Nothing has been written.
var ErrNoSpace = errors.New("not enough disk space")

// Purpose is the reason for a reservation. It determines how far the free space may fall.
type Purpose uint8

const (
	// Replicate is a second copy of a log. It never makes the broker reject produce requests.
	Replicate Purpose = iota
	// Preserve is a copy of records that replication is waiting for. A small one is granted as long as followers may write.
	Preserve
	// Reclaim is a rewrite that frees at least as much as it writes, but only afterward. It may use the space below the threshold.
	Reclaim
)

const (
	// smallCopyBytes is a few fetch responses, which a follower may still write to a disk that is low on space.
	smallCopyBytes = 4 << 20
	// wantedFor is how long a refused reservation counts toward Shortfall. It covers several rounds of reclamation.
	wantedFor = 30 * time.Second
)

// Available returns the free bytes that are not reserved.
func (s Status) Available() int64 { return s.Free - s.Reserved }

// grantable returns the largest reservation that can be granted for a purpose.
func (s Status) grantable(p Purpose) int64 {
	spare := max(s.Available()-s.NeedFree, 0)
	switch {
	case s.Total == 0: // The platform cannot measure disks.
		return math.MaxInt64
	case p == Reclaim:
		return max(s.Available()/4*3, spare) // The rest is for metadata and coordinator records.
	case s.State == Full:
		return 0
	case p == Preserve:
		return max(spare, smallCopyBytes)
	}
	return spare
}

// Step returns how many bytes a rewrite should write before it frees the space of its input. It leaves at least half of the space to other writers, and is too
// small to make a disk that has NeedFree bytes reject produce requests.
func (s Status) Step() int64 {
	if s.Total == 0 {
		return math.MaxInt64
	}
	return max((s.Available()-s.NeedFree)/2, min(s.Available()/2, s.NeedFree/8), 0)
}

// A broker starts to reclaim space at ReclaimLevel times the free space that producers need, so that it is ahead of them. It purges deleted topics at
// PurgeLevel times that space, which is still above the level at which a health check fails.
const ReclaimLevel, PurgeLevel = 3, 2

// Shortfall returns how many bytes should be reclaimed, if it is positive. That includes the space for a reservation that was refused.
func (s Status) Shortfall() int64 {
	return max(ReclaimLevel*s.NeedFree, s.NeedFree+s.Wanted) - s.Available()
}

// Reservation is disk space that is promised to one writer. It is not safe for concurrent use. The methods of a nil Reservation do nothing.
type Reservation struct {
	disk *Disk
	left int64
	// borrowed is the size of a reservation for Reclaim until it is released, and otherwise 0.
	borrowed int64
}

// Step measures the disk and returns Status.Step. A nil Disk has unlimited space.
func (d *Disk) Step() int64 {
	if d == nil {
		return math.MaxInt64
	}
	return d.Refresh().Step()
}

// Reserve promises disk space to the caller, which must release it. It returns ErrNoSpace if the space is not available now. A nil Disk has unlimited space.
func (d *Disk) Reserve(p Purpose, bytes int64) (*Reservation, error) {
	if d == nil {
		return nil, nil
	}
	d.granting.Lock()
	defer d.granting.Unlock()
	if err := d.Request(p, bytes); err != nil {
		return nil, err
	}
	r := &Reservation{disk: d, left: bytes}
	if p == Reclaim {
		r.borrowed = bytes
	}
	d.borrowed.Add(r.borrowed)
	d.reserved.Add(bytes)
	d.Refresh()
	return r, nil
}

// Request returns the error that Reserve would return, without promising anything. A refused request raises Shortfall, so a later one may succeed,
// unless the disk is too small for it.
func (d *Disk) Request(p Purpose, bytes int64) error {
	if d == nil {
		return nil
	}
	s := d.Refresh()
	if bytes <= s.grantable(p) {
		return nil
	}
	d.mu.Lock()
	if bytes >= s.Wanted && bytes <= s.Total-s.NeedFree {
		d.wanted = demand{bytes: bytes, until: d.o.Now().Add(wantedFor)}
	}
	d.mu.Unlock()
	d.Refresh()
	return fmt.Errorf("%w: %s is needed, and the disk of %s can spare %s", ErrNoSpace, Size(bytes), d.dir, Size(s.grantable(p)))
}

// demand is the largest request that was refused recently.
type demand struct {
	bytes int64
	until time.Time
}

func (w demand) at(now time.Time) int64 {
	if now.Before(w.until) {
		return w.bytes
	}
	return 0
}

// Wrote records that some of the reserved bytes have been written, so that they do not count twice.
func (r *Reservation) Wrote(bytes int64) {
	if r != nil {
		bytes = min(bytes, r.left)
		r.left -= bytes
		r.disk.reserved.Add(-bytes)
	}
}

// Write calls Wrote, so that the Reservation can be part of an io.MultiWriter.
func (r *Reservation) Write(p []byte) (int, error) {
	r.Wrote(int64(len(p)))
	return len(p), nil
}

// Release returns the space that was not written. A writer that reclaims space should call it once it has deleted its input.
func (r *Reservation) Release() {
	if r != nil {
		r.Wrote(r.left)
		r.disk.borrowed.Add(-r.borrowed)
		r.borrowed = 0
		r.disk.Refresh()
	}
}
