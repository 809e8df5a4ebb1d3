package rebuild

import (
	"context"

	"kvorum/broker/storage"
)

// Copy is a log that is built to replace a replica's log, together with the source of its records. It is not safe for concurrent use.
type Copy interface {
	// Log returns the copy.
	Log() (*storage.Log, error)
	// CatchUp appends a bounded number of bytes from the source, and returns that number. ready is true if a swap may be attempted.
	CatchUp(ctx context.Context) (n int, ready bool, err error)

	// setAside durably sets aside the records of the replica's log that the copy will never have. It can take a long time, and runs without Role.
	setAside() error
	// check returns an error if the partition is no longer in the state for which the copy was built.
	check() error
	// seal appends the records that only the replica's log has, and reports whether the copy then lacks nothing but what was set aside. It returns the
	// number of bytes that count toward the rate limit. The caller must hold Role exclusively, so seal declines rather than copy much.
	seal() (n int, sealed bool, err error)
	// finish exchanges the directories. The caller must hold Role exclusively. If the replica had no open log, finish returns the new one, with which the
	// caller must reopen the partition.
	finish() (reopen *storage.Log, err error)
}

// phase is the state of a copy after one step. The package comment has the transitions.
type phase uint8

const (
	catchingUp phase = iota
	// declined means that the copy was ready, and is catching up again because the swap did not take place.
	declined
	swapped
)

// step lets a copy catch up once, and attempts the swap if the copy is ready. It returns the number of bytes copied.
func (r *Replica) step(ctx context.Context, c Copy) (int, phase, error) {
	n, ready, err := c.CatchUp(ctx)
	if err != nil || !ready {
		return n, catchingUp, err
	}
	last, done, err := r.Swap(c)
	if !done {
		return n + last, declined, err
	}
	return n + last, swapped, nil
}

// Swap replaces the replica's log with a copy that is ready, and returns the number of bytes that it had to copy first. If done is false and there is no
// error, the copy must catch up again.
//
// The partition serves no request while Role is held exclusively, so all slow work comes first. The log and the role can change during that work, which is
// why everything that the swap relies on is verified afterward:
//
//  1. The copy is flushed, so that little remains to flush under the lock.
//  2. The records that the swap would discard are set aside. If a later step fails, they are merely stored twice.
//  3. Role is acquired. From here on the log can neither grow nor be truncated, and the partition cannot be elected.
//  4. check verifies that the role, the leader epoch and the copy are still the ones on which "ready" rests.
//  5. seal closes the gap that has opened since CatchUp. It also verifies that step 2 has covered the log as it is now.
//  6. finish exchanges the directories, and the partition continues with the new log.
func (r *Replica) Swap(c Copy) (n int, done bool, err error) {
	copied, err := c.Log()
	if err == nil {
		err = copied.Flush()
	}
	if err == nil {
		err = c.setAside()
	}
	if err != nil {
		return 0, false, err
	}
	r.guard.unblock(blocker{r, byRepair})

	var reopen *storage.Log
	defer func() {
		if reopen != nil { // This runs after Role is released. Opening a log acquires an outer lock, and no request should wait for it.
			r.p.Reopen(reopen)
		}
	}()
	r.p.Role().Lock()
	defer r.p.Role().Unlock()
	if err := c.check(); err != nil {
		return 0, false, err
	}
	n, sealed, err := c.seal()
	if err != nil || !sealed {
		return n, false, err
	}
	reopen, err = c.finish()
	return n, err == nil, err
}

// replaceOpenLog implements Copy.finish for a replica whose log is open. repair is false for a move.
func (r *Replica) replaceOpenLog(repair bool) error {
	l, err := r.dirs.Moves.Finish(r.p.Name())
	if l != nil { // After an error, l is the old log, which may have been reopened.
		r.p.SwitchLog(l, repair)
		r.pending.Store(nil)
		r.prefixAside.Store(nil)
	}
	return err
}
