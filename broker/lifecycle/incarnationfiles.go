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
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// maxIncarnationBytes limits the memory that a corrupt file can use. It is far above the largest valid file.
const maxIncarnationBytes = 64 << 10

// IncarnationFiles maintains the file in each log directory that records which incarnation of this broker wrote the directory (incarnation.Record). It is
// safe for concurrent use.
type IncarnationFiles struct {
	fs     vfs.FS
	logger *slog.Logger

	mu   sync.Mutex
	dirs []incarnation.Directory // online directories
	now  incarnation.Record
	// start is the identity that the broker started with, or the one that replaced it after a loss.
	start   incarnation.Start
	renewed bool
	// unflushed has the topics that this process does not flush. now.Unflushed also has the topics that earlier processes did not flush.
	unflushed incarnation.Unflushed
}

// WriteIncarnationFiles records the broker's starting identity in each of its directories. It skips unusable directories.
func WriteIncarnationFiles(fs vfs.FS, start incarnation.Start, found []incarnation.Directory, logger *slog.Logger) (*IncarnationFiles, error) {
	m := &IncarnationFiles{fs: fs, logger: logger, start: start, now: start.Record()}
	for _, d := range found {
		if d.Unusable == "" {
			m.dirs = append(m.dirs, d)
			m.now.Directories = append(m.now.Directories, d.ID)
		}
	}
	return m, m.write(func(*incarnation.Record) {})
}

// ReadIncarnationFile fills in f with the identity recorded in the directory and with the directory's current location.
func ReadIncarnationFile(f *incarnation.Directory) {
	if p, err := vfs.PlaceOf(vfs.Default, filepath.Join(f.Path, nodedir.MetaFile)); err == nil {
		f.Place = incarnation.Place(p)
	}
	data, err := vfs.ReadStart(vfs.Default, filepath.Join(f.Path, sidecar.Incarnation.Name), maxIncarnationBytes)
	if errors.Is(err, iofs.ErrNotExist) {
		return
	}
	if err == nil {
		f.Record, err = incarnation.Parse(data)
	}
	if err != nil {
		f.ReadError = fmt.Sprintf("%s: %v", sidecar.Incarnation.Name, err)
	}
}

// write applies change to the recorded identity. If it returns nil, the change is durable in all directories. A crash during write leaves the
// directories in disagreement, and the next start treats them as not intact.
func (m *IncarnationFiles) write(change func(*incarnation.Record)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.now)
	var errs []error
	for _, d := range m.dirs {
		record := m.now
		record.Place = d.Place
		path := filepath.Join(d.Path, sidecar.Incarnation.Name)
		if err := vfs.Replace(m.fs, path, record.Append(nil)); err != nil {
			_ = m.fs.Remove(vfs.Temporary(path)) // It would use space on a disk that may be full. The next write replaces a leftover.
			errs = append(errs, fmt.Errorf("record broker incarnation in %s: %w", d.Path, err))
		}
	}
	return errors.Join(errs...)
}

// DropDirectory drops a failed directory. Data written to that directory may be missing, so the broker must not resume this incarnation. DropDirectory removes
// the directory from the records in the other directories. Because there may be no other directory, it also deletes the failed directory's own
// record, if the disk still allows that.
func (m *IncarnationFiles) DropDirectory(id kafka.DirectoryID) {
	m.mu.Lock()
	for _, d := range m.dirs {
		if d.ID == id {
			m.removeFile(d.Path)
		}
	}
	m.dirs = slices.DeleteFunc(m.dirs, func(d incarnation.Directory) bool { return d.ID == id })
	m.mu.Unlock()
	err := m.write(func(now *incarnation.Record) {
		now.Directories = slices.DeleteFunc(now.Directories, func(d kafka.DirectoryID) bool { return d == id })
	})
	if err != nil {
		m.logger.Error("cannot record the failed log directory in the other log directories", "error", err)
	}
}

// removeFile deletes the incarnation file in dir. A file system that rejects the deletion keeps rejecting writes until it is remounted, and after a
// remount the broker vouches only for flushed records.
func (m *IncarnationFiles) removeFile(dir string) {
	err := sidecar.Dir{FS: m.fs, Path: dir}.RemoveDurably(sidecar.Incarnation.Name)
	if err != nil && !errors.Is(err, iofs.ErrNotExist) {
		m.logger.Error("cannot remove the incarnation file from a failed log directory", "path", dir, "error", err)
	}
}

// registered records the epoch of the broker's registration before the registration takes effect. It ignores the registration of an incarnation that
// renew has replaced in the meantime.
func (m *IncarnationFiles) registered(id kafka.UUID, epoch kafka.BrokerEpoch) {
	m.writeOrRemove(func(now *incarnation.Record) {
		if now.ID == id {
			now.Register(epoch, m.unflushed)
		}
	})
}

// renew durably replaces the broker's identity if a loss requires that, and reports whether it did.
func (m *IncarnationFiles) renew(fresh kafka.UUID, topic string, served bool) bool {
	m.mu.Lock()
	next, changed := m.start.AfterLoss(fresh, topic, served)
	m.start, m.renewed = next, m.renewed || changed
	m.mu.Unlock()
	if !changed {
		return false
	}
	m.writeOrRemove(func(now *incarnation.Record) {
		now.ID, now.Epoch, now.Previous, now.Doubt, now.ShutdownRequested = next.ID, next.Epoch, next.Previous, next.Doubt, false
	})
	return true
}

// RecordUnflushed durably records topics whose records the broker is going to acknowledge before they are flushed.
func (m *IncarnationFiles) RecordUnflushed(topics []string) {
	added := incarnation.Unflushed{Topics: topics}
	m.mu.Lock()
	m.unflushed = m.unflushed.Union(added)
	missing := slices.ContainsFunc(topics, func(topic string) bool { return !m.now.Unflushed.Has(topic) })
	m.mu.Unlock()
	if missing {
		m.writeOrRemove(func(now *incarnation.Record) { now.Unflushed = now.Unflushed.Union(added) })
	}
}

// writeOrRemove is like write, for a change that the next start must not miss. If the write fails, it removes the files, which needs no disk space and makes
// the next start unclean.
func (m *IncarnationFiles) writeOrRemove(change func(*incarnation.Record)) {
	err := m.write(change)
	if err == nil {
		return
	}
	m.logger.Error("cannot update the incarnation files; the next start counts as unclean", "error", err)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		m.removeFile(d.Path)
	}
}

// ID returns the incarnation that the broker is registered as, or is about to register as.
func (m *IncarnationFiles) ID() kafka.UUID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now.ID
}

// LossPending reports whether a replica may have lost records and no controller has accepted the resulting registration yet.
func (m *IncarnationFiles) LossPending() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return (m.renewed || m.now.Doubt != incarnation.NoDoubt) && m.now.Epoch == kafka.NoBrokerEpoch
}

// recordShutdown records that the broker is about to request a controlled shutdown. It must be called before the request is sent.
func (m *IncarnationFiles) recordShutdown() error {
	m.mu.Lock()
	known := m.now.ShutdownRequested
	m.mu.Unlock()
	if known {
		return nil
	}
	return m.write(func(now *incarnation.Record) { now.ShutdownRequested = true })
}
