package logdirs

import (
	"kvorum/broker/storage/internal/journal"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/historyid"
)

// A journal names the metadata history to which the logs of its directory belong, so that they stay protected if the node's metadata log is lost.

// Histories returns the history of each online directory that has one, by the directory's path. A directory without current logs has nothing to protect,
// and can have kept an outdated history, because a visit of Apache Kafka leaves no sign in it.
func (d *Dirs) Histories() map[string]historyid.Copy {
	d.mu.RLock()
	defer d.mu.RUnlock()
	all := map[string]historyid.Copy{}
	for _, dir := range d.dirs {
		if c, ok := historyid.ParseCopy(dir.journal.History()); ok && dir.logs > 0 && dir.offline() == nil {
			all[dir.Path] = c
		}
	}
	return all
}

// SetHistory records the history of the online directories. It is durable on return, unless a disk is full.
func (d *Dirs) SetHistory(c historyid.Copy) {
	for dir := range d.online {
		dir.journal.SetHistory(c.String())
		d.journalWritten(dir, dir.journal.Sync())
	}
}

// HistoryIn returns the history of a log directory that no broker has open. Its ID is zero if the directory has none.
func HistoryIn(fs vfs.FS, dir string) (historyid.Copy, error) {
	j, err := journal.Read(fs, dir)
	if err != nil {
		return historyid.Copy{}, err
	}
	c, _ := historyid.ParseCopy(j.History())
	return c, nil
}

// ForgetHistory durably removes the history of a log directory that has one. The caller must have locked the directory.
func ForgetHistory(fs vfs.FS, dir string) error {
	j, err := journal.Read(fs, dir)
	if err != nil {
		return err
	}
	j.SetHistory("")
	return j.Sync()
}
