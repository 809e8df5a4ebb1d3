package lifecycle

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"

	"kvorum/broker/incarnation"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// Memories are the files in which the log directories remember as whom this broker
// wrote to them (incarnation.Memory). Safe for concurrent use.
type Memories struct {
	fs     vfs.FS
	logger *slog.Logger

	mu   sync.Mutex
	dirs []incarnation.Found // those that are in order
	now  incarnation.Memory
	// start is the identity that the broker started with, or the one that replaced it after a loss.
	start   incarnation.Start
	renewed bool
}

// maxMemory bounds what is read of a file: some hundred directories.
const maxMemory = 64 << 10

// Remember notes in the directories of a broker as whom it starts. Those that cannot be
// used are left out.
func Remember(fs vfs.FS, start incarnation.Start, found []incarnation.Found, logger *slog.Logger) (*Memories, error) {
	m := &Memories{fs: fs, logger: logger, start: start, now: incarnation.Memory{ID: start.ID, Epoch: start.Epoch, Previous: start.Previous}}
	for _, d := range found {
		if d.Unusable == "" {
			m.dirs = append(m.dirs, d)
			m.now.Directories = append(m.now.Directories, d.ID)
		}
	}
	return m, m.write(func(*incarnation.Memory) {})
}

// ReadMemory reads what a directory remembers, and where it is.
func ReadMemory(f *incarnation.Found) {
	if p, err := vfs.PlaceOf(vfs.Default, filepath.Join(f.Path, nodedir.MetaFile)); err == nil {
		f.Place = incarnation.Place(p)
	}
	data, err := vfs.ReadStart(vfs.Default, filepath.Join(f.Path, incarnation.FileName), maxMemory)
	if errors.Is(err, iofs.ErrNotExist) {
		return
	}
	if err == nil {
		f.Memory, err = incarnation.Parse(data)
	}
	if err != nil {
		f.Damage = fmt.Sprintf("%s: %v", incarnation.FileName, err)
	}
}

// write changes what the directories remember, durably in all of them when it
// returns nil. A crash in between leaves directories that do not agree, and the next
// start takes them for not intact.
func (m *Memories) write(change func(*incarnation.Memory)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.now)
	var errs []error
	for _, d := range m.dirs {
		of := m.now
		of.Place = d.Place
		if err := vfs.Replace(m.fs, filepath.Join(d.Path, incarnation.FileName), of.Append(nil)); err != nil {
			errs = append(errs, fmt.Errorf("note in %s which incarnation of the broker writes there: %w", d.Path, err))
		}
	}
	return errors.Join(errs...)
}

// Without forgets a directory that has failed: what was written there may be
// missing, so that the broker will not be who it was. The other directories are told,
// and the failed one, if its disk still takes that, forgets whose it is: there may be no
// other.
func (m *Memories) Without(id kafka.DirectoryID) {
	m.mu.Lock()
	for _, d := range m.dirs {
		if d.ID == id {
			m.forget(d.Path)
		}
	}
	m.dirs = slices.DeleteFunc(m.dirs, func(d incarnation.Found) bool { return d.ID == id })
	m.mu.Unlock()
	err := m.write(func(now *incarnation.Memory) {
		now.Directories = slices.DeleteFunc(now.Directories, func(d kafka.DirectoryID) bool { return d == id })
	})
	if err != nil {
		m.logger.Error("the failed log directory could not be noted in the other ones", "error", err)
	}
}

// forget takes away what a directory remembers. Where a file system refuses that, it
// does until it is mounted anew, which counts as a loss by itself.
func (m *Memories) forget(dir string) {
	err := m.fs.Remove(filepath.Join(dir, incarnation.FileName))
	if err == nil {
		err = vfs.SyncDir(m.fs, dir)
	}
	if err != nil && !errors.Is(err, iofs.ErrNotExist) {
		m.logger.Error("a failed log directory still says whose it is", "path", dir, "error", err)
	}
}

// registered notes the epoch of the broker's registration, before it counts. It ignores the registration of an
// incarnation that renew has replaced in the meantime.
func (m *Memories) registered(id kafka.UUID, epoch kafka.BrokerEpoch) error {
	return m.write(func(now *incarnation.Memory) {
		if now.ID == id {
			now.Epoch, now.Leaving = epoch, false
		}
	})
}

// renew durably replaces the broker's identity if a loss requires that, and reports whether it did.
func (m *Memories) renew(fresh kafka.UUID, served bool) bool {
	m.mu.Lock()
	next, changed := m.start.AfterLoss(fresh, served)
	m.start, m.renewed = next, m.renewed || changed
	m.mu.Unlock()
	if !changed {
		return false
	}
	err := m.write(func(now *incarnation.Memory) {
		now.ID, now.Epoch, now.Previous, now.Leaving = next.ID, next.Epoch, next.Previous, false
	})
	if err != nil { // Removing the files needs no disk space, and also makes the next start unclean.
		m.logger.Error("cannot record the new incarnation", "error", err)
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, d := range m.dirs {
			m.forget(d.Path)
		}
	}
	return true
}

// ID returns the incarnation that the broker is registered as, or is about to register as.
func (m *Memories) ID() kafka.UUID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now.ID
}

// LossPending reports whether a replica has lost records and no controller has accepted the resulting registration yet.
func (m *Memories) LossPending() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.renewed && m.now.Epoch == kafka.NoBrokerEpoch
}

// leaving notes that the controllers are asked for leave to stop, before they are.
func (m *Memories) leaving() error {
	m.mu.Lock()
	known := m.now.Leaving
	m.mu.Unlock()
	if known {
		return nil
	}
	return m.write(func(now *incarnation.Memory) { now.Leaving = true })
}
