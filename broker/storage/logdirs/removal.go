package logdirs

import (
	"errors"
	"fmt"
	"maps"
)

// A rename can fail on a full disk, which leaves the log directory online. The removed log then keeps its directory's name and its record in the inventory
// until a retry succeeds. A new log of the partition is offline in the meantime, like any log that cannot create its directory on a full disk.

// failedRemoval is a removed log whose directory still has its old name.
type failedRemoval struct {
	entry  *logEntry
	rename func() (done bool, err error)
	err    error
}

// remove calls rename for a detached log, and adds the log to renamed if it had a directory. After an error, retryRemovals calls rename again.
func (d *Dirs) remove(e *logEntry, renamed renames, rename func() (done bool, err error)) error {
	done, err := rename()
	if err != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.failedRemovals[e.name] = failedRemoval{e, rename, err}
	} else if done {
		renamed[e.parent] = append(renamed[e.parent], e)
	}
	return err
}

// retryRemovals retries the failed removals. It abandons those in offline log directories, whose logs the next startup finds again.
func (d *Dirs) retryRemovals() error {
	d.mu.RLock()
	due := maps.Clone(d.failedRemovals)
	d.mu.RUnlock()
	var errs []error
	renamed := renames{}
	for name, r := range due {
		if r.entry.parent.offline() != nil {
			continue
		}
		if err := d.remove(r.entry, renamed, r.rename); err != nil {
			delete(due, name)
			errs = append(errs, err)
		}
	}
	errs = append(errs, d.syncRenamed(renamed)...) // A new log must not inherit the checkpoints, so the names are released afterwards.
	d.mu.Lock()
	defer d.mu.Unlock()
	for name := range due {
		delete(d.failedRemovals, name)
	}
	return errors.Join(errs...)
}

// checkDirName returns an error if a removed log in an online log directory still has a directory name.
func (d *Dirs) checkDirName(name string) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if r, ok := d.failedRemovals[name]; ok && r.entry.parent.offline() == nil {
		return fmt.Errorf("a removed log in %s still has the name %s: %w", r.entry.parent.Path, name, r.err)
	}
	return nil
}

// hasFailedRemoval reports whether a log directory has a removed log under its old name.
func (d *Dirs) hasFailedRemoval(dir *directory) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, r := range d.failedRemovals {
		if r.entry.parent == dir {
			return true
		}
	}
	return false
}
